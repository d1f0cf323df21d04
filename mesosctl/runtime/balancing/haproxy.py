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
from typing import NamedTuple

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.balancing.backends import ServerSlot
from mesosctl.runtime.balancing.programs import ProgramSpec, Supervisor

START_SECONDS = 60
STOP_SECONDS = 20
"""How long open connections get to finish when HAProxy is stopped."""
_HUNG_SECONDS = 20
"""How long an HAProxy that is found running may take to answer, before it is replaced."""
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
_SLOT = re.compile(r"(?m)^\d+ (\S+) \d+ s\d+ (\S+) \d+ (\d+) (?:\S+ ){11}(\d+) ")
"""Matches a slot in the same output, and captures its backend, address, administrative flags and port."""
_IN_MAINTENANCE = 0x01
_SKIP_SYSTEM_CAS = """
global
.if version_atleast(2.6)
  httpclient.ssl.verify none
.endif
"""
"""Ends every configuration. Without it, HAProxy spends most of a check or a reload on parsing the system's CAs.

The setting affects only HAProxy's own HTTP client, for Lua and OCSP, which our configurations do not use.
"""


class HaproxyError(Exception):
    pass


class _Processes(NamedTuple):
    """The master's answer to `show proc`."""

    master: int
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


class Haproxy:
    """One HAProxy master process with its workers. `load` starts it, unless it is running already."""

    def __init__(
        self,
        executable: str,
        run_dir: str,
        supervisor: Supervisor | None = None,
        stop_seconds: int | None = STOP_SECONDS,
    ) -> None:
        self._executable = executable
        self._folder = Path(run_dir)
        self._file = self._folder / "haproxy.cfg"
        # -W selects master-worker mode, and -S opens the master's socket.
        command = (executable, "-W", "-S", f"{self._folder / _MASTER},mode,600", "-f", str(self._file))
        spec = ProgramSpec("haproxy", command, stop_signal=signal.SIGUSR1, stop_seconds=stop_seconds)
        self._program = (supervisor or Supervisor()).add(spec)
        self.current_worker_pid: int | None = None
        """The pid of the worker that serves the most recently loaded configuration."""

    @property
    def has_exited(self) -> bool:
        """Whether HAProxy needs a `load` because it has exited. systemd restarts it, but with outdated slots."""
        return self._program.has_exited

    async def find_worker(self) -> int | None:
        """Return the pid of the worker that accepts connections now, whoever has started it."""
        return _parse_pid(await self._send_command(_WORKER, "show info"))

    async def read_slots(self) -> dict[str, list[ServerSlot]]:
        """Return the slots of each backend of the running HAProxy.

        A new controller must leave each task in its slot, because old workers get the same commands as the new one.
        """
        slots: dict[str, list[ServerSlot]] = {}
        for backend, host, flags, port in _SLOT.findall(await self.ask("show servers state")):
            slots.setdefault(backend, []).append(None if int(flags) & _IN_MAINTENANCE else (host, int(port)))
        return slots

    async def check_configuration(self, configuration: str) -> str:
        """Have HAProxy validate a configuration. Return its error message, or "" if the configuration is valid."""
        candidate = self._folder / "candidate.cfg"
        candidate.write_text(configuration + _SKIP_SYSTEM_CAS)
        check = await asyncio.create_subprocess_exec(
            self._executable, "-c", "-f", candidate, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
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
        write_atomically(self._file, (configuration + _SKIP_SYSTEM_CAS).encode())
        try:
            async with asyncio.timeout(START_SECONDS):
                before = await self._begin_load()
                self.current_worker_pid = await self._wait_for_new_worker(before)
        except TimeoutError:
            raise HaproxyError(f"HAProxy did not load its configuration within {START_SECONDS} seconds") from None

    async def run_commands(self, commands: Sequence[str]) -> None:
        """Run commands of HAProxy's runtime API in every worker.

        Old workers get the commands too, because a client that is still connected to an old worker may send another
        request. Raises HaproxyError only if the current worker does not answer, or rejects a command.
        """
        processes = await self._query_processes()
        if not processes or self.current_worker_pid not in processes.workers:
            raise HaproxyError("HAProxy does not answer")

        for worker in processes.workers:
            for start in range(0, len(commands), _COMMANDS_PER_LINE):
                batch = commands[start : start + _COMMANDS_PER_LINE]
                # The master forwards a command with the prefix `@!PID` to that worker.
                reply = await self._send_command(_MASTER, "; ".join(f"@!{worker} {command}" for command in batch))
                lines = ["no answer"] if reply is None else reply.splitlines()
                # A successful command prints nothing, or reports what it has changed.
                errors = [line for line in lines if line and not re.search("changed|no need to change", line)]
                if errors and worker == self.current_worker_pid:
                    raise HaproxyError(f"HAProxy's runtime API: {errors[0]}")

    async def list_workers(self) -> list[int]:
        """Return the pids of all workers, including those that finish their connections after a reload."""
        processes = await self._query_processes()
        return processes.workers if processes else []

    async def ask(self, command: str, worker: int | None = None) -> str:
        """Send a command to one worker, by default the current one. Return its reply, or "" if there is none."""
        socket_name, line = (_MASTER, f"@!{worker} {command}") if worker else (_WORKER, command)
        return await self._send_command(socket_name, line) or ""

    async def list_down_servers(self) -> set[tuple[str, str]]:
        """Return (backend name, server name) for each server that is down. Unused `server` lines count as down."""
        return set(_DOWN_SERVER.findall(await self.ask("show servers state")))

    async def stop(self) -> None:
        """Close HAProxy's ports, and give the open connections `stop_seconds` to finish."""
        await self._program.stop()

    async def _begin_load(self) -> _Processes:
        """Start HAProxy, or signal it to reload. Return its reload count and its workers from before that."""
        if self._program.is_running or await self._attach():
            before = await self._wait_for_master()
            self._program.send_signal(signal.SIGUSR2)
            return before

        # The child of a killed controller may still have the ports. -x takes over its sockets, and -sf tells it to exit
        # after its last connection.
        orphan = await self._query_processes()
        if orphan and await self.find_worker() and not await self._program.attach():
            await self._program.start("-x", str(self._folder / _WORKER), "-sf", str(orphan.master))
        else:
            await self._program.start()
        return _Processes(master=0, reloads=0, workers=[])

    async def _attach(self) -> bool:
        """Return whether systemd runs an HAProxy that is ready for a reload. One that hangs is killed."""
        if not await self._program.attach():
            return False
        try:
            async with asyncio.timeout(_HUNG_SECONDS):
                processes = await self._wait_for_master()
                await self._wait_for_new_worker(processes._replace(workers=[]))
        except (TimeoutError, HaproxyError):
            await self._program.kill()
            return False
        return True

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
        while not (processes := await self._query_processes()) or processes.master != self._program.pid:
            if self.has_exited:
                raise HaproxyError(_NOT_LOADED)
            await asyncio.sleep(_POLL_SECONDS)
        return processes

    async def _query_processes(self) -> _Processes | None:
        """Ask the master for its process list. Return None while it is starting or reloading."""
        table = await self._send_command(_MASTER, "show proc") or ""
        master = _MASTER_LINE.search(table)
        if not master:
            return None
        master_pid, reloads = map(int, master.groups())
        return _Processes(master_pid, reloads, workers=[int(pid) for pid in re.findall(r"(?m)^(\d+) +worker", table)])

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
