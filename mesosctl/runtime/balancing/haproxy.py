"""Starts, reloads, controls and stops an HAProxy process, which balances requests among the tasks of apps.

HAProxy runs in master-worker mode, and "master" in this file means HAProxy's master process. On a reload, the master
hands the listening sockets to a new worker, while the old worker finishes its open connections. This module talks to
the master and to the current worker through two Unix sockets in the directory `run_dir`.
"""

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
"""How long open connections get to finish when HAProxy is stopped."""
_MASTER, _WORKER = "master.sock", "worker.sock"
_POLL_SECONDS = 0.02
_PROBE_SECONDS = 1.0
"""The timeout for probing a new worker. A worker that fails to start may never answer on its socket."""
_MAX_DESCRIPTORS = 2**20
_COMMANDS_PER_LINE = 20
_NOT_LOADED = "HAProxy did not load its configuration; its messages are in the log"
_MASTER_LINE = re.compile(r"(?m)^(\d+) +master +(?:\d+ +)?(\d+) +(?:\[failed|\d+d)")
"""Matches the master's line in the output of `show proc`, and captures its pid and its number of reloads.

The columns are the pid, the type, a relative pid (up to HAProxy 2.4), the reloads, and the failures or the uptime.
"""
_DOWN_SERVER = re.compile(r"(?m)^\d+ (\S+) \d+ (\S+) \S+ 0 ")
"""Matches a server that is down in the output of `show servers state`, and captures its backend and its name.

The columns are the backend's id and name, the server's id, name and address, and its state.
"""


class HaproxyError(Exception):
    pass


class _Processes(NamedTuple):
    """The master's answer to `show proc`."""

    reloads: int
    """How many reloads the master has begun."""
    workers: list[int]
    """The pids of all workers. This includes old workers, and a new worker that is still starting."""


def render_connection_limit() -> str:
    """Return the lines for HAProxy's `global` section that set `maxconn` from the limit on open files.

    Without these lines, HAProxy reserves a file descriptor for the health check of every `server` line, although only a
    few checks run at a time. As the number of apps grew, HAProxy would allow fewer and fewer connections, and would
    finally refuse to start.
    """
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    descriptors = min(hard_limit, _MAX_DESCRIPTORS)
    # Each connection needs two descriptors. So the connections use at most four fifths of the descriptors, and one
    # fifth is left for health checks and everything else.
    return f"  maxconn {descriptors * 2 // 5}\n  no strict-limits"


class HaproxyPaths(Protocol):
    """The settings that locate the HAProxy program, and the directory for its configuration and sockets."""

    @property
    def haproxy(self) -> str: ...
    @property
    def run_dir(self) -> str: ...


class Haproxy:
    """One HAProxy master process with its workers. The first `load` starts it."""

    def __init__(self, settings: HaproxyPaths) -> None:
        self._program = settings.haproxy
        self._folder = Path(settings.run_dir)
        self._file = self._folder / "haproxy.cfg"
        self._process: asyncio.subprocess.Process | None = None
        self._current_worker_pid: int | None = None
        """The pid of the worker that serves the most recently loaded configuration."""

    @property
    def has_exited(self) -> bool:
        return self._process is not None and self._process.returncode is not None

    async def check_configuration(self, configuration: str) -> str:
        """Have HAProxy validate a configuration. Return its error message, or "" if the configuration is valid."""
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
        """Start or reload HAProxy with a configuration, and wait until the new worker serves it.

        The configuration must define a stats socket at `worker.sock`. Raises HaproxyError if loading fails, in which
        case the previous worker keeps running.
        """
        write_atomically(self._file, configuration.encode())
        try:
            async with asyncio.timeout(START_SECONDS):
                before = await self._begin_load()
                self._current_worker_pid = await self._wait_for_new_worker(before)
        except TimeoutError:
            raise HaproxyError(f"HAProxy did not load its configuration within {START_SECONDS} seconds") from None

    async def run_commands(self, commands: Sequence[str]) -> None:
        """Run commands of HAProxy's runtime API in every worker.

        Old workers get the commands too, because a client that is still connected to an old worker may send another
        request. Raises HaproxyError only if the current worker does not answer, or rejects a command.
        """
        processes = await self._query_processes()
        if not processes or self._current_worker_pid not in processes.workers:
            raise HaproxyError("HAProxy does not answer")

        for worker in processes.workers:
            for start in range(0, len(commands), _COMMANDS_PER_LINE):
                batch = commands[start : start + _COMMANDS_PER_LINE]
                # The master forwards a command with the prefix `@!PID` to that worker.
                reply = await self._send_command(_MASTER, "; ".join(f"@!{worker} {command}" for command in batch))
                lines = ["no answer"] if reply is None else reply.splitlines()
                # A successful command prints nothing, or reports what it has changed.
                errors = [line for line in lines if line and not re.search("changed|no need to change", line)]
                if errors and worker == self._current_worker_pid:
                    raise HaproxyError(f"HAProxy's runtime API: {errors[0]}")

    async def list_down_servers(self) -> set[tuple[str, str]]:
        """Return (backend name, server name) for each server that is down. Unused `server` lines count as down."""
        table = await self._send_command(_WORKER, "show servers state") or ""
        return set(_DOWN_SERVER.findall(table))

    async def stop(self) -> None:
        """Stop HAProxy gracefully, and terminate it if its connections are still open after `STOP_SECONDS`."""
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
        """Start HAProxy, or signal it to reload. Return its reload count and its workers from before that."""
        if not self._process:
            # -W selects master-worker mode, and -S opens the master's socket.
            master = f"{self._folder}/{_MASTER},mode,600"
            self._process = await asyncio.create_subprocess_exec(self._program, "-W", "-S", master, "-f", self._file)
            return _Processes(reloads=0, workers=[])
        before = await self._wait_for_master()
        self._process.send_signal(signal.SIGUSR2)
        return before

    async def _wait_for_new_worker(self, before: _Processes) -> int:
        """Wait until a worker that is not in `before` is serving, and return its pid.

        It is not enough that the master lists the new worker. From HAProxy 3.1 on, the master lists a worker that has
        not read the configuration yet. The master also ignores signals until that worker is ready. So this method waits
        for an answer from the worker itself.

        Raises HaproxyError if the reload has failed, which shows in a higher reload count without a new worker. The
        master's own count of failed reloads is not used, because HAProxy 2.4 has no such count.
        """
        while True:
            await asyncio.sleep(_POLL_SECONDS)
            processes = await self._wait_for_master()
            new_workers = set(processes.workers) - set(before.workers)
            if not new_workers and processes.reloads > before.reloads:
                raise HaproxyError(_NOT_LOADED)

            # Find out which worker answers on the worker socket. If it is a new worker, check that the master can
            # forward commands to it too.
            worker = _parse_pid(await self._send_command(_WORKER, "show info", _PROBE_SECONDS)) if new_workers else None
            if worker in new_workers:
                info_through_master = await self._send_command(_MASTER, f"@!{worker} show info")
                if _parse_pid(info_through_master) == worker:
                    return worker

    async def _wait_for_master(self) -> _Processes:
        """Wait until the master answers, and return its process list. Raises HaproxyError if it has exited."""
        while not (processes := await self._query_processes()):
            if self.has_exited:
                raise HaproxyError(_NOT_LOADED)
            await asyncio.sleep(_POLL_SECONDS)
        return processes

    async def _query_processes(self) -> _Processes | None:
        """Ask the master for its process list. Return None while it is starting or reloading."""
        table = await self._send_command(_MASTER, "show proc") or ""
        master = _MASTER_LINE.search(table)
        if not master or not self._process:
            return None
        master_pid, reloads = map(int, master.groups())
        if master_pid != self._process.pid:
            return None
        return _Processes(reloads, workers=[int(pid) for pid in re.findall(r"(?m)^(\d+) +worker", table)])

    async def _send_command(self, socket_name: str, line: str, seconds: float = 10) -> str | None:
        """Send a line to the master's or the worker's socket. Return the reply, or None if none comes in time."""
        try:
            async with asyncio.timeout(seconds):
                reader, writer = await asyncio.open_unix_connection(self._folder / socket_name)
                with contextlib.closing(writer):
                    writer.write(f"{line}\n".encode())
                    writer.write_eof()
                    return (await reader.read()).decode(errors="replace")
        except OSError:
            return None


def _parse_pid(info: str | None) -> int | None:
    """Return the pid in the output of `show info`, or None if it has none."""
    line = re.search(r"(?m)^Pid: (\d+)$", info or "")
    return int(line[1]) if line else None
