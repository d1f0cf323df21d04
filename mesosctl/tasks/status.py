"""The data classes in which components report their status: on each host, and in the whole cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, field
from enum import StrEnum
from typing import Any, ClassVar, Protocol

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import HostFailure
from mesosctl.problems import Problem
from mesosctl.shared.disk_space import DiskSpace
from mesosctl.support.expiry import Expiry
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural


class RoleState(StrEnum):
    """The part that a service plays in the cluster. The values are the words in the column MODE of `status`."""

    NONE = "none"
    """It does not do its work, or reports something that is not known to mean that it does."""
    LEADER = "leader"
    STANDALONE = "standalone"
    FOLLOWER = "follower"
    OBSERVER = "observer"
    READ_ONLY = "read-only"
    """A ZooKeeper server that is cut off from its quorum, and still answers reads."""
    REGISTERED = "registered"
    SERVING = "serving"
    RESOLVING = "resolving"
    READY = "ready"

    @classmethod
    def _missing_(cls, value: object) -> RoleState:
        return cls.NONE

    @property
    def works(self) -> bool:
        return self not in (RoleState.NONE, RoleState.READ_ONLY)

    @property
    def leads(self) -> bool:
        return self in (RoleState.LEADER, RoleState.STANDALONE)


class Standing(Protocol):
    """What a service reports about itself."""

    @property
    def state(self) -> RoleState: ...


class Health(Protocol):
    """The health of a component in the whole cluster; a dataclass, whose fields are its JSON document."""

    __dataclass_fields__: ClassVar[dict[str, Any]]

    @property
    def healthy(self) -> bool: ...

    def describe(self, unasked: frozenset[str]) -> Description:
        """The line for the summary of `status`. `unasked` are hosts that did not respond."""


@frozen()
class Description:
    """A line of the summary that `status` prints."""

    verdict: str
    details: Sequence[str] = ()
    level: str = "good"
    """`good`, `warning` or `bad`."""
    missing: tuple[str, ...] = ()
    """Members that take no part, or did not respond."""
    trouble: str = ""
    """The most important fact for users."""

    @classmethod
    def of(cls, healthy: bool, *details: str, missing: tuple[str, ...], trouble: str = "") -> Description:
        """The description of a service that works, with or without all members."""
        verdict, level = ("healthy", "good") if healthy else ("degraded", "warning")
        return cls(verdict, details, level, missing, trouble)


@frozen(kw_only=True)
class ServiceState:
    """A service on a host."""

    name: str
    state: str
    """`active`, `inactive`, `failed`, `activating`, …; `missing` if it is not installed."""
    enabled: bool = False
    """Whether the service starts at boot."""
    seconds: float | None = None
    """Seconds since the service became active; None if it is not active, or unknown."""
    pid: int = 0
    restarts: int = 0
    """Number of restarts by systemd."""


@frozen(kw_only=True)
class HostStatus:
    """A host: its services, or why it could not be asked."""

    host: str
    services: tuple[ServiceState, ...] = ()
    standings: Mapping[Role, Standing] = field(default_factory=dict)
    """The states that its services report."""
    release: str = ""
    """The release of Mesos that is installed, `VERSION-BUILD`; "" if mesosctl has installed none."""
    version: str = ""
    """The version of that release: that of mesosctl for the bundled runtime."""
    former_version: str = ""
    """The version that `rollback` would restore, "" if there is no upgrade to undo."""
    upgrading: bool = False
    """Whether an upgrade or a rollback has begun here, and is not marked as complete."""
    awaiting_restart: tuple[str, ...] = ()
    """The services whose programs or configuration have changed since mesosctl last started them."""
    failure: HostFailure | None = None
    problems: tuple[Problem, ...] = ()
    """Problems that stop its services now or soon: full disks, stopped processes, and the reasons why services keep
    exiting."""
    certificates: tuple[Expiry, ...] = ()
    disks: Mapping[str, DiskSpace] = field(default_factory=dict)
    """The file systems that the cluster writes to, by their mount points."""


@frozen(kw_only=True)
class Probe:
    """Queries a component's status, and judges the answers."""

    title: str = ""
    """The beginning of its line in the summary."""
    key: str
    """The key of a host's `Standing` in the JSON document of `status`."""
    summary_key: str = ""
    """The key of the `Health` there; "" if the component has none."""
    ask: Callable[[Cluster, Host], str]
    """Shell commands for the host. They may use `tell` and `metrics` of inspection/status.sh."""
    read: Callable[[PrintedValues], Standing]
    judge: Callable[[Cluster, Sequence[HostStatus]], Health | None] = lambda cluster, hosts: None
    """Returns None if some hosts of the component did not respond."""
    is_symptom: Callable[[Any, Mapping[str, Health | None]], bool] = lambda health, healths: False
    """Whether a bad `Health` only follows from that of another component, so that `doctor` does not name it."""
    is_at_fault: Callable[[Any], bool] = lambda standing: True
    """Whether a host with this `Standing` contributes to a bad `Health`. All members of a quorum do."""
    fix: Callable[[Any], str] = lambda health: ""
    """What `doctor` advises for a bad `Health`; "" to read the log and restart the service."""
    problems: Callable[[Any], Iterable[Problem]] = lambda standing: ()
    """What a `Standing` shows to be wrong with a running service. The caller fills in the host."""
    document: Callable[[Any], Any] = asdict
    """A `Standing` as JSON."""
    summary_document: Callable[[Any], Any] = asdict
    """A `Health` as JSON."""


def asked(cluster: Cluster, role: Role, hosts: Sequence[HostStatus]) -> dict[str, HostStatus]:
    """The statuses of all hosts with a role, by name; empty if some did not respond, or if there are none."""
    statuses = {status.host: status for status in hosts}
    names = [host.name for host in cluster.with_role(role)]
    return {name: statuses[name] for name in names} if all(name in statuses for name in names) else {}


@frozen()
class Members:
    """The hosts of a service that elects a leader."""

    leaders: tuple[str, ...]
    """One, if all is well."""
    followers: tuple[str, ...]
    missing: tuple[str, ...]
    """Hosts that know no leader, or did not respond."""


def members(role: Role, hosts: Mapping[str, HostStatus]) -> Members:
    """Sort members into leaders and followers, by their own reports."""
    known = {name: host.standings.get(role) for name, host in hosts.items()}
    states = {name: standing.state if standing else RoleState.NONE for name, standing in known.items()}
    return Members(
        leaders=tuple(name for name, state in states.items() if state.leads),
        followers=tuple(name for name, state in states.items() if state.works and not state.leads),
        missing=tuple(name for name, state in states.items() if not state.works),
    )


def leaderless(missing: tuple[str, ...], unasked: frozenset[str]) -> Description:
    """Describe a service without a known leader. A host that did not respond may be the leader."""
    if unasked.isdisjoint(missing):
        return Description("no leader", level="bad")
    return Description("unknown", level="warning", missing=missing)


def following(followers: int, others: int, word: str) -> str:
    """How many of a leader's peers work: `2 followers`, `1 of 2 followers`, or `no redundancy` if it has none."""
    if not others:
        return "no redundancy"
    return plural(others, word) if followers == others else f"{followers} of {plural(others, word)}"


def majority(members: int) -> int:
    """The number of members of a voting service that must agree."""
    return members // 2 + 1
