"""The results of a run, as plain data. The screen output, the JSON output and the audit log are made from this data.

A `Report` has a `HostReport` for each host. A `HostReport` has a `StageResult` for each stage, and a `StageResult` has
a `Result` for each resource.

A `ReportListener` receives the same results while the run is in progress.
"""

import secrets
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol

from mesosctl.model.purpose import Purpose
from mesosctl.support.frozen import frozen
lazy from mesosctl.model.applied_settings import SettingChange


class Status(StrEnum):
    """The outcome for one resource on one host."""

    OK = "ok"
    """The resource was already in the desired state."""
    CHANGED = "changed"
    PENDING = "pending"
    """A dry run found that the resource would change."""
    FAILED = "failed"
    SKIPPED = "skipped"
    """An earlier resource of the host failed, or this resource does not apply to the host."""


class Action(StrEnum):
    """What is done to a resource, in a form that code can test.

    `Result.message` describes the same thing, but that text is only meant for people, and code must not parse it.
    """

    START = "start"
    RESTART = "restart"
    ENABLE = "enable"
    PERMISSIONS = "permissions"
    """Only the mode or the owner of a file changes."""
    REMOVE = "remove"


class Verb(StrEnum):
    """The word with which plans and logs describe a `HostEffect`."""

    ADD = "add"
    CHANGE = "change"
    CREATE = "create"
    DISABLE = "disable"
    ENABLE = "enable"
    INSTALL = "install"
    LINK = "link"
    REMOVE = "remove"
    RESTART = "restart"
    RESTORE = "restore"
    REVERT = "revert"
    START = "start"
    STOP = "stop"
    UNMASK = "unmask"
    UNPACK = "unpack"


@frozen()
class HostEffect:
    """One part of a change to a resource, such as "restart zookeeper".

    Plans and logs join these parts into sentences.
    """

    verb: Verb
    target: str = ""
    """What the verb acts on. Empty if the next effect has the same target, as in `start and enable zookeeper`."""
    adds: str = ""
    """The kind of thing that the effect adds to the host: `file`, `folder`, `user`, `block` or `package`.

    Empty if the effect is not a pure addition, for example because it replaces something.
    """


@frozen(kw_only=True)
class Result:
    """The result of a resource on a host."""

    resource: str
    status: Status
    message: str = ""
    """Why the resource failed, what will be done, or what the operator has to do."""
    diff: str = ""
    """Unified diff with masked secrets, if requested."""
    cause: str = ""
    """The id of a failure's cause, or "" if the script that ran on the host has not reported a cause."""
    actions: frozenset[Action] = frozenset()
    subject: str = ""
    """The service's name if the resource is a service, or the link's target if it is a link."""
    effects: tuple[HostEffect, ...] = ()
    """The parts of the change. Empty for a resource that runs a command, which is described only by its name."""
    purpose: Purpose | None = field(default=None, compare=False)
    """What the change means for the user. Only a resource that differs has it."""
    undoes_purpose: bool = field(default=False, compare=False)
    """Whether the change takes the purpose away, as `reset` does."""


@frozen(kw_only=True)
class HostFailure:
    """The failure that made a host drop out of the run: an id for its cause, a message, and how to fix it."""

    cause: str
    """A stable id for the cause.

    Examples are unreachable, refused, timeout, host-key-unknown, host-key-changed, authentication, sudo-password,
    sudo-refused, no-space, package-lock, package-removal, file-rejected, locked, interrupted, resource and
    connection-lost.
    """
    message: str
    fix: str = ""


@dataclass(slots=True, kw_only=True)
class StageResult:
    """The result of a stage on a host."""

    stage: str
    results: list[Result] = field(default_factory=list)
    seconds: float = 0.0


@dataclass(slots=True, kw_only=True)
class HostReport:
    """The results of all stages on one host."""

    host: str
    stages: list[StageResult] = field(default_factory=list)
    failure: HostFailure | None = None
    notes: list[str] = field(default_factory=list)
    """Things that the operator has to do on this host, e.g. reboot."""
    brief_notes: dict[str, str] = field(default_factory=dict)
    """The short forms of some notes, by the note. The screen shows them unless -v is given."""
    has_finished: bool = False
    """Whether the host has passed all stages of its last run. A failure elsewhere can stop a host that has none."""

    def count(self, status: Status) -> int:
        return sum(result.status is status for stage in self.stages for result in stage.results)


# A class would load a lazy import that its fields name directly.
type LazySettingChange = SettingChange


@dataclass(slots=True, kw_only=True)
class Report:
    """The results of a whole run, by host name."""

    run_id: str
    cluster: str
    action: str
    hosts: dict[str, HostReport] = field(default_factory=dict)
    seconds: float = 0.0
    interrupted: bool = False
    changed_settings: Sequence[LazySettingChange] = ()
    """The settings that the operation's plan has listed."""

    def count(self, status: Status) -> int:
        return sum(host.count(status) for host in self.hosts.values())

    def results(self) -> Iterator[tuple[str, Result]]:
        """Yield all results, each as (host name, result)."""
        for name, host in self.hosts.items():
            yield from ((name, result) for stage in host.stages for result in stage.results)

    @property
    def failures(self) -> dict[str, HostFailure]:
        return {name: host.failure for name, host in self.hosts.items() if host.failure}

    @property
    def failed(self) -> bool:
        return self.interrupted or bool(self.failures)

    def add(self, other: Report) -> None:
        """Append the results of a later run. If a host failed in both runs, its first failure is kept."""
        self.interrupted |= other.interrupted
        self.seconds += other.seconds
        for name, later in other.hosts.items():
            host = self.hosts.setdefault(name, HostReport(host=name))
            host.stages += later.stages
            host.failure = host.failure or later.failure
            host.notes += [note for note in later.notes if note not in host.notes]
            host.brief_notes |= later.brief_notes
            host.has_finished = later.has_finished


def new_run_id() -> str:
    """Return a new id for a run.

    Ids sort by time. They have a random suffix, so that two machines never use the same id.
    """
    return f"{time.strftime('%Y%m%dT%H%M%S', time.gmtime())}-{secrets.token_hex(3)}"


@frozen()
class StageNumbers:
    """The positions of a run's stages within their operation."""

    by_stage: Mapping[str, int]
    """The number of each stage that will run, in the order in which they run."""
    total: int | None = None
    """The number of the operation's last stage, or None if further runs may follow."""


class ReportListener(Protocol):
    """Receives the progress of a run as it happens. The calls come from the worker threads, but only one at a time."""

    def new_hosts_found(self, hosts: frozenset[str]) -> None:
        """Called before the first change of a run that installs the cluster's software on new hosts."""

    def stages_numbered(self, numbers: StageNumbers) -> None: ...

    def stage_started(self, stage: str, hosts: list[str]) -> None: ...

    def host_started(self, host: str, stage: str) -> None: ...

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        """Called when work begins on a resource that may take long, such as a package or a service."""

    def result(self, host: str, stage: str, result: Result) -> None: ...

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None: ...


class SilentListener:
    """A listener that does nothing, for callers who need only the report."""

    def new_hosts_found(self, hosts: frozenset[str]) -> None: ...

    def stages_numbered(self, numbers: StageNumbers) -> None: ...

    def stage_started(self, stage: str, hosts: list[str]) -> None: ...

    def host_started(self, host: str, stage: str) -> None: ...

    def resource_started(self, host: str, stage: str, resource: str) -> None: ...

    def result(self, host: str, stage: str, result: Result) -> None: ...

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None: ...
