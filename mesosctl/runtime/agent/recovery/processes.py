"""Finds the processes that the agent left running when it restarted, and kills the processes that have no executor.

A process is matched to its executor by its sandbox directory, which is normally in the environment variable
MESOS_DIRECTORY.

That does not work for executors that were forked by the fork server. /proc shows only the environment with which a
program was executed. A forked executor has never executed a program, so /proc shows the fork server's environment. The
sandbox of such an executor is taken from its working directory instead.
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
from mesosctl.runtime.process.processes import Process, read_processes, read_sandbox_of, start_time

log = logging.getLogger(__name__)


def fill_in_missing_pids(recovered: RecoveredState) -> None:
    """Find the executors' pids that are missing from the checkpoints, and set them in `recovered`.

    A pid is missing if the agent exited right after it started an executor, before it could write the pid to disk. The
    executor's process is then the session leader that runs in the executor's sandbox.
    """
    all_runs = [run for framework in recovered.frameworks for run in framework.runs]
    runs_without_pid = [run for run in all_runs if not run.completed and not run.forked]
    if not runs_without_pid or recovered.rebooted:
        return

    leader_by_sandbox = {
        directory: process.pid for process, directory in iter_sandboxed_processes() if process.pid == process.session
    }
    for run in runs_without_pid:
        if pid := leader_by_sandbox.get(run.run.directory):
            run.forked = Forked(pid, start_time(pid))


def kill_orphans(work_dir: str, recovered_sandboxes: Iterable[str]) -> None:
    """Kill all processes in the sandboxes of this work directory, except in `recovered_sandboxes`.

    `recovered_sandboxes` are the sandboxes of the executors that the agent has taken over after its restart.
    """
    sandboxes_prefix = f"{Path(work_dir, 'slaves')}/"
    kept = set(recovered_sandboxes)
    for process, directory in iter_sandboxed_processes():
        if directory.startswith(sandboxes_prefix) and directory not in kept and not process.is_zombie:
            log.warning("Killing leftover process %d in %s", process.pid, directory)
            with suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)


def iter_sandboxed_processes() -> Iterator[tuple[Process, str]]:
    """Yield each process of the host that runs in a sandbox, with the sandbox's directory."""
    for process in read_processes():
        with suppress(OSError):
            if directory := _find_sandbox(process.pid):
                yield process, directory


def _find_sandbox(pid: int) -> str | None:
    """Return the sandbox directory of a process, or None if it has none. Raises OSError."""
    folder = Path("/proc", str(pid))
    if directory := read_sandbox_of(pid):
        return directory

    arguments = folder.joinpath("cmdline").read_bytes().split(b"\0")
    is_from_fork_server = MODULE.encode() in arguments or OLD_MODULE.encode() in arguments
    if is_from_fork_server:
        return str(folder.joinpath("cwd").readlink())
    return None
