"""The types through which each component, such as ZooKeeper, takes part in `mesosctl status` and `mesosctl doctor`.

A component provides a `Probe`, which has the functions for these steps:

1. `Probe.ask` returns shell commands, which mesosctl runs on each host that has the component.
2. `Probe.read` parses their output into a `Standing`: what the service on that host reports about itself, such as
   whether it is the leader.
3. `Probe.judge` combines the standings of all hosts into the component's `Health` in the whole cluster.
4. `Health.describe` returns a `Description`, which is one line of the summary.
"""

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
    """The service does not do its work, or reports a state that mesosctl does not know."""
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
    """What the service on one host reports about itself. Each component has its own class for this."""

    @property
    def state(self) -> RoleState: ...


class Health(Protocol):
    """The health of a component in the whole cluster. It must be a dataclass, whose fields make up its JSON form."""

    __dataclass_fields__: ClassVar[dict[str, Any]]

    @property
    def healthy(self) -> bool: ...

    def describe(self, unasked: frozenset[str]) -> Description:
        """Return the line for the summary of `status`. `unasked` has the hosts that could not be queried."""


@frozen()
class Description:
    """A line of the summary that `status` prints."""

    verdict: str
    """The state in a word or two, such as `healthy` or `no leader`."""
    details: Sequence[str] = ()
    level: str = "good"
    """`good`, `warning` or `bad`."""
    missing: tuple[str, ...] = ()
    """The hosts that should take part in the service but do not, or that did not respond."""
    trouble: str = ""
    """The single most important thing that is wrong, as text for users."""

    @classmethod
    def from_health(cls, healthy: bool, *details: str, missing: tuple[str, ...], trouble: str = "") -> Description:
        """Describe a service that works: as "healthy" if `healthy` is true, and otherwise as "degraded"."""
        verdict, level = ("healthy", "good") if healthy else ("degraded", "warning")
        return cls(verdict, details, level, missing, trouble)


@frozen(kw_only=True)
class ServiceState:
    """The state of a service on one host, according to its init system."""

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
    """The status of one host: its services, or the reason why it could not be queried."""

    host: str
    services: tuple[ServiceState, ...] = ()
    standings: Mapping[Role, Standing] = field(default_factory=dict)
    """What each of the host's services reports about itself."""
    release: str = ""
    """The release of Mesos that is installed, `VERSION-BUILD`; "" if mesosctl has installed none."""
    version: str = ""
    """The version of that release. If the host runs mesosctl's own Mesos, this is the version of mesosctl."""
    former_release: str = ""
    """The `release` that is kept for a rollback."""
    former_version: str = ""
    """The version that `rollback` would restore, "" if there is no upgrade to undo."""
    upgrading: bool = False
    """Whether an upgrade or a rollback has begun on this host, and is not marked as complete."""
    awaiting_restart: tuple[str, ...] = ()
    """The services whose programs or configuration have changed since mesosctl last started them."""
    failure: HostFailure | None = None
    problems: tuple[Problem, ...] = ()
    """Problems that stop the host's services now or soon, such as full disks, stopped processes and crash loops."""
    certificates: tuple[Expiry, ...] = ()
    disks: Mapping[str, DiskSpace] = field(default_factory=dict)
    """The file systems that the cluster writes to, by their mount points."""


@frozen(kw_only=True)
class Probe:
    """The functions that query a component's status on each host, and judge the answers."""

    title: str = ""
    """The beginning of the component's line in the summary."""
    key: str
    """The key of a host's `Standing` in the JSON document of `status`."""
    summary_key: str = ""
    """The key of the component's `Health` in the JSON document, or "" if the document does not include it."""
    ask: Callable[[Cluster, Host], str]
    """Returns the shell commands to run on a host.

    The commands become part of the script inspection/status/status.sh, and may call two of its shell functions. `tell`
    prints a value under a key, and `metrics` prints selected metrics of a JSON object.
    """
    ask_briefly: Callable[[Cluster, Host], str] | None = None
    """Returns only the part of `ask` that shows whether the service works and is connected, if that is cheaper."""
    read: Callable[[PrintedValues], Standing]
    """Parses the output of the commands from `ask`."""
    judge: Callable[[Cluster, Sequence[HostStatus]], Health | None] = lambda cluster, hosts: None
    """Returns the component's health in the cluster.

    It returns None if the given statuses do not cover all hosts of the component.
    """
    is_symptom: Callable[[Any, Mapping[str, Health | None]], bool] = lambda health, healths: False
    """Returns whether a bad `Health` is only a consequence of another component's bad health.

    `doctor` does not report such a consequence. The arguments are this component's health, and the health of all
    components.
    """
    is_at_fault: Callable[[Any], bool] = lambda standing: True
    """Returns whether a host with this `Standing` is to blame for a bad `Health`.

    By default every host is blamed. That is right for a service with a quorum, which depends on all its hosts.
    """
    fix: Callable[[Any], str] = lambda health: ""
    """Returns the advice of `doctor` for a bad `Health`.

    If the result is "", `doctor` advises reading the log and restarting the service.
    """
    problems: Callable[[Any], Iterable[Problem]] = lambda standing: ()
    """Returns the problems that a `Standing` reveals in a running service. The caller adds the host to each problem."""
    document: Callable[[Any], Any] = asdict
    """Converts a `Standing` to JSON."""
    summary_document: Callable[[Any], Any] = asdict
    """Converts a `Health` to JSON."""


def select_role_statuses(cluster: Cluster, role: Role, hosts: Sequence[HostStatus]) -> dict[str, HostStatus]:
    """Return the statuses of all hosts with a role, by name.

    Return an empty dict if `hosts` lacks the status of any such host.
    """
    statuses = {status.host: status for status in hosts}
    names = [host.name for host in cluster.with_role(role)]
    return {name: statuses[name] for name in names} if all(name in statuses for name in names) else {}


@frozen()
class Members:
    """The hosts of a service that elects a leader."""

    leaders: tuple[str, ...]
    """The hosts that claim to lead. There is exactly one if all is well."""
    followers: tuple[str, ...]
    missing: tuple[str, ...]
    """Hosts that know no leader, or did not respond."""


def classify_members(role: Role, hosts: Mapping[str, HostStatus]) -> Members:
    """Classify the hosts of a service as leaders, followers or missing, according to what each host reports."""
    standings = {name: host.standings.get(role) for name, host in hosts.items()}
    states = {name: standing.state if standing else RoleState.NONE for name, standing in standings.items()}
    return Members(
        leaders=tuple(name for name, state in states.items() if state.leads),
        followers=tuple(name for name, state in states.items() if state.works and not state.leads),
        missing=tuple(name for name, state in states.items() if not state.works),
    )


def describe_leaderless(missing: tuple[str, ...], unasked: frozenset[str]) -> Description:
    """Describe a service without a known leader.

    `unasked` has the hosts that could not be queried. If a `missing` host is among them, that host may be the leader,
    so the state is "unknown".
    """
    if unasked.isdisjoint(missing):
        return Description("no leader", level="bad")
    return Description("unknown", level="warning", missing=missing)


def describe_followers(working_peers: int, all_peers: int, noun: str) -> str:
    """Return how many of a leader's peers work, such as `2 followers` or `1 of 2 followers`.

    `noun` is the word for a peer, such as "follower". If the leader has no peers, return `no redundancy`.
    """
    if not all_peers:
        return "no redundancy"
    return plural(all_peers, noun) if working_peers == all_peers else f"{working_peers} of {plural(all_peers, noun)}"


def majority(members: int) -> int:
    """Return how many members of a quorum-based service must agree."""
    return members // 2 + 1
