"""Reads the output of all instances of an app or pod for `mesosctl app logs`, like `tail` and `tail -f`.

A "source" is one task whose files can be read. `source.task` describes the task, and `source.task.task` is the task's
id. `logs.py` finds the sources and reads single files. This module chooses which sources to show, polls them, and picks
up tasks that start later.
"""

import math
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import chain, islice

from mesosctl.apps.inspection.agent_access import open_logs
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.log_selection import LogFormatter, LogSelection, ends_before, format_time, is_over
from mesosctl.apps.inspection.logs import LogSource, TaskLogs, add_advice
from mesosctl.apps.inspection.lookup import suggest_ids_if_not_found
from mesosctl.apps.inspection.single_task_logs import SingleTaskLogs
from mesosctl.clients.log_reader import MIN_PAGE_BYTES, LogReader, LogText
from mesosctl.clients.log_spool import PageSpool
from mesosctl.errors import MesosctlError
from mesosctl.shared.log_pages import MAX_PAGE_BYTES, MICROSECONDS, STREAMS, Mark
from mesosctl.support.app_ids import absolute
from mesosctl.support.frozen import frozen
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.support.threads import map_concurrently

POLL_SECONDS = 1.0
"""Seconds between two checks of the files and of the instances."""
FAILURES_BEFORE_REPORT = 5
"""How many attempts in a row to read a file must fail before the error is reported."""
CONCURRENT_TASKS = 8
"""Of how many tasks the first pages are fetched at once."""
_MERGED_BYTES = 2**21
"""How much output is held for all logs together, unless they are very many."""


@frozen(kw_only=True)
class LogLines:
    """Some lines from one file of one task."""

    source: LogSource
    file_number: int
    """The index of the file in the list of file names, such as 1 for stderr in ("stdout", "stderr")."""
    text: str
    """The lines, each with its line break."""
    needs_label: bool
    """Whether the lines need a label with their source, because they could be mistaken for another instance's."""


LogItem = LogLines | MesosctlError | str
"""Lines, the reason why a file cannot be read, or a note about lines that are missing or have no time."""


class LogStream:
    """Reads some files from the sandboxes of an app's tasks.

    `id` is the app's id, and `names` are the file names. Only tasks whose id contains the text `part` are read.
    `follows` says that the caller will call `follow_new_lines` after `read_last_lines`.

    The methods yield lines. If a file cannot be read, they yield the error instead of raising it, and continue. The
    constructor raises NotFound if there is no such app.
    """

    def __init__(
        self,
        logs: TaskLogs | SingleTaskLogs,
        id: str,
        names: Sequence[str],
        part: str,
        selection: LogSelection,
        *,
        follows: bool,
    ) -> None:
        self._logs = logs
        self._app_id = id
        self._file_names = names
        self._task_id_part = part
        self._follows = follows
        self._selection = selection
        self._readers: dict[LogSource, list[LogReader]] = {}
        """The readers of the sources that are being read, one for each file name."""
        self._failures: Counter[LogReader | None] = Counter()
        """The number of failed attempts in a row to read each file. None stands for finding the tasks."""
        self._unreadable: dict[LogSource, MesosctlError] = {}
        self._formatter = LogFormatter(selection)
        self._has_read_lines = False

        sources = self._list_sources()
        self._period = selection.resolve_period()
        self._seen_task_ids = {source.task.task for source in sources}
        self._running = [source for source in sources if not source.ended]
        crashed = [source for source in sources if source.crashed]
        self._initial_sources = sources if selection.is_by_time else [*self._running, *crashed] or sources[:1]
        """The sources that `read_last_lines` shows.

        These are the running tasks, plus a task that has crashed recently. If there are no such tasks, the task that
        exited last is shown. A selection by time shows all tasks.
        """

    @classmethod
    def open(
        cls,
        connection: ClusterConnection,
        id: str,
        names: Sequence[str],
        part: str,
        selection: LogSelection,
        *,
        follows: bool,
        agent_user: str | None,
    ) -> LogStream:
        """Return the stream of the app or pod `id`, or else of any framework's task with that id.

        If there is no such task either, Marathon's error is raised.
        """
        open_stream = partial(cls, names=names, part=part, selection=selection, follows=follows)
        try:
            with suggest_ids_if_not_found(connection, absolute(id)):
                return open_stream(open_logs(connection, agent_user), absolute(id))
        except MesosctlError as error:
            raise_if_refused(error)
            is_task = False
            # Mesos allows no slash in a task's id.
            with suppress(MesosctlError):
                is_task = "/" not in id and bool(connection.mesos.find_tasks(id))
            if not is_task:
                raise
        return open_stream(SingleTaskLogs(connection, agent_user), id)

    @property
    def is_of_app(self) -> bool:
        return isinstance(self._logs, TaskLogs)

    @property
    def is_empty(self) -> bool:
        return not self._initial_sources

    @property
    def has_failed(self) -> bool:
        """Whether the latest attempt to read some task's files, or to reach Marathon, has failed."""
        return bool(self._failures)

    @property
    def is_silent(self) -> bool:
        """Whether tasks are running and their files could be read, but no line has been found."""
        return bool(self._running) and not (self._has_read_lines or self._failures)

    def read_last_lines(self) -> Iterator[LogItem]:
        """Yield the selected lines of each file of each task. Unless they are merged, a crashed task comes last."""
        if self._selection.is_by_time and not self._task_id_part:
            yield from self._mention_forgotten_tasks()
        for source in self._initial_sources:
            if ends_before(self._period, source.staged_at):
                continue
            try:
                self._open_readers(source)
            except MesosctlError as error:
                self._failures[None] = FAILURES_BEFORE_REPORT
                yield add_advice(error)
        with closing(PageSpool()) as spool:
            yield from self._read_all(partial(self._read_selected_lines, spool))

    def follow_new_lines(self) -> Iterator[LogItem]:
        """Yield new lines until no more can come, also from tasks that start later. Call `read_last_lines` first."""
        while True:
            next_poll = time.monotonic() + POLL_SECONDS
            is_last_poll = is_over(self._period) or self._logs.is_finished
            ended: set[LogSource] = set()
            try:
                running = self._open_new_tasks()
                ended = {source for source in self._readers if source.task.task not in running}
                del self._failures[None]
            except MesosctlError as error:
                raise_if_refused(error)
                yield from self._report_if_persistent(None, error)

            yield from self._read_all(partial(self._read_new_lines, ended))
            if is_last_poll:
                return
            for source in ended:
                # Keep trying to read a task's last lines until the failure has been reported.
                if not any(0 < self._failures[reader] < FAILURES_BEFORE_REPORT for reader in self._readers[source]):
                    for reader in self._readers.pop(source):
                        del self._failures[reader]
            time.sleep(max(0.0, next_poll - time.monotonic()))

    def _mention_forgotten_tasks(self) -> Iterator[str]:
        complete_since = self._logs.complete_since
        if complete_since is None:
            if len(self._initial_sources) > len(self._running):
                yield "Marathon lists only the instances that ended last, so earlier ones may be missing"
        elif complete_since * MICROSECONDS > (self._period.since if self._period else 0):
            moment = format_time(math.ceil(complete_since) * MICROSECONDS)
            yield f"instances that ended before {moment} may be missing, because Marathon no longer lists them"

    def _read_all(self, read: Callable[[LogSource, LogReader], Iterator[LogText | MesosctlError]]) -> Iterator[LogItem]:
        """Call `read` for every open file, and yield the results in the order that the selection asks for."""
        share = _MERGED_BYTES // max(1, len(self._readers) * len(self._file_names))
        is_concurrent = isinstance(self._logs, TaskLogs) and self._logs.reads_through_marathon(self._file_names)

        def begin_reading(source: LogSource) -> list[Iterator[tuple[Mark, LogItem]]]:
            logs = []
            for number, reader in enumerate(self._readers[source]):
                reader.page_bytes = max(MIN_PAGE_BYTES, min(share, MAX_PAGE_BYTES))
                items = read(source, reader)
                # Usually all requests for a file are made before its first item.
                first = list(islice(items, 1 if is_concurrent else 0))
                logs.append(self._present(source, number, chain(first, items)))
            return logs

        threads = CONCURRENT_TASKS if is_concurrent else 1
        logs = chain.from_iterable(map_concurrently(begin_reading, list(self._readers), threads))

        # A task's files usually fail for the same reason.
        errors: set[str] = set()
        for item in self._selection.merge(logs):
            if isinstance(item, MesosctlError):
                if str(item) in errors:
                    continue
                errors.add(str(item))
            yield item

    def _read_selected_lines(
        self, spool: PageSpool, source: LogSource, reader: LogReader
    ) -> Iterator[LogText | MesosctlError]:
        try:
            # An agent that does not answer would otherwise be waited for once for each file.
            if source in self._unreadable:
                raise self._unreadable[source]
            reader.seek(self._selection.lines, spool=spool)
            yield from reader.read()
            if source.ended or not self._follows:
                yield from reader.finish()
        except MesosctlError as error:
            self._unreadable[source] = error
            # A task that is still staging (`young`) may not be known to its agent yet, and is tried again later.
            if self._follows and source.task.young:
                return
            yield add_advice(error)
            # The sandbox of an ended task may have been deleted, which does not make the command fail if there are
            # other tasks. The count keeps `_report_if_persistent` from reporting the error a second time.
            if self._follows or not source.ended or len(self._unreadable) == len(self._readers):
                self._failures[reader] = FAILURES_BEFORE_REPORT

    def _read_new_lines(
        self, ended: set[LogSource], source: LogSource, reader: LogReader
    ) -> Iterator[LogText | MesosctlError]:
        try:
            yield from reader.read()
            if source in ended:
                yield from reader.finish()
            del self._failures[reader]
        except MesosctlError as error:
            yield from self._report_if_persistent(reader, error)

    def _open_new_tasks(self) -> set[str]:
        """Start reading the tasks that have appeared since the last poll, and return the ids of all running tasks."""
        sources = self._list_sources()
        for source in sources:
            if source.task.task not in self._seen_task_ids:
                self._open_readers(source)
        return {source.task.task for source in sources if not source.ended}

    def _list_sources(self) -> list[LogSource]:
        return [source for source in self._logs.list_sources(self._app_id) if self._task_id_part in source.task.task]

    def _open_readers(self, source: LogSource) -> None:
        self._readers[source] = [
            self._logs.open_file(self._app_id, source.task, name, self._period) for name in self._file_names
        ]
        self._seen_task_ids.add(source.task.task)

    def _present(
        self, source: LogSource, file_number: int, items: Iterable[LogText | MesosctlError]
    ) -> Iterator[tuple[Mark, LogItem]]:
        """Yield what was read from a file as it is shown, together with its time."""
        name = self._file_names[file_number]
        # If the user has asked for a file by name, it is shown unfiltered.
        hides_chatter = self._file_names == STREAMS and name == "stderr"
        is_one_of_several = len(self._initial_sources) > 1 and (source.crashed or self._selection.is_by_time)
        needs_label = self._follows or len(self._running) > 1 or is_one_of_several

        for item in items:
            if isinstance(item, MesosctlError):
                yield Mark(0), item
                continue
            for text, mark, is_note in self._formatter.format(
                item, f"{name} of {source.label}", hides_chatter=hides_chatter
            ):
                self._has_read_lines |= not is_note
                lines = LogLines(source=source, file_number=file_number, text=text, needs_label=needs_label)
                yield mark, text if is_note else lines

    def _report_if_persistent(self, reader: LogReader | None, error: MesosctlError) -> Iterator[MesosctlError]:
        """Count a failure, and yield its error only when `FAILURES_BEFORE_REPORT` attempts in a row have failed.

        The first failures are expected for a new task, because Marathon lists the task before its agent knows it.
        """
        self._failures[reader] += 1
        if self._failures[reader] == FAILURES_BEFORE_REPORT:
            yield add_advice(error)
