"""The output of an app's or a pod's tasks, including the one that has just crashed.

It is read through Marathon if that serves logs, so that its address and login are all that a user needs. Otherwise
it comes from the agents.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from mesosctl.clients import specs
from mesosctl.clients.answers import LogPart, LogSourceAnswer
from mesosctl.clients.errors import MarathonError, NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.sandbox import Agents, SandboxError, Tail
from mesosctl.clients.state import AppState, Instance
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.task_output import SEARCHED_LINES, own_lines
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

STREAMS = ("stdout", "stderr")
RECENT_SECONDS = 600.0
"""For so long, a crashed task is shown next to those that run."""
EXCERPT_LINES = 12
EXCERPT_COLUMNS = 300


@frozen()
class LogSource:
    """A task of an app, or a container of a pod."""

    task: Instance
    container: str = ""
    ended: bool = False
    crashed: bool = False
    """Whether it is the last one that failed, and worth showing without being asked for."""

    @property
    def label(self) -> str:
        parts = (self.task.host, self.task.short, self.container, "crashed" if self.crashed else "")
        return " ".join(filter(None, parts))


@frozen(kw_only=True)
class FileEnd:
    name: str
    source: LogSource
    lines: tuple[str, ...]


@frozen(kw_only=True)
class LogExcerpt:
    """The last lines that an instance itself has written."""

    files: tuple[FileEnd, ...] = ()
    error: MesosctlError | None = None
    """Why they cannot be read."""


class FileTail(Protocol):
    """Reads a file of a task; see `Tail`."""

    def last(self, lines: int) -> list[str]: ...

    def more(self) -> list[str]: ...

    def end(self) -> list[str]: ...


class TaskLogs:
    """`agents` connects to the agents when they are needed. With `direct`, Marathon is not asked for files."""

    def __init__(self, marathon: MarathonClient, agents: Callable[[], Agents], *, direct: bool = False) -> None:
        self._marathon = marathon
        self._agents = agents
        self._direct = direct
        self._is_served = False

    def sources(self, id: str) -> list[LogSource]:
        """The present tasks, then the ended ones from the newest. Raises NotFound."""
        listed = self._marathon.log_sources(id)
        self._is_served = listed is not None and not self._direct
        try:
            state = specs.state_of(self._marathon, specs.shown(self._marathon, id))
        except NotFound:
            if not listed:
                raise
            return [_source(task, crashed=False) for task in listed]  # it was destroyed, perhaps by a rollback
        failure = state.failure
        is_worth_showing = failure and (state.crash_loop or not state.instances or failure.age < RECENT_SECONDS)
        if listed is None:
            ended = [LogSource(failure.instance, "", True, bool(is_worth_showing))] if failure and failure.agent else []
            return [*_present(state), *ended]
        failed = (task for task in listed if task.ended and failure and failure.task in (task.task_id, task.instance))
        crashed = next(failed, None) if is_worth_showing else None
        return [_source(task, crashed=task is crashed) for task in listed]

    def reader(self, id: str, task: Instance, name: str) -> FileTail:
        """A file in the sandbox of a task that `sources` has listed."""

        def at_agent() -> Tail:
            return Tail(self._agents().of(task), task, name)

        return (
            _ServedTail(self._marathon, id, task, name, at_agent) if self._is_served and name in STREAMS else at_agent()
        )

    def excerpt(self, id: str, instance: Instance) -> LogExcerpt:
        """The end of an instance's stdout and stderr: programs disagree on where their last words belong."""
        try:
            sources = self.sources(id)
            tasks = [source for source in sources if source.task.task in instance.tasks]
            chosen = tasks or [source for source in sources if source.crashed]
            ends = (self._own_end(id, source, name) for source in chosen for name in STREAMS)
            return LogExcerpt(files=tuple(end for end in ends if end.lines))
        except MesosctlError as error:
            return LogExcerpt(error=error)

    def _own_end(self, id: str, source: LogSource, name: str) -> FileEnd:
        reader = self.reader(id, source.task, name)
        own = own_lines([*reader.last(SEARCHED_LINES), *reader.end()])
        return FileEnd(name=name, source=source, lines=tuple(line[:EXCERPT_COLUMNS] for line in own[-EXCERPT_LINES:]))


def explained(error: MesosctlError) -> MesosctlError:
    """The error, with advice if it says that an agent cannot be reached."""
    if not isinstance(error, TransportError) or error.fix or error.cause != "unresolvable":
        return error
    fix = "this file is read from the agent itself: pass -i FILE instead of --marathon, and --via-ssh if needed"
    return SandboxError(error.what, where=error.where, fix=fix)


class _ServedTail:
    """Reads through Marathon. If that refuses at first (the agents may have another login), from the agent."""

    def __init__(
        self, marathon: MarathonClient, id: str, task: Instance, name: str, at_agent: Callable[[], Tail]
    ) -> None:
        self._read: Callable[..., LogPart] = lambda **position: marathon.log_part(id, task.task, name, **position)
        self._at_agent = at_agent
        self._agent: Tail | None = None
        self._offset: int | None = None
        self._rest = ""

    def last(self, lines: int) -> list[str]:
        try:
            return self._lines(self._read(tail=lines))
        except MarathonError as refusal:
            return self._instead(refusal, lambda tail: tail.last(lines))

    def more(self) -> list[str]:
        if self._agent:
            return self._agent.more()
        lines: list[str] = []
        while True:
            try:
                part = self._read(offset=self._offset or 0)
            except MarathonError as refusal:
                if self._offset is None:
                    return self._instead(refusal, Tail.more)
                if lines:
                    return lines
                raise
            if part.size < (self._offset or 0):  # the file was rotated
                self._offset, self._rest = 0, ""
                continue
            lines += self._lines(part)
            if not part.data or part.next_offset >= part.size:
                return lines

    def end(self) -> list[str]:
        rest, self._rest = self._rest, ""
        if self._agent:
            return self._agent.end()
        return [rest] if rest else []

    def _lines(self, part: LogPart) -> list[str]:
        self._offset = part.next_offset
        *lines, self._rest = (self._rest + part.data).split("\n")
        return lines

    def _instead(self, refusal: MarathonError, read: Callable[[Tail], list[str]]) -> list[str]:
        try:
            tail = self._at_agent()
            lines = read(tail)
        except MesosctlError:
            raise refusal from None
        self._agent = tail
        return lines


def _present(state: AppState) -> list[LogSource]:
    return [
        LogSource(
            Instance(task, instance.state, instance.host, agent=instance.agent, since=instance.since),
            task.removeprefix(f"{instance.task}.").partition(".")[0] if instance.containers else "",
        )
        for instance in state.instances
        for task in instance.tasks
    ]


def _source(listed: LogSourceAnswer, *, crashed: bool) -> LogSource:
    task = Instance(listed.task_id, "", listed.host, agent=listed.agent_id, since=listed.staged_at)
    return LogSource(task, listed.container or "", listed.ended, crashed)
