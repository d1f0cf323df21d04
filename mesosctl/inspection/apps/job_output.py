"""Streams the stdout and stderr of a job's run, and waits for the run to finish.

The output is polled from Marathon, and handed to a callback. The `job` commands use this module.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from mesosctl.clients.errors import MarathonError, Unavailable
from mesosctl.clients.jobs import JobClient
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.logs import STREAMS
from mesosctl.shared.marathon_model.answers.jobs import RunState, RunStatus
from mesosctl.shared.marathon_model.answers.task_output import without_chatter
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.transport import TransportError

Write = Callable[[str, str], None]
"""Receives the name of a stream ("stdout" or "stderr") and the next piece of its text."""

POLL_SECONDS = 0.25
"""The seconds between two polls."""
OUTAGE_SECONDS = 120.0
"""How long Marathon may be unreachable or without a leader before the command gives up."""
_SILENT_WAIT_SECONDS = 3.0
"""For this many seconds, a run may wait for its first task without a message to the user. A short wait is normal."""
_PIECE_BYTES = 2**20


class RunOutput:
    """Passes the output of a job's tasks to `write`, and remembers how far each file has been read.

    `id` is the job's id. `tell` is a callback for messages to the user, such as why the run is waiting. If `lines` is
    given, the output of each task starts that many lines before its current end.
    """

    def __init__(
        self, jobs: JobClient, id: str, write: Write, tell: Callable[[str], None], lines: int | None = None
    ) -> None:
        self._jobs = jobs
        self._id = id
        self._write = write
        self._tell = tell
        self._lines = lines
        self._offsets: dict[tuple[str, str], int] = {}
        """How many bytes have been read, by task id and stream."""
        self._done: set[str] = set()
        """The ids of the tasks whose output has been read to its end."""
        self._last_message = ""

    def follow(self, run_id: str, timeout: float = math.inf) -> RunStatus:
        """Copy the run's output until the run has finished, and return the run's final status.

        After `timeout` seconds, return the status of the unfinished run instead.

        If a task's output cannot be read, the user is told, and the wait continues. Raises MesosctlError if Marathon
        does not respond for `OUTAGE_SECONDS`.
        """
        began_at = answered_at = time.monotonic()
        while True:
            try:
                run = self._jobs.run(self._id, run_id)  # only fetches the run's status
                self._copy_tasks(run)
                answered_at = time.monotonic()
            except (TransportError, Unavailable) as error:
                # Rejected credentials are not an outage, so waiting would not help.
                raise_if_refused(error)
                if time.monotonic() - answered_at > OUTAGE_SECONDS:
                    what = f"lost contact with Marathon, so the result of run {run_id} is unknown: {error.what}"
                    raise MesosctlError(what, fix=f"see `mesosctl job history {self._id}`") from None
            else:
                if run.completed_at or answered_at - began_at >= timeout:
                    return run
                if run.message and (run.tasks or answered_at - began_at > _SILENT_WAIT_SECONDS):
                    self._tell_once(run.message)
            time.sleep(POLL_SECONDS)

    def copy_new_output(self, task: str) -> None:
        """Write whatever is new in a task's stdout and stderr since the last call. Raises MarathonError."""
        for name in STREAMS:
            while True:
                offset = self._offsets.get((task, name))
                if offset is None and self._lines is not None:
                    part = self._jobs.log(self._id, task, name, tail=self._lines)
                else:
                    part = self._jobs.log(self._id, task, name, offset=offset or 0, length=_PIECE_BYTES)
                if part.size < (offset or 0):  # the file was rotated
                    self._offsets[task, name] = 0
                    continue

                self._offsets[task, name] = part.next_offset
                # "Chatter" is the routine messages that Apache Mesos' executor writes to a task's stderr.
                self._write(name, without_chatter(part.data) if name == "stderr" else part.data)
                if not part.data or part.next_offset >= part.size:
                    break

    def _copy_tasks(self, run: RunStatus) -> None:
        """Write the new output of all the run's tasks, except for those that were already read to their end."""
        for task in run.tasks:
            if task.id in self._done:
                continue
            # Only the latest attempt of a run can still be running.
            has_ended = task is not run.tasks[-1] or run.status not in (RunState.STARTING, RunState.ACTIVE)
            try:
                self.copy_new_output(task.id)
            except MarathonError as error:
                # The files of a task that is still starting may not exist yet. The next poll tries again.
                if has_ended:
                    self._tell_once(f"the output cannot be read: {error.what}")
            if has_ended:
                self._done.add(task.id)

    def _tell_once(self, text: str) -> None:
        if text != self._last_message:
            self._last_message = text
            self._tell(text)
