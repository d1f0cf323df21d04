"""Sends the status updates of an agent's tasks in order, and repeats each until the scheduler acknowledges it.

For each task, only the oldest unacknowledged update is sent. That update is repeated after 10 s, 20 s and so on, up to
10 min (as in Apache Mesos' src/slave/constants.hpp). This module does no I/O. It sends an update by calling the
function `forward`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, field

from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.protocol.basics import FrameworkID, TaskID
from mesosctl.runtime.protocol.tasks import TaskStatus

RETRY_FIRST_SECONDS = 10.0
RETRY_LAST_SECONDS = 600.0
"""The longest pause between two retries. The retries continue at this interval until the update is acknowledged."""

Forward = Callable[[FrameworkID, TaskStatus, TaskStatus], None]
"""Sends an update to the master.

The arguments are the framework's id, the update to send, and the task's newest update. The master takes the task's
current state from the newest update.
"""
Key = tuple[str, str]
"""A framework id and a task id."""


@dataclass
class _Stream:
    """The updates of one task. `waiting` holds the unacknowledged updates, oldest first."""

    framework_id: FrameworkID
    waiting: deque[TaskStatus] = field(default_factory=deque)
    seen: set[bytes] = field(default_factory=set)
    """The uuids of all updates so far, for recognizing duplicates."""
    ended: bool = False
    """Whether a terminal update has been added. Later updates are dropped."""
    retry_seconds: float = RETRY_FIRST_SECONDS
    timer: Timer | None = None


class StatusUpdates:
    """The pending updates of all tasks. Nothing is sent until `resume` is called."""

    def __init__(self, clock: Clock, forward: Forward) -> None:
        self._clock = clock
        self._forward = forward
        self._streams: dict[Key, _Stream] = {}
        self._paused = True

    def is_new(self, framework_id: FrameworkID, status: TaskStatus) -> bool:
        """Check that an update is not a duplicate, and that its task has not had a terminal update yet."""
        stream = self._streams.get((framework_id.value, status.task_id.value))
        return stream is None or not (stream.ended or status.uuid in stream.seen)

    def add(self, framework_id: FrameworkID, status: TaskStatus) -> bool:
        """Queue an update for sending. The update's `uuid` must be set.

        If `is_new` rejects the update, the update is dropped and the result is False.
        """
        assert status.uuid is not None
        if not self.is_new(framework_id, status):
            return False
        key = (framework_id.value, status.task_id.value)
        stream = self._streams.setdefault(key, _Stream(framework_id))
        stream.seen.add(status.uuid)
        stream.waiting.append(status)
        stream.ended = status.state in TERMINAL
        if len(stream.waiting) == 1:
            self._send(stream)
        return True

    def recover(self, framework_id: FrameworkID, statuses: Sequence[TaskStatus], acknowledged: Set[bytes]) -> None:
        """Restore the updates of one task from what the agent had stored on disk before it restarted.

        `acknowledged` has the uuids of the updates that need not be sent again. Call this only while paused.
        """
        waiting = [status for status in statuses if status.uuid not in acknowledged]
        ended = any(status.state in TERMINAL for status in statuses)
        is_completed = ended and not waiting
        if statuses and not is_completed:
            seen = {status.uuid for status in statuses if status.uuid is not None}
            key = (framework_id.value, statuses[0].task_id.value)
            self._streams[key] = _Stream(framework_id, deque(waiting), seen, ended)

    def is_awaiting_acknowledgement(self, framework_id: FrameworkID, task_id: TaskID, uuid: bytes) -> bool:
        """Check whether the update with this `uuid` is the task's oldest unacknowledged update."""
        stream = self._streams.get((framework_id.value, task_id.value))
        return stream is not None and bool(stream.waiting) and stream.waiting[0].uuid == uuid

    def acknowledge(self, framework_id: FrameworkID, task_id: TaskID, uuid: bytes) -> TaskStatus | None:
        """Remove an acknowledged update and return it. Then send the task's next update.

        Returns None, and does nothing, if the task is not waiting for this acknowledgement. That happens when a
        duplicate acknowledgement arrives late.
        """
        if not self.is_awaiting_acknowledgement(framework_id, task_id, uuid):
            return None
        key = (framework_id.value, task_id.value)
        stream = self._streams[key]
        acknowledged = stream.waiting.popleft()

        self._stop_retrying(stream)
        if stream.waiting:
            self._send(stream)
        elif stream.ended:
            del self._streams[key]
        return acknowledged

    def pause(self) -> None:
        """Stop sending, because the agent has no master. The updates are kept."""
        self._paused = True
        for stream in self._streams.values():
            self._stop_retrying(stream)

    def resume(self) -> None:
        """Send the oldest pending update of every task at once, because the agent has a master again."""
        self._paused = False
        for stream in self._streams.values():
            self._send_again(stream)

    def repeat(self, framework_id: FrameworkID) -> None:
        """Send a framework's pending updates again at once, because the framework may have a new scheduler."""
        for stream in self._streams.values():
            if stream.framework_id == framework_id:
                self._send_again(stream)

    def drop_framework(self, framework_id: FrameworkID) -> None:
        """Drop the updates of a framework that was shut down, since nobody will acknowledge them."""
        for key in [key for key in self._streams if key[0] == framework_id.value]:
            self._stop_retrying(self._streams.pop(key))

    def _send_again(self, stream: _Stream) -> None:
        if stream.waiting:
            self._stop_retrying(stream)
            self._send(stream)

    def _send(self, stream: _Stream) -> None:
        """Send a task's oldest pending update, and schedule its repetition."""
        if self._paused:
            return
        self._forward(stream.framework_id, stream.waiting[0], stream.waiting[-1])
        stream.timer = self._clock.after(stream.retry_seconds, lambda: self._send(stream))
        stream.retry_seconds = min(stream.retry_seconds * 2, RETRY_LAST_SECONDS)

    def _stop_retrying(self, stream: _Stream) -> None:
        if stream.timer:
            stream.timer.cancel()
            stream.timer = None
        stream.retry_seconds = RETRY_FIRST_SECONDS
