"""Finds the processes that the previous agent left running, and kills those that belong to no executor.

A process belongs to the sandbox that MESOS_DIRECTORY in its environment names. An executor that the fork server started
has the fork server's environment in /proc (see proc(5)): it belongs to the sandbox that it works in.
"""

from __future__ import annotations

import logging
import os
import signal
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.checkpoint import Forked
from mesosctl.runtime.agent.fork_server_client import MODULE, OLD_MODULE
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState
from mesosctl.runtime.process.processes import Process, processes, sandbox_of, start_time

log = logging.getLogger(__name__)


def find_pids(found: RecoveredState) -> None:
    """Fill in the ids of executors that were started just before the previous agent ended, and are not checkpointed."""
    runs = [run for framework in found.frameworks for run in framework.runs if not run.completed and not run.forked]
    if not runs or found.rebooted:
        return
    leaders = {directory: process.pid for process, directory in sandboxed() if process.pid == process.session}
    for run in runs:
        if pid := leaders.get(run.run.directory):
            run.forked = Forked(pid, start_time(pid))


def kill_orphans(work_dir: str, adopted: Iterable[str]) -> None:
    """Kill the processes in the sandboxes of this work directory, except in those that are `adopted`."""
    prefix = f"{Path(work_dir, 'slaves')}/"
    kept = set(adopted)
    for process, directory in sandboxed():
        if directory.startswith(prefix) and directory not in kept and not process.is_zombie:
            log.warning("Killing leftover process %d in %s", process.pid, directory)
            with suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)


def sandboxed() -> Iterator[tuple[Process, str]]:
    """Return all processes that run in a sandbox, with its directory."""
    for process in processes():
        with suppress(OSError):
            if directory := _directory(process.pid):
                yield process, directory


def _directory(pid: int) -> str | None:
    folder = Path("/proc", str(pid))
    if directory := sandbox_of(pid):
        return directory
    if not {MODULE.encode(), OLD_MODULE.encode()}.isdisjoint(folder.joinpath("cmdline").read_bytes().split(b"\0")):
        return str(folder.joinpath("cwd").readlink())
    return None
