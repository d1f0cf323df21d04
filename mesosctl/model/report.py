"""Results of a run: plain data from which the screen, the JSON output and the audit log are made."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol

from mesosctl.support.frozen import frozen


class Status(StrEnum):
    OK = "ok"
    """It was so already."""
    CHANGED = "changed"
    PENDING = "pending"
    """A dry run found that it would change."""
    FAILED = "failed"
    SKIPPED = "skipped"
    """Skipped: an earlier resource of the host failed, or it does not apply."""


class Action(StrEnum):
    """What is done to a resource, where decisions depend on it. Messages are only for people."""

    START = "start"
    RESTART = "restart"
    ENABLE = "enable"
    PERMISSIONS = "permissions"
    """Only the mode or the owner of a file changes."""
    REMOVE = "remove"


class Verb(StrEnum):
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
    """One part of a change, from which plans and logs are worded."""

    verb: Verb
    target: str = ""
    """Empty if it is that of the next effect, as in `start and enable zookeeper`."""
    adds: str = ""
    """`file`, `folder`, `user`, `block` or `package`, if the host gains one and nothing is replaced."""


@frozen(kw_only=True)
class Result:
    """The result of a resource on a host."""

    resource: str
    status: Status
    message: str = ""
    """Why it failed, what will be done, or what the operator has to do."""
    diff: str = ""
    """Unified diff with masked secrets, if requested."""
    cause: str = ""
    """Id of the cause of a failure, if the program on the host knows it."""
    actions: frozenset[Action] = frozenset()
    subject: str = ""
    """The name of a service, or the target of a link."""
    effects: tuple[HostEffect, ...] = ()
    """Empty for a command, whose effects only its name describes."""


@frozen(kw_only=True)
class HostFailure:
    """The failure for which a host left the run: its cause by name, a message and the fix."""

    cause: str
    """Stable id: unreachable, refused, timeout, host-key-unknown, host-key-changed, authentication, sudo-password,
    sudo-refused, no-space, package-lock, package-removal, file-rejected, locked, interrupted, resource,
    connection-lost …"""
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
    host: str
    stages: list[StageResult] = field(default_factory=list)
    failure: HostFailure | None = None
    notes: list[str] = field(default_factory=list)
    """Things that the operator has to do on this host, e.g. reboot."""

    def count(self, status: Status) -> int:
        return sum(result.status is status for stage in self.stages for result in stage.results)


@dataclass(slots=True, kw_only=True)
class Report:
    """A whole run."""

    run_id: str
    cluster: str
    action: str
    hosts: dict[str, HostReport] = field(default_factory=dict)
    seconds: float = 0.0
    interrupted: bool = False

    def count(self, status: Status) -> int:
        return sum(host.count(status) for host in self.hosts.values())

    def results(self) -> Iterator[tuple[str, Result]]:
        """All results, each with the name of its host."""
        for name, host in self.hosts.items():
            yield from ((name, result) for stage in host.stages for result in stage.results)

    @property
    def failures(self) -> dict[str, HostFailure]:
        return {name: host.failure for name, host in self.hosts.items() if host.failure}

    @property
    def failed(self) -> bool:
        return self.interrupted or bool(self.failures)

    def add(self, other: Report) -> None:
        """Append the results of a later run. A host's first failure stands."""
        self.interrupted |= other.interrupted
        self.seconds += other.seconds
        for name, later in other.hosts.items():
            host = self.hosts.setdefault(name, HostReport(host=name))
            host.stages += later.stages
            host.failure = host.failure or later.failure
            host.notes += [note for note in later.notes if note not in host.notes]


def new_run_id() -> str:
    """A name for a run that sorts by time and differs among control machines."""
    return f"{time.strftime('%Y%m%dT%H%M%S', time.gmtime())}-{secrets.token_hex(3)}"


class ReportListener(Protocol):
    """Receives everything as it happens, from the worker threads, one call at a time."""

    def stage_started(self, stage: str, hosts: list[str]) -> None: ...

    def host_started(self, host: str, stage: str) -> None: ...

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        """A step that may take long (a package, a service) has begun."""

    def result(self, host: str, stage: str, result: Result) -> None: ...

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None: ...


class Silent:
    """A listener that does nothing, for callers who need only the report."""

    def stage_started(self, stage: str, hosts: list[str]) -> None: ...

    def host_started(self, host: str, stage: str) -> None: ...

    def resource_started(self, host: str, stage: str, resource: str) -> None: ...

    def result(self, host: str, stage: str, result: Result) -> None: ...

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None: ...
