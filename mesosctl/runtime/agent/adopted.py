"""Watches the executors that keep running when the agent is restarted.

Each executor runs in a container, as the container's first process. The new agent process "adopts" these executors.
They are not its child processes. So the agent can notice that an executor has exited, but cannot get the exit status.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from mesosctl.runtime.process.exits import watch_exit
from mesosctl.runtime.process.processes import kill_all, kill_tree, start_time

UNKNOWN_STATUS = -1
"""The exit status of a process that is not a child of this agent."""
ExitCallback = Callable[[str, int], None]
"""A callback that gets a container's id and an exit status. The status comes from waitpid(2), or is UNKNOWN_STATUS."""


class AdoptedProcesses:
    """Tracks the first process of each adopted container, and calls `on_exit` once the container has stopped."""

    def __init__(self, on_exit: ExitCallback) -> None:
        self._on_exit = on_exit
        self._pids: dict[str, int] = {}
        self._just_exited: dict[str, tuple[int, int | None]] = {}
        """The pid and start time of each process that has exited and awaits `_clean_up`, by container id."""

    def adopt(self, container_id: str, pid: int, started: int | None) -> None:
        """Watch a container's first process, and report its exit with UNKNOWN_STATUS.

        If the process is already gone, the exit is reported at once. `started` is the process's start time, which
        distinguishes the process from a later process with the same pid.
        """
        # Begin to watch before comparing the start time. In the other order, the pid could be reused between the two
        # steps, and we would watch the wrong process.
        exited = watch_exit(pid)
        if started is None or start_time(pid) != started:
            exited.cancel()
            self._on_exit(container_id, UNKNOWN_STATUS)
            return

        self._pids[container_id] = pid
        exited.add_done_callback(lambda _: self._handle_exit(container_id, pid, started))

    def destroy(self, container_id: str) -> None:
        """Kill all processes of a container. Does nothing if the container has already stopped."""
        pid = self._pids.get(container_id)
        if pid is not None:
            kill_tree(pid)

    def _handle_exit(self, container_id: str, pid: int, started: int | None) -> None:
        if not self._just_exited:
            # A single call of `_clean_up` handles all processes that exit at about the same time.
            asyncio.get_running_loop().call_soon(self._clean_up)
        self._just_exited[container_id] = pid, started

    def _clean_up(self) -> None:
        """Kill what is left in the sessions of the processes that have just exited, and then report their exits."""
        just_exited, self._just_exited = self._just_exited, {}
        # Each process was the leader of a session, so its pid is also the session's id. Skip a pid that a new process
        # has taken by now, so that the new process is not killed. Skipping is safe: Linux reuses a pid only after the
        # session with that id is empty, so nothing is left to kill.
        session_leaders = [pid for pid, started in just_exited.values() if start_time(pid) in (None, started)]
        kill_all(*session_leaders)
        for container_id in just_exited:
            del self._pids[container_id]
            self._on_exit(container_id, UNKNOWN_STATUS)
