"""Watches processes that are not children of this agent: the executors that the previous agent launched."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from mesosctl.runtime.process.exits import exit_of
from mesosctl.runtime.process.processes import kill_all, kill_tree, start_time

UNKNOWN_STATUS = -1
"""The exit status of a process that is not a child of this agent."""
Exited = Callable[[str, int], None]
"""Called with the id of a container and the status of its first process, as of waitpid(2), or UNKNOWN_STATUS."""


class AdoptedProcesses:
    def __init__(self, exited: Exited) -> None:
        self._exited = exited
        self._pids: dict[str, int] = {}
        self._over: dict[str, tuple[int, int | None]] = {}
        """Those that have just ended, by container: process id and start."""

    def adopt(self, container_id: str, pid: int, started: int | None) -> None:
        """Call `exited`, with an unknown status, once the process has exited: at once if it is not running any more.

        `started` (see `start_time`) tells it from a later process with the same id.
        """
        exited = exit_of(pid)  # before the comparison, so that both concern the same process
        if started is None or start_time(pid) != started:
            exited.cancel()
            self._exited(container_id, UNKNOWN_STATUS)
            return
        self._pids[container_id] = pid
        exited.add_done_callback(lambda _: self._ended(container_id, pid, started))

    def destroy(self, container_id: str) -> None:
        """Kill all processes of a container. Does nothing if it has ended."""
        pid = self._pids.get(container_id)
        if pid is not None:
            kill_tree(pid)

    def _ended(self, container_id: str, pid: int, started: int | None) -> None:
        if not self._over:
            asyncio.get_running_loop().call_soon(self._clean_up)  # one clean-up for all that end together
        self._over[container_id] = pid, started

    def _clean_up(self) -> None:
        """Kill the remaining processes in the sessions of those that have ended, and report their ends."""
        over, self._over = self._over, {}
        # If another process has the id by now, the session has no processes left.
        kill_all(*(pid for pid, started in over.values() if start_time(pid) in (None, started)))
        for container_id in over:
            del self._pids[container_id]
            self._exited(container_id, UNKNOWN_STATUS)
