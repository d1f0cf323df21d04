"""The HAProxy process, in master-worker mode: a reload hands the listening sockets to a new worker, and the old one
finishes its connections."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import signal
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

START_SECONDS = 60
STOP_SECONDS = 20
"""How long open connections may take at a shutdown."""
_DOWN_SERVER = re.compile(r"(?m)^\d+ (\S+) \d+ (\S+) \S+ 0 ")
"""A line of `show servers state`: the backend's id and name, the server's id, name and address, and its state."""


class HaproxyError(Exception):
    pass


def write_atomically(path: Path, content: bytes) -> None:
    new = path.with_name(f".{path.name}.new")
    with new.open("wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    new.replace(path)


class HaproxyPlace(Protocol):
    @property
    def haproxy(self) -> str: ...
    @property
    def run_dir(self) -> str: ...


class Haproxy:
    def __init__(self, settings: HaproxyPlace) -> None:
        self._program = settings.haproxy
        self._folder = Path(settings.run_dir)
        self._file = self._folder / "haproxy.cfg"
        self._process: asyncio.subprocess.Process | None = None

    @property
    def has_exited(self) -> bool:
        return self._process is not None and self._process.returncode is not None

    async def objection(self, configuration: str) -> str:
        """Why HAProxy refuses a configuration; "" if it is valid."""
        candidate = self._folder / "candidate.cfg"
        candidate.write_text(configuration)
        check = await asyncio.create_subprocess_exec(
            self._program, "-c", "-f", candidate, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
        )
        output = (await check.communicate())[0].decode(errors="replace")
        alert = re.search(r"\[ALERT\].*? : (.*)", output)
        return "" if check.returncode == 0 else alert[1] if alert else f"exit status {check.returncode}"

    async def load(self, configuration: str) -> None:
        """Start or reload, and wait for the new worker. Raises HaproxyError; the previous worker then continues."""
        write_atomically(self._file, configuration.encode())
        before = set(await self._workers()) if self._process else set()
        failures = await self._failures() if before else 0
        if self._process:
            self._process.send_signal(signal.SIGUSR2)
        else:
            master = f"{self._folder}/master.sock,mode,600"
            self._process = await asyncio.create_subprocess_exec(self._program, "-W", "-S", master, "-f", self._file)
        for _ in range(START_SECONDS * 50):
            await asyncio.sleep(0.02)
            if set(await self._workers()) - before:
                return
            if self.has_exited or await self._failures() > failures:
                break
        raise HaproxyError("HAProxy did not load its configuration; its messages are in the log")

    async def tell(self, commands: Sequence[str]) -> None:
        """Run commands of the runtime API, also in old workers, whose clients may send one more request.

        Raises HaproxyError if the current worker refuses one.
        """
        if not (workers := await self._workers()):
            raise HaproxyError("HAProxy does not answer")
        for worker in workers:
            for start in range(0, len(commands), 20):
                reply = await self._ask("; ".join(f"@!{worker} {each}" for each in commands[start : start + 20]))
                lines = ["no answer"] if reply is None else reply.splitlines()
                errors = [line for line in lines if line and not re.search("changed|no need to change", line)]
                if errors and worker == workers[0]:
                    raise HaproxyError(f"HAProxy's runtime API: {errors[0]}")

    async def failed_servers(self) -> set[tuple[str, str]]:
        """The servers that are down, as backend and name. Those of free slots are too."""
        table = await self._ask("@1 show servers state") or ""
        return set(_DOWN_SERVER.findall(table))

    async def stop(self) -> None:
        """Stop accepting connections, and let the open ones finish."""
        if not self._process or self.has_exited:
            return
        self._process.send_signal(signal.SIGUSR1)
        try:
            await asyncio.wait_for(self._process.wait(), STOP_SECONDS)
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                self._process.terminate()
            await self._process.wait()

    async def _workers(self) -> list[int]:
        """Their process ids, the current one first."""
        return [int(pid) for pid in re.findall(r"(?m)^(\d+) +worker", await self._ask("show proc") or "")]

    async def _failures(self) -> int:
        count = re.search(r"\[failed: (\d+)\]", await self._ask("show proc") or "")
        return int(count[1]) if count else 0

    async def _ask(self, line: str) -> str | None:
        """The master's answer; None while it reloads."""
        try:
            async with asyncio.timeout(10):
                reader, writer = await asyncio.open_unix_connection(self._folder / "master.sock")
                with contextlib.closing(writer):
                    writer.write(f"{line}\n".encode())
                    writer.write_eof()
                    return (await reader.read()).decode(errors="replace")
        except OSError:
            return None
