"""The last lines of all instances of an app, and the lines that follow, for `app logs`."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Sequence

from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.logs import STREAMS, FileTail, LogSource, TaskLogs, explained
from mesosctl.shared.marathon_model.answers.task_output import is_chatter
from mesosctl.support.frozen import frozen

EVERY = 1.0
"""Seconds between two checks of the files and of the instances."""
PATIENCE = 5
"""Attempts to read a file before the error is reported."""
_MARATHON = ""
"""Stands for Marathon itself among the tasks whose files cannot be read."""


@frozen(kw_only=True)
class LogLines:
    source: LogSource
    file_number: int
    lines: Sequence[str]
    needs_label: bool
    """Whether the lines could be taken for those of another instance."""


class LogStream:
    """Reads the files `names` of the tasks whose id contains `part`. Yields lines, and errors that it continues after.

    Raises NotFound.
    """

    def __init__(self, logs: TaskLogs, id: str, names: Sequence[str], part: str, *, follows: bool) -> None:
        self._logs = logs
        self._id = id
        self._names = names
        self._part = part
        self._follows = follows
        self._open: dict[LogSource, list[FileTail]] = {}
        self._failures: Counter[str] = Counter()
        """Failed attempts to read the files of a task."""
        sources = self._sources()
        self._seen = {source.task.task for source in sources}
        self._present = [source for source in sources if not source.ended]
        self._first = [*self._present, *(source for source in sources if source.crashed)] or sources[:1]

    @property
    def is_empty(self) -> bool:
        return not self._first

    @property
    def has_failed(self) -> bool:
        return bool(self._failures)

    def last(self, count: int) -> Iterator[LogLines | MesosctlError]:
        """The last lines of each task, those of the crashed one last."""
        for source in self._first:
            try:
                for number, reader in enumerate(self._start(source)):
                    lines = reader.last(count)
                    yield self._lines(source, number, lines if self._follows else lines + reader.end())
            except MesosctlError as error:
                if not self._follows or not source.task.young:
                    yield explained(error)
                if self._present and source.ended:  # its sandbox may be gone, which is not this command's failure
                    self._open.pop(source, None)
                else:
                    self._failures[source.task.task] = PATIENCE

    def following(self) -> Iterator[LogLines | MesosctlError]:
        """Never ends."""
        while True:
            running = None
            try:
                running = self._open_new_tasks()
                del self._failures[_MARATHON]
            except MesosctlError as error:
                yield from self._once(_MARATHON, error)
            for source in list(self._open):
                yield from self._more(source)
                if running is not None and source.task.task not in running:
                    for number, reader in enumerate(self._open.pop(source)):
                        yield self._lines(source, number, reader.end())
            time.sleep(EVERY)

    def _more(self, source: LogSource) -> Iterator[LogLines | MesosctlError]:
        try:
            for number, reader in enumerate(self._open[source]):
                yield self._lines(source, number, reader.more())
            del self._failures[source.task.task]
        except MesosctlError as error:
            yield from self._once(source.task.task, error)

    def _open_new_tasks(self) -> set[str]:
        """Returns the present tasks."""
        sources = self._sources()
        for source in sources:
            if source.task.task not in self._seen:
                self._start(source)
        return {source.task.task for source in sources if not source.ended}

    def _sources(self) -> list[LogSource]:
        return [source for source in self._logs.sources(self._id) if self._part in source.task.task]

    def _start(self, source: LogSource) -> list[FileTail]:
        self._open[source] = [self._logs.reader(self._id, source.task, name) for name in self._names]
        self._seen.add(source.task.task)
        return self._open[source]

    def _lines(self, source: LogSource, file_number: int, lines: Sequence[str]) -> LogLines:
        is_default_stderr = self._names == STREAMS and STREAMS[file_number] == "stderr"
        if is_default_stderr:  # a file that the user has named is shown whole
            lines = [line for line in lines if not is_chatter(line)]

        needs_label = self._follows or len(self._present) > 1 or (source.crashed and len(self._first) > 1)
        return LogLines(source=source, file_number=file_number, lines=lines, needs_label=needs_label)

    def _once(self, task: str, error: MesosctlError) -> Iterator[MesosctlError]:
        """Report a problem once, and not in its first moments: an agent learns of a task later than Marathon."""
        self._failures[task] += 1
        if self._failures[task] == PATIENCE:
            yield explained(error)
