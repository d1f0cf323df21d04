"""Decides whether a Mesos agent can keep its id and its tasks when its flags change.

An agent stores its id and its tasks under `meta/slaves/latest` in its work_dir. There are two implementations of the
agent. mesosctl's own ("bundled") agent accepts any change of flags, but can get a new port only while it has no tasks.

Apache's agent is stricter, and so is a bundled agent that has the flag `reconfiguration_policy`. A strict agent exits
at every start if its name, port, domain, attributes or resources have changed. With `reconfiguration_policy=additive`,
it at least accepts additions, such as more memory (see src/slave/compatibility.cpp in Apache Mesos).

An agent that cannot accept its new flags must be "renewed": it forgets its id, and registers as a new agent.
`safety_checks/agents.py` refuses a renewal that would lose tasks or data.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Literal, NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.mesos import ServiceConfiguration
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.types import Command, Resource
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.support.text import list_some
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.mesos import logins, offered
from mesosctl.templates.filters import sh

POLICY_FLAG = "reconfiguration_policy"
DETECTED_RESOURCES = ("cpus", "mem", "disk", "ports")
"""The resources whose amounts an agent detects itself if its flags do not set them."""


class FlagDifference(NamedTuple):
    """A flag, attribute or resource whose value changes. A value that is not set is ""."""

    kind: Literal["flag", "attribute", "resource"]
    name: str
    old: str
    new: str

    def __str__(self) -> str:
        subject = self.name if self.kind == "flag" else f"{self.kind} {self.name}"
        return f"{subject}: {self.old or 'none given'} -> {self.new or 'none given'}"

    @property
    def is_grown_disk(self) -> bool:
        """Whether this is a disk whose size has increased."""
        is_disk = self.kind == "resource" and (self.name == "disk" or bool(offered.parse_disk_path(self.name)))
        return is_disk and _is_at_most(self.old, self.new)


@dataclass
class Changes:
    """The differences between two sets of an agent's flags, grouped by whether the policy `additive` allows them."""

    increases: list[FlagDifference] = field(default_factory=list)
    """Additions and increases, which `additive` allows."""
    unknown: list[FlagDifference] = field(default_factory=list)
    """Differences that `additive` may or may not allow.

    These are resources that are missing from the old flags or from the new flags. The agent detects the amount of a
    missing resource itself, so only the agent can tell whether the amount has grown.
    """
    other: list[FlagDifference] = field(default_factory=list)
    """Differences that no policy allows."""

    @property
    def all(self) -> list[FlagDifference]:
        return [*self.other, *self.unknown, *self.increases]


class Fate(Enum):
    """What happens to an agent when it gets new flags."""

    STAYS = auto()
    """It keeps its id and its tasks."""
    DRAINED = auto()
    """It keeps its id and its volumes, but its tasks must be moved away first.

    The executors of those tasks could not reconnect to the agent after the change.
    """
    RENEWED = auto()
    """It becomes a new agent."""
    SEPARATED = auto()
    """It becomes a new agent, because its host is a clone of another host. It also drops the copied reservations."""


class Reconfiguration(NamedTuple):
    """The fate of an agent with new flags, and the reason for it in words for the operator."""

    fate: Fate
    reason: str = ""
    may_be_additive: bool = False
    """Whether the agent might keep its id if it had the policy `additive`."""
    former_name: str = ""
    """The agent's old name, if the agent is renewed because of a new name. With the old name, it would keep its id."""


def plan_reconfiguration(cluster: Cluster, host: Host, facts: Facts, flags: Mapping[str, str]) -> Reconfiguration:
    """Decide what happens to a host's agent if it gets these flags."""
    current = facts.mesos.agent

    # An agent that has never run in this work_dir has no id to lose.
    if not current or not current.started or current.flags.get("work_dir") != flags["work_dir"]:
        return Reconfiguration(Fate.STAYS)

    if clone_source := find_clone_source(cluster, host, current):
        return Reconfiguration(
            Fate.SEPARATED, f"it has the state of the agent on {clone_source}, as a copy of that host would"
        )

    if former_name := _find_refused_rename(cluster, facts, flags):
        reason = f"it has a new name and a new address, so the masters would not take it for {former_name}"
        return Reconfiguration(Fate.RENEWED, reason, former_name=former_name)

    accepts_any_change = cluster.can(Capability.RECONFIGURE_AGENTS) and POLICY_FLAG not in flags
    # `rejected` means that the agent already refuses to start, because its current flags differ from the flags that it
    # registered with. A comparison of the current and the new flags is then useless. The new flags might let the agent
    # start again, so an agent with tasks or volumes to lose is not renewed.
    if current.rejected:
        if accepts_any_change or facts.mesos.tasks or holds_volumes(facts):
            return Reconfiguration(Fate.STAYS)
        return Reconfiguration(Fate.RENEWED, "it does not start with its settings")

    if accepts_any_change:
        reason = _find_change_that_breaks_executors(host, current.flags, flags)
        return Reconfiguration(Fate.DRAINED if reason else Fate.STAYS, reason)
    return _decide_by_policy(current, flags)


def _find_refused_rename(cluster: Cluster, facts: Facts, flags: Mapping[str, str]) -> str:
    """Return the agent's old name if the masters would refuse the agent under the name in `flags`, or else "".

    The masters restrict renames only if each agent has its own credential. In such a cluster, an agent may change its
    name only if it keeps its address. A loopback address does not count as kept.
    """
    current_flags = facts.mesos.agent.flags if facts.mesos.agent else {}
    known_name = facts.mesos.registered_as
    if not logins.agents_have_own_credentials(cluster):
        return ""
    if known_name.lower() in ("", flags["hostname"].lower()):
        return ""  # it has never registered, or keeps its name

    # Find the address under which the masters know the agent. Normally that address is in the current flags. But an
    # earlier run of mesosctl may have written flags that the masters never accepted. The sign of this is a `hostname`
    # flag that differs from the registered name. In that case, use the registered name as the address, provided that
    # the name is an IP address.
    is_change_pending = known_name != current_flags.get("hostname") and is_address(known_name)
    known_address = known_name if is_change_pending else get_advertised_address(current_flags)
    has_moved = bool(known_address) and (known_address != get_advertised_address(flags) or is_loopback(known_address))
    return known_name if has_moved else ""


def get_advertised_address(flags: Mapping[str, str]) -> str:
    """Return the address that an agent with these flags advertises, or "" if it determines one itself."""
    return flags.get("advertise_ip") or flags.get("ip", "")


def _get_advertised_port(flags: Mapping[str, str]) -> str:
    """Return the port under which the masters and the executors know an agent with these flags."""
    return flags.get("advertise_port") or flags.get("port", "")


def _find_change_that_breaks_executors(host: Host, old_flags: Mapping[str, str], new_flags: Mapping[str, str]) -> str:
    """Describe the change of flags after which running executors could not reconnect to their agent, or return ""."""
    old_port, new_port = _get_advertised_port(old_flags), _get_advertised_port(new_flags)
    if old_port != new_port:
        return f"port: {old_port} -> {new_port}"

    # With these TLS settings, executors check the agent's old host name against its new certificate.
    verifies_name = "LIBPROCESS_SSL_CA_FILE" in new_flags and "LIBPROCESS_SSL_VERIFY_IPADD" not in new_flags
    if verifies_name and old_flags.get("hostname") not in (new_flags["hostname"], *host.names_in_cluster):
        return f"the name in its certificate: {old_flags.get('hostname')} -> {new_flags['hostname']}"
    return ""


def _decide_by_policy(current: ServiceConfiguration, flags: Mapping[str, str]) -> Reconfiguration:
    """Decide the fate of a strict agent, according to the `reconfiguration_policy` in its new flags."""
    changes = compare_flags(current.flags, flags)
    old_role = current.flags.get("default_role", "*")
    new_role = flags.get("default_role", "*")
    # A new default role changes the resources of Apache's agent. The bundled agent does not support that flag.
    if current.runtime == "apache" and old_role != new_role:
        changes.other.append(FlagDifference("flag", "default_role", old_role, new_role))

    refused = changes.other if flags.get(POLICY_FLAG) == "additive" else changes.all
    if not refused:
        return Reconfiguration(Fate.STAYS)
    return Reconfiguration(Fate.RENEWED, "; ".join(map(str, refused)), may_be_additive=not changes.other)


def build_renewal_resources(cluster: Cluster, host: Host, facts: Facts, flags: Mapping[str, str]) -> list[Resource]:
    """Return the command that makes the agent forget its id, or nothing if the agent can keep the id.

    The command must run before the new flags are written, because the agent could restart with them at any time.
    """
    fate = plan_reconfiguration(cluster, host, facts, flags).fate
    if fate not in (Fate.RENEWED, Fate.SEPARATED):
        return []

    meta = sh(f"{flags['work_dir']}/meta")
    forget_id = f"rm -f {meta}/slaves/latest"
    if fate is Fate.SEPARATED:
        # First rename the file with the copied reservations, so that the agent no longer finds it.
        forget_id = f"{{ [ ! -e {meta}/resources ] || mv {meta}/resources {meta}/resources.copied.$$; }} && {forget_id}"
    return [
        Command(
            name="new id of the agent", check=f"[ ! -L {meta}/slaves/latest ]", apply=forget_id, notify=("mesos-agent",)
        )
    ]


def holds_volumes(facts: Facts) -> bool:
    """Return whether the host's agent has persistent volumes, or reservations on its data disks."""
    return bool(facts.mesos.volume_paths or list_reserved_disks(facts))


def list_reserved_disks(facts: Facts) -> list[str]:
    """Return the paths of the agent's data disks that hold a volume or a reservation."""
    if (agent := facts.mesos.agent) is None:
        return []

    disks = offered.list_disk_paths(agent.flags.get("resources", ""))
    paths = facts.mesos.reserved_paths  # extracted from the agent's checkpoint of reservations and volumes
    if agent.runtime == "bundled":
        return [disk for disk in disks if disk in paths]
    # Apache's agent stores its checkpoint as protobuf, so the extracted paths have extra bytes around them.
    return [disk for disk in disks if any(disk in path for path in paths)]


def find_clone_source(cluster: Cluster, host: Host, agent: ServiceConfiguration) -> str:
    """Return the name of the host that `host` seems to be a clone of, or "".

    A host counts as a clone if its agent's current `hostname` flag is the name of another agent in the inventory.
    """
    hostname = agent.flags.get("hostname")
    if hostname == agent_hostname(cluster, host):
        return ""
    agent_hosts = cluster.with_role(Role.AGENT)
    return next((other.name for other in agent_hosts if agent_hostname(cluster, other) == hostname), "")


def compare_flags(old_flags: Mapping[str, str], new_flags: Mapping[str, str]) -> Changes:
    """Return the differences between an agent's old and new flags, considering only what a strict agent checks."""
    changes = Changes()
    old_flags, new_flags = ({**flags, "port": _get_advertised_port(flags)} for flags in (old_flags, new_flags))
    for name in ("hostname", "port", "domain"):
        old, new = (" ".join(flags.get(name, "").split()) for flags in (old_flags, new_flags))
        if old != new:
            is_first_domain = name == "domain" and not old
            group = changes.increases if is_first_domain else changes.other
            group.append(FlagDifference("flag", name, old, new))

    _compare_items("attribute", old_flags.get("attributes", ""), new_flags.get("attributes", ""), changes)
    _compare_items("resource", old_flags.get("resources", ""), new_flags.get("resources", ""), changes)
    return changes


def _compare_items(kind: Literal["attribute", "resource"], old_text: str, new_text: str, changes: Changes) -> None:
    """Add to `changes` the differences between the old and the new value of `--attributes` or `--resources`."""
    old_items, new_items = offered.parse_amounts(old_text), offered.parse_amounts(new_text)
    is_resource = kind == "resource"
    for name in dict.fromkeys((*old_items, *new_items)):
        old, new = old_items.get(name, ""), new_items.get(name, "")
        is_same_number = _parse_number(old) is not None and _parse_number(old) == _parse_number(new)
        if old == new or is_same_number:
            continue

        is_left_to_detection = is_resource and name in DETECTED_RESOURCES and not (old and new)
        has_only_grown = _ranges_lie_within(old, new) or (is_resource and _is_at_most(old, new))
        if is_left_to_detection:
            group = changes.unknown
        elif not old or has_only_grown:
            group = changes.increases
        else:
            group = changes.other
        group.append(FlagDifference(kind, name, old, new))


def describe_excess(held: Sequence[str], amount: str) -> str:
    """Describe how much of a resource is in use if the new `amount` is too small for that, or else return "".

    `held` has one amount for each task and each reservation. For a scalar resource, the result is the sum of those
    amounts: ["2", "3"] with the `amount` "4" gives "5". For ranges and sets, the result lists the held ports or items
    that are not in `amount`.
    """
    numbers = [number for number in map(_parse_number, held) if number is not None]
    if numbers:
        total = round(sum(numbers), 3)
        return f"{total:.12g}" if total > (_parse_number(amount) or 0) else ""

    ranges = _parse_ranges(amount)
    ports = {port for value in held for begin, end in _parse_ranges(value) for port in range(begin, end + 1)}
    outside = [str(port) for port in sorted(ports) if not any(low <= port <= high for low, high in ranges)]
    outside += sorted({item for value in held for item in _parse_set(value)} - _parse_set(amount))
    return list_some(outside, "in all") if outside else ""


def _is_at_most(old: str, new: str) -> bool:
    """Return whether `old` is a number no larger than `new`, or a subset of the set `new`."""
    old_number, new_number = _parse_number(old), _parse_number(new)
    if old_number is not None and new_number is not None:
        return old_number <= new_number
    return bool(_parse_set(old)) and _parse_set(old) <= _parse_set(new)


def _ranges_lie_within(old: str, new: str) -> bool:
    """Return whether `old` consists of ranges, and each lies within one of the ranges in `new`."""
    outer = _parse_ranges(new)
    inner = _parse_ranges(old)
    return bool(inner) and all(any(low <= begin and end <= high for low, high in outer) for begin, end in inner)


def _parse_number(text: str) -> float | None:
    return float(text) if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text) else None


def _parse_ranges(text: str) -> list[tuple[int, int]]:
    """Parse a value such as `[1-5,8-9]`. Return [] for any other kind of value."""
    if not re.fullmatch(r"\[[0-9]+-[0-9]+(,[0-9]+-[0-9]+)*\]", text):
        return []
    return [(int(low), int(high)) for low, _, high in (pair.partition("-") for pair in text[1:-1].split(","))]


def _parse_set(text: str) -> set[str]:
    """Parse a value such as `{a,b}`. Return an empty set for any other kind of value."""
    return set(text[1:-1].split(",")) if re.fullmatch(r"\{.+\}", text) else set()
