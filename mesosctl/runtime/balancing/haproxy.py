"""The HAProxy process, in master-worker mode: a reload hands the listening sockets to a new worker, and the old one
finishes its connections."""

from __future__ import annotations

import asyncio
import contextlib
import re
import resource
import signal
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple, Protocol

from mesosctl.runtime.atomic_files import write_atomically

START_SECONDS = 60
STOP_SECONDS = 20
"""How long open connections may take at a shutdown."""
_MASTER, _WORKER = "master.sock", "worker.sock"
_POLL_SECONDS = 0.02
_GLANCE_SECONDS = 1.0
"""A worker that fails to start may leave a connection to its socket unanswered."""
_MOST_DESCRIPTORS = 2**20
_COMMANDS_A_LINE = 20
_NOT_LOADED = "HAProxy did not load its configuration; its messages are in the log"
_MASTER_LINE = re.compile(r"(?m)^(\d+) +master +(?:\d+ +)?(\d+) +(?:\[failed|\d+d)")
"""Of `show proc`: the process id, up to 2.4 a relative one, the count of reloads, and then failures or the uptime."""
_DOWN_SERVER = re.compile(r"(?m)^\d+ (\S+) \d+ (\S+) \S+ 0 ")
"""A line of `show servers state`: the backend's id and name, the server's id, name and address, and its state."""


class HaproxyError(Exception):
    pass


class _Processes(NamedTuple):
    """The master's answer to `show proc`."""

    reloads: int
    """How often it has begun one."""
    workers: list[int]
    """Process ids, also of old workers and of one that is still starting."""


def connection_limit() -> str:
    """Lines for the section `global`.

    Left to itself, HAProxy reserves a descriptor for the check of every slot, though few run at a time. So more apps
    would leave fewer connections, and at last it would not start. A connection takes two descriptors.
    """
    descriptors = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], _MOST_DESCRIPTORS)
    return f"  maxconn {descriptors * 2 // 5}\n  no strict-limits"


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
        self._worker: int | None = None
        """The process id of the one that serves the last configuration."""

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
        if check.returncode == 0:
            return ""
        alert = re.search(r"\[ALERT\].*? : (.*)", output)
        return alert[1] if alert else f"exit status {check.returncode}"

    async def load(self, configuration: str) -> None:
        """Start or reload, and wait until the new worker serves. Raises HaproxyError; the previous one then continues.

        The configuration must have a stats socket at `worker.sock`.
        """
        write_atomically(self._file, configuration.encode())
        try:
            async with asyncio.timeout(START_SECONDS):
                before = await self._begin_load()
                self._worker = await self._new_worker(before)
        except TimeoutError:
            raise HaproxyError(f"HAProxy did not load its configuration within {START_SECONDS} seconds") from None

    async def tell(self, commands: Sequence[str]) -> None:
        """Run commands of the runtime API, also in old workers, whose clients may send one more request.

        Raises HaproxyError if the current worker refuses one.
        """
        processes = await self._processes()
        if not processes or self._worker not in processes.workers:
            raise HaproxyError("HAProxy does not answer")
        for worker in processes.workers:
            for start in range(0, len(commands), _COMMANDS_A_LINE):
                batch = commands[start : start + _COMMANDS_A_LINE]
                reply = await self._ask(_MASTER, "; ".join(f"@!{worker} {command}" for command in batch))
                lines = ["no answer"] if reply is None else reply.splitlines()
                errors = [line for line in lines if line and not re.search("changed|no need to change", line)]
                if errors and worker == self._worker:
                    raise HaproxyError(f"HAProxy's runtime API: {errors[0]}")

    async def failed_servers(self) -> set[tuple[str, str]]:
        """The servers that are down, as backend and name. Those of free slots are too."""
        table = await self._ask(_WORKER, "show servers state") or ""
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

    async def _begin_load(self) -> _Processes:
        """Returns what ran before."""
        if not self._process:
            master = f"{self._folder}/{_MASTER},mode,600"
            self._process = await asyncio.create_subprocess_exec(self._program, "-W", "-S", master, "-f", self._file)
            return _Processes(reloads=0, workers=[])
        before = await self._answering_master()
        self._process.send_signal(signal.SIGUSR2)
        return before

    async def _new_worker(self, before: _Processes) -> int:
        """From 3.1 on, the master lists a worker before that has read the configuration, and ignores signals meanwhile.

        So only the worker's own answer counts. 2.4 does not count failed reloads, but every version has then begun
        one more reload, and has no new worker.
        """
        while True:
            await asyncio.sleep(_POLL_SECONDS)
            present = await self._answering_master()
            new = set(present.workers) - set(before.workers)
            if not new and present.reloads > before.reloads:
                raise HaproxyError(_NOT_LOADED)
            worker = _process_id(await self._ask(_WORKER, "show info", _GLANCE_SECONDS)) if new else None
            if worker in new and _process_id(await self._ask(_MASTER, f"@!{worker} show info")) == worker:
                return worker

    async def _answering_master(self) -> _Processes:
        while not (processes := await self._processes()):
            if self.has_exited:
                raise HaproxyError(_NOT_LOADED)
            await asyncio.sleep(_POLL_SECONDS)
        return processes

    async def _processes(self) -> _Processes | None:
        """None while the master starts or reloads."""
        table = await self._ask(_MASTER, "show proc") or ""
        master = _MASTER_LINE.search(table)
        if not (master and self._process and int(master[1]) == self._process.pid):
            return None
        return _Processes(int(master[2]), [int(pid) for pid in re.findall(r"(?m)^(\d+) +worker", table)])

    async def _ask(self, socket_name: str, line: str, seconds: float = 10) -> str | None:
        """None if there is no answer."""
        try:
            async with asyncio.timeout(seconds):
                reader, writer = await asyncio.open_unix_connection(self._folder / socket_name)
                with contextlib.closing(writer):
                    writer.write(f"{line}\n".encode())
                    writer.write_eof()
                    return (await reader.read()).decode(errors="replace")
        except OSError:
            return None


def _process_id(info: str | None) -> int | None:
    """From the answer to `show info`."""
    line = re.search(r"(?m)^Pid: (\d+)$", info or "")
    return int(line[1]) if line else None
