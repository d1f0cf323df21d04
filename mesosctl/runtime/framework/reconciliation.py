"""Explicit task reconciliation: a scheduler asks the master for the state of tasks until each task has a status.

The request is repeated at growing intervals, as docs/reconciliation.md of Apache Mesos recommends. The master may be
unable to answer for a while. After a failover, for example, it must wait for the agents to reregister.

`session.Session` uses this module. The module does no I/O.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.protocol.basics import AgentID, TaskID
from mesosctl.runtime.protocol.scheduler import Call

FIRST_SECONDS = 5.0
"""The first interval between two RECONCILE calls. It doubles after each call, up to `MAX_SECONDS`."""
MAX_SECONDS = 300.0

Asked = Call.Reconcile.Task
"""One entry of a RECONCILE call: the id of a task, and the id of its agent if that is known."""


class Reconciliation:
    """Tracks the tasks whose state is in question, and repeats the RECONCILE call for them."""

    def __init__(self, clock: Clock, ask: Callable[[tuple[Asked, ...]], None]) -> None:
        """Start disconnected and without tasks. `ask` is a callback that sends a RECONCILE call for the given tasks."""
        self._clock = clock
        self._ask = ask
        self._tasks: dict[TaskID, AgentID | None] = {}
        self._connected = False
        self._interval_seconds = FIRST_SECONDS
        self._timer: Timer | None = None

    @property
    def tasks(self) -> frozenset[TaskID]:
        """The tasks for which no status has arrived yet."""
        return frozenset(self._tasks)

    def add(self, tasks: Iterable[tuple[TaskID, AgentID | None]]) -> None:
        """Add tasks to reconcile. If a master is connected, ask it at once."""
        self._tasks.update(tasks)
        self._restart()

    def answered(self, task_id: TaskID) -> None:
        """Stop asking about a task, because a status update for that task has arrived."""
        self._tasks.pop(task_id, None)

    def connected(self) -> None:
        """Start asking, now that the scheduler is subscribed to a master."""
        self._connected = True
        self._restart()

    def disconnected(self) -> None:
        """Stop asking until `connected` is called again."""
        self._connected = False
        self._cancel_timer()

    def _restart(self) -> None:
        """Go back to the shortest interval, and ask at once if a master is connected."""
        self._cancel_timer()
        self._interval_seconds = FIRST_SECONDS
        if self._connected:
            self._ask_again()

    def _ask_again(self) -> None:
        if not self._tasks:
            # A RECONCILE call without tasks would ask about all tasks.
            return
        self._timer = self._clock.after(self._interval_seconds, self._ask_again)
        self._interval_seconds = min(self._interval_seconds * 2, MAX_SECONDS)
        self._ask(tuple(Asked(task_id, agent_id) for task_id, agent_id in self._tasks.items()))

    def _cancel_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
