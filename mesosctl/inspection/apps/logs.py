"""The output of an app's or a pod's tasks, including the one that has just crashed.

It is read through Marathon if that serves logs, so that its address and login are all that a user needs. Otherwise
it comes from the agents.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from mesosctl.clients import specs
from mesosctl.clients.errors import MarathonError, NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.sandbox import Agents, SandboxError, Tail
from mesosctl.clients.state import AppState, Instance
from mesosctl.errors import MesosctlError
from mesosctl.frozen import frozen
from mesosctl.transport import TransportError

Json = dict[str, Any]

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
        return " ".join(filter(None, (self.task.host, self.task.short, self.container, "crashed" * self.crashed)))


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
            state = specs.state_of(self._marathon, specs.shown(self._marathon, id), [])
        except NotFound:
            if not listed:
                raise
            return [_source(each, crashed=False) for each in listed]  # it was destroyed, perhaps by a rollback
        failure = state.failure
        is_worth_showing = failure and (state.crash_loop or not state.instances or failure.age < RECENT_SECONDS)
        if listed is None:
            ended = [LogSource(failure.instance, "", True, bool(is_worth_showing))] if failure and failure.agent else []
            return [*_present(state), *ended]
        failed = (
            each for each in listed if each["ended"] and failure and failure.task in (each["taskId"], each["instance"])
        )
        crashed = next(failed, None) if is_worth_showing else None
        return [_source(each, crashed=each is crashed) for each in listed]

    def reader(self, id: str, task: Instance, name: str) -> FileTail:
        """A file in the sandbox of a task that `sources` has listed."""

        def at_agent() -> Tail:
            return Tail(self._agents().of(task), task, name)

        return (
            _ServedTail(self._marathon, id, task, name, at_agent) if self._is_served and name in STREAMS else at_agent()
        )

    def excerpt(self, id: str, instance: Instance) -> list[str]:
        """A heading and the end of an instance's stderr, or else of its stdout. Or why it cannot be read."""
        try:
            sources = self.sources(id)
            tasks = [each for each in sources if each.task.task in instance.tasks]
            for name in reversed(STREAMS):
                for source in tasks or [each for each in sources if each.crashed]:
                    reader = self.reader(id, source.task, name)
                    if lines := [*reader.last(EXCERPT_LINES), *reader.end()]:
                        origin = f"{source.container or source.task.short} on {source.task.host}"
                        return [f"the end of {name} ({origin}):", *(f"| {line[:EXCERPT_COLUMNS]}" for line in lines)]
        except MesosctlError as error:
            return [f"its output cannot be read: {error.where + ': ' if error.where else ''}{error.what}"]
        return []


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
        self._read: Callable[..., Json] = lambda **position: marathon.log(id, task.task, name, **position)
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
            if part["size"] < (self._offset or 0):  # the file was rotated
                self._offset, self._rest = 0, ""
                continue
            lines += self._lines(part)
            if not part["data"] or part["nextOffset"] >= part["size"]:
                return lines

    def end(self) -> list[str]:
        rest, self._rest = self._rest, ""
        return self._agent.end() if self._agent else [rest] if rest else []

    def _lines(self, part: Json) -> list[str]:
        self._offset = int(part["nextOffset"])
        *lines, self._rest = (self._rest + str(part["data"])).split("\n")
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
            Instance(task, each.state, each.host, (), each.agent, None, False, each.since, each.version),
            task.removeprefix(f"{each.task}.").partition(".")[0] if each.containers else "",
        )
        for each in state.instances
        for task in each.tasks
    ]


def _source(listed: Json, *, crashed: bool) -> LogSource:
    task = Instance(listed["taskId"], "", listed["host"], (), listed["agentId"], None, False, listed["stagedAt"], "")
    return LogSource(task, listed.get("container") or "", listed["ended"], crashed)
