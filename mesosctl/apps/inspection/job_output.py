"""Streams the stdout and stderr of a job's run, and waits for the run to finish.

The output is polled from Marathon, and handed to a callback. The `job` commands use this module.
"""

import math
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import chain

from mesosctl.apps.inspection.log_selection import LogFormatter, LogSelection, is_over
from mesosctl.clients.errors import MarathonError, Unavailable
from mesosctl.clients.jobs import JobClient
from mesosctl.clients.log_files import MarathonFiles
from mesosctl.clients.log_reader import LogReader, LogText
from mesosctl.errors import MesosctlError
from mesosctl.shared.log_pages import STREAMS, Mark
from mesosctl.shared.marathon_model.answers.jobs import RunState, RunStatus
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


class RunOutput:
    """Passes the output of a job's tasks to `write`, and remembers how far each file has been read.

    `id` is the job's id. `tell` is a callback for messages to the user, such as why the run is waiting. Without a
    `selection`, all output is copied.
    """

    def __init__(
        self, jobs: JobClient, id: str, write: Write, tell: Callable[[str], None], selection: LogSelection | None = None
    ) -> None:
        self._jobs = jobs
        self._id = id
        self._write = write
        self._tell = tell
        self._selection = selection or LogSelection()
        self._needs_seek = selection is not None
        self._period = self._selection.resolve_period()
        self._formatter = LogFormatter(self._selection)
        self._readers: dict[tuple[str, str], LogReader] = {}
        """The readers by task id and stream."""
        self._done: set[str] = set()
        """The ids of the tasks whose output has been read to its end."""
        self._last_message = ""

    def follow(self, run_id: str, timeout: float = math.inf) -> RunStatus:
        """Copy the run's output until the run has finished, and return the run's final status.

        After `timeout` seconds, or after the selected period, return the status of the unfinished run instead.

        If a task's output cannot be read, the user is told, and the wait continues. Raises MesosctlError if Marathon
        does not respond for `OUTAGE_SECONDS`.
        """
        began_at = answered_at = time.monotonic()
        while True:
            is_last_poll = is_over(self._period)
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
                if run.completed_at or is_last_poll or answered_at - began_at >= timeout:
                    return run
                if run.message and (run.tasks or answered_at - began_at > _SILENT_WAIT_SECONDS):
                    self._tell_once(run.message)
            time.sleep(POLL_SECONDS)

    def copy_new_output(self, task: str, *, is_last: bool) -> None:
        """Write whatever is new in a task's stdout and stderr since the last call. Raises MarathonError."""
        errors: list[MesosctlError] = []

        def read(name: str) -> Iterator[tuple[Mark, tuple[str, LogText]]]:
            try:
                yield from self._read(task, name, is_last=is_last)
            except MesosctlError as error:
                # Raising now would lose what has already been read of the other stream.
                errors.append(error)

        for name, item in self._selection.merge(map(read, STREAMS)):
            if item.is_note:
                self._tell(item.text)
            else:
                self._write(name, item.text)
        if errors:
            raise errors[0]

    def copy_ended_tasks(self, tasks: Iterable[str]) -> None:
        """Write the rest of these tasks' output, or tell the user why it cannot be read."""
        for task in tasks:
            try:
                self.copy_new_output(task, is_last=True)
            except MarathonError as error:
                self._tell_once(f"the output cannot be read: {error.what}")
            self._done.add(task)

    def _read(self, task: str, name: str, *, is_last: bool) -> Iterator[tuple[Mark, tuple[str, LogText]]]:
        reader = self._readers.get((task, name))
        if reader is None:
            files = MarathonFiles(self._jobs.marathon, f"job:{self._id}", task)
            reader = LogReader(files, name, self._period, whole_lines=self._selection.is_by_time)
            if self._needs_seek:
                reader.seek(self._selection.lines)
            self._readers[task, name] = reader

        for item in chain(reader.read(), reader.finish() if is_last else ()):
            for shown in self._formatter.format(item, name, hides_chatter=name == "stderr"):
                yield shown.mark, (name, shown)

    def _copy_tasks(self, run: RunStatus) -> None:
        """Write the new output of all the run's tasks, except for those that were already read to their end."""
        for task in run.tasks:
            if task.id in self._done:
                continue
            # Only the latest attempt of a run can still be running.
            has_ended = task is not run.tasks[-1] or run.status not in (RunState.STARTING, RunState.ACTIVE)
            if has_ended:
                self.copy_ended_tasks([task.id])
            else:
                # The files of a task that is still starting may not exist yet. The next poll tries again.
                with suppress(MarathonError):
                    self.copy_new_output(task.id, is_last=False)

    def _tell_once(self, text: str) -> None:
        if text != self._last_message:
            self._last_message = text
            self._tell(text)
