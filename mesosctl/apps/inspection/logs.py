"""Finds the tasks of an app or pod, including a task that has just crashed, and reads their output.

This module serves `app logs`, and the commands that show why an app is failing. If Marathon can serve logs, the output
is read through Marathon, so that a user needs only Marathon's address and credentials. Otherwise the output is read
from the task's sandbox on the agent.
"""

import re
from collections.abc import Callable, Iterable

from mesosctl.clients import specs
from mesosctl.clients.answers import LogSourceAnswer
from mesosctl.clients.errors import NotFound
from mesosctl.clients.log_files import MarathonConnections, MarathonFiles
from mesosctl.clients.log_reader import LogReader, list_lines
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.sandbox import Agents, SandboxError, SandboxFiles
from mesosctl.clients.state import AppState, Instance
from mesosctl.errors import MesosctlError
from mesosctl.shared.log_pages import STREAMS, Period
from mesosctl.shared.marathon_model.answers.task_output import SEARCHED_LINES, strip_executor_lines
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

RECENT_SECONDS = 600.0
"""For this many seconds after a crash, the crashed task's output is shown along with the running tasks' output."""
_SEARCHED_BYTES = 2**20
EXCERPT_LINES = 12
EXCERPT_COLUMNS = 300
SANDBOX = "<sandbox>"
"""What an excerpt shows in place of the path of a task's sandbox, which is more than 200 characters long."""
_SANDBOX_PATH = re.compile(r"""(?<![^\s'"(=:])/[^\s'"]*?/frameworks/[^/\s]+/executors/[^/\s]+/runs/[\w-]+""")


@frozen()
class LogSource:
    """A task whose output can be read: an instance of an app, or one container of a pod."""

    task: Instance
    """The task's host and agent, and its id in `task.task`.

    The class `Instance` is used for this even if the task is only one container of a pod's instance.
    """
    container: str = ""
    ended: bool = False
    crashed: bool = False
    """Whether this is the task that failed most recently, and its output should be shown by default."""
    staged_at: str = ""
    """When the task was launched, if Marathon tells."""

    @property
    def label(self) -> str:
        parts = (self.task.host, self.task.short, self.container, "crashed" if self.crashed else "")
        return " ".join(filter(None, parts))


@frozen(kw_only=True)
class FileEnd:
    """The last lines of one file of one task."""

    name: str
    source: LogSource
    lines: tuple[str, ...]


@frozen(kw_only=True)
class LogExcerpt:
    """The last lines that an instance has written, without the messages of its executor."""

    files: tuple[FileEnd, ...] = ()
    error: MesosctlError | None = None
    """Why the output could not be read, or None if it was read."""


class TaskLogs:
    """Lists the tasks of an app or pod, and opens their files through Marathon or on the agents.

    `agents` is a function that returns a client for the agents. It is called only if that client is needed. With
    `direct`, files are always read from the agents.
    """

    is_finished = False
    """Whether no further output can come. An app can always get new instances."""

    def __init__(self, marathon: MarathonClient, agents: Callable[[], Agents], *, direct: bool = False) -> None:
        self._marathon = marathon
        self._connections = MarathonConnections(marathon)
        self._get_agents = agents
        self._direct = direct
        self.complete_since: float | None = None
        """`list_sources` has returned all tasks that have ended after this Unix time. None if that time is unknown."""
        self._reads_through_marathon = False
        """Whether files are read through Marathon. `list_sources` sets this flag, so call that method before
        `open_file`.
        """

    def list_sources(self, id: str) -> list[LogSource]:
        """Return the app's current tasks, followed by its ended tasks, the newest first. Raises NotFound.

        The task that failed last is marked as `crashed` if its failure was recent, if the app keeps crashing, or if the
        app has no instances.
        """
        # The tasks whose logs Marathon can serve, or None if this Marathon does not serve logs at all.
        answer = self._marathon.log_sources(id)
        listed, self.complete_since = (answer.sources, answer.complete_since) if answer else (None, None)
        self._reads_through_marathon = listed is not None and not self._direct

        try:
            state = specs.state_of(self._marathon, specs.fetch_app_or_pod(self._marathon, id))
        except NotFound:
            if not listed:
                raise
            # The app was destroyed, perhaps by a rollback, but Marathon still knows its tasks.
            return [_make_source(task, crashed=False) for task in listed]

        failure = state.failure
        is_worth_showing = failure and (state.crash_loop or not state.instances or failure.age < RECENT_SECONDS)
        if listed is None:
            # This Marathon does not serve logs. Of the ended tasks, it only reports the task that failed last.
            ended: list[LogSource] = []
            if failure and failure.agent:
                ended.append(LogSource(failure.instance, ended=True, crashed=bool(is_worth_showing)))
            return [*_list_current_sources(state), *ended]

        failed = (task for task in listed if task.ended and failure and failure.task in (task.task_id, task.instance))
        crashed = next(failed, None) if is_worth_showing else None
        return [_make_source(task, crashed=task is crashed) for task in listed]

    def reads_through_marathon(self, names: Iterable[str]) -> bool:
        """Return whether these files are read through Marathon. Only then may each reader have a thread of its own."""
        return self._reads_through_marathon and all(name in STREAMS for name in names)

    def open_file(self, id: str, task: Instance, name: str, period: Period | None = None) -> LogReader:
        """Return a reader for the file `name` in the sandbox of a task that `list_sources` has returned."""

        def open_on_agent() -> SandboxFiles:
            return SandboxFiles(self._get_agents().connect_to_agent(task), task)

        if self.reads_through_marathon([name]):
            return LogReader(MarathonFiles(self._connections, id, task.task, open_on_agent), name, period)
        return LogReader(open_on_agent(), name, period)

    def read_excerpt(self, id: str, instance: Instance) -> LogExcerpt:
        """Return the last lines of an instance's stdout and stderr, or the error that prevents reading them.

        Both streams are read, because programs differ in where they write a fatal error. If the instance is not found,
        the task that crashed last is used.
        """
        try:
            sources = self.list_sources(id)
            tasks = [source for source in sources if source.task.task in instance.tasks]
            chosen = tasks or [source for source in sources if source.crashed]
            ends = (self._read_file_end(id, source, name) for source in chosen for name in STREAMS)
            return LogExcerpt(files=tuple(end for end in ends if end.lines))
        except MesosctlError as error:
            return LogExcerpt(error=error)

    def _read_file_end(self, id: str, source: LogSource, name: str) -> FileEnd:
        """Return the last few lines that the task itself has written to a file, with long lines shortened."""
        reader = self.open_file(id, source.task, name)
        reader.seek(SEARCHED_LINES, max_bytes=_SEARCHED_BYTES)
        task_lines = strip_executor_lines(list_lines(reader.read(), reader.finish()))
        return FileEnd(name=name, source=source, lines=tuple(map(shorten_line, task_lines[-EXCERPT_LINES:])))


def shorten_line(line: str) -> str:
    """Return a line of a task's output with at most `EXCERPT_COLUMNS` characters.

    A line that is too long loses its middle, because an error message usually ends with the reason.
    """
    line = _SANDBOX_PATH.sub(SANDBOX, line) if "/executors/" in line else line
    if len(line) <= EXCERPT_COLUMNS:
        return line
    kept_end = EXCERPT_COLUMNS // 3
    return f"{line[: EXCERPT_COLUMNS - kept_end - 1]}…{line[-kept_end:]}"


def add_advice(error: MesosctlError) -> MesosctlError:
    """Return the error, with advice added if it is about an agent whose host name cannot be resolved."""
    if not isinstance(error, TransportError) or error.fix or error.cause != "unresolvable":
        return error
    fix = "this file is read from the agent itself: pass -i FILE instead of --marathon, and --via-ssh if needed"
    return SandboxError(error.what, where=error.where, fix=fix)


def _list_current_sources(state: AppState) -> list[LogSource]:
    """Return a source for each task of the app's instances."""
    sources: list[LogSource] = []
    for instance in state.instances:
        for task_id in instance.tasks:
            task = Instance(task_id, instance.state, instance.host, agent=instance.agent, since=instance.since)
            # In a pod, a task's id is the instance's id, a dot and the container's name, perhaps with a further suffix.
            container = task_id.removeprefix(f"{instance.task}.").partition(".")[0] if instance.containers else ""
            sources.append(LogSource(task, container))
    return sources


def _make_source(listed: LogSourceAnswer, *, crashed: bool) -> LogSource:
    task = Instance(task=listed.task_id, state="", host=listed.host, agent=listed.agent_id, since=listed.staged_at)
    return LogSource(
        task, container=listed.container or "", ended=listed.ended, crashed=crashed, staged_at=listed.staged_at
    )
