"""What becomes of an agent that has run when its flags change.

It keeps its id and its tasks in `meta/slaves/latest` of its work_dir. The bundled agent takes any change, but a new
port only without tasks. Apache's agent, and one with a `reconfiguration_policy`, keeps exiting if it has another name,
port, domain, attributes or resources; `additive` admits additions (src/slave/compatibility.cpp of Apache Mesos).
Otherwise it must become a new agent, which `safety_checks/agents.py` allows only if that loses nothing.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Literal, NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.mesos import Configured
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.types import Command, Resource
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.support.text import some
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.mesos import logins, offered
from mesosctl.templates.filters import sh

POLICY = "reconfiguration_policy"
DETECTED = ("cpus", "mem", "disk", "ports")
"""Resources that an agent detects if they are not set."""


class FlagDifference(NamedTuple):
    kind: Literal["flag", "attribute", "resource"]
    name: str
    old: str
    new: str

    def __str__(self) -> str:
        subject = self.name if self.kind == "flag" else f"{self.kind} {self.name}"
        return f"{subject}: {self.old or 'none given'} -> {self.new or 'none given'}"

    @property
    def is_grown_disk(self) -> bool:
        is_disk = self.kind == "resource" and (self.name == "disk" or bool(offered.disk_path(self.name)))
        return is_disk and _less(self.old, self.new)


@dataclass
class Changes:
    more: list[FlagDifference] = field(default_factory=list)
    """Differences that `additive` admits."""
    unknown: list[FlagDifference] = field(default_factory=list)
    """Differences that it may admit: only the agent knows one of the values."""
    other: list[FlagDifference] = field(default_factory=list)

    @property
    def all(self) -> list[FlagDifference]:
        return [*self.other, *self.unknown, *self.more]


class Fate(Enum):
    STAYS = auto()
    """It keeps its id and its tasks."""
    DRAINED = auto()
    """It keeps its id and its volumes, but running executors would not find it again."""
    RENEWED = auto()
    """It becomes a new agent."""
    SEPARATED = auto()
    """The host is a copy of another, and becomes a new agent without that one's reservations."""


class Reconfiguration(NamedTuple):
    fate: Fate
    reason: str = ""
    may_be_additive: bool = False
    """The policy `additive` may let it stay."""
    former_name: str = ""
    """Under this name it would keep its id."""


def reconfiguration(cluster: Cluster, host: Host, facts: Facts, flags: Mapping[str, str]) -> Reconfiguration:
    """Decide what becomes of a host's agent with these new flags."""
    before = facts.mesos.agent
    if not before or not before.started or before.flags.get("work_dir") != flags["work_dir"]:
        return Reconfiguration(Fate.STAYS)
    if original := copied_from(cluster, host, before):
        return Reconfiguration(
            Fate.SEPARATED, f"it has the state of the agent on {original}, as a copy of that host would"
        )

    if former_name := _refused_name(cluster, facts, flags):
        reason = f"it has a new name and a new address, so the masters would not take it for {former_name}"
        return Reconfiguration(Fate.RENEWED, reason, former_name=former_name)

    takes_any_change = cluster.can(Capability.RECONFIGURE_AGENTS) and POLICY not in flags
    if before.rejected:  # the flags in place are not its identity, so a change may be what lets it start again
        if takes_any_change or facts.mesos.tasks or holds_volumes(facts):
            return Reconfiguration(Fate.STAYS)
        return Reconfiguration(Fate.RENEWED, "it does not start with its settings")
    if takes_any_change:
        reason = _lost_by_executors(host, before.flags, flags)
        return Reconfiguration(Fate.DRAINED if reason else Fate.STAYS, reason)
    return _by_policy(before, flags)


def _refused_name(cluster: Cluster, facts: Facts, flags: Mapping[str, str]) -> str:
    """The name with which the masters know the agent, if they will refuse its id under the new one; otherwise "".

    They let an agent with its own login change its name only at the address that it had, which must not be loopback.
    """
    before = facts.mesos.agent.flags if facts.mesos.agent else {}
    known_name = facts.mesos.registered_as
    if not logins.agents_have_own(cluster) or known_name.lower() in ("", flags["hostname"].lower()):
        return ""

    # The flags are ahead of the masters if an earlier run has written them.
    is_stuck = known_name != before.get("hostname") and is_address(known_name)
    known_address = known_name if is_stuck else address_in(before)
    has_moved = bool(known_address) and (known_address != address_in(flags) or is_loopback(known_address))
    return known_name if has_moved else ""


def address_in(flags: Mapping[str, str]) -> str:
    """The address that an agent advertises; "" if it finds one itself."""
    return flags.get("advertise_ip") or flags.get("ip", "")


def _lost_by_executors(host: Host, before: Mapping[str, str], now: Mapping[str, str]) -> str:
    """The change after which running executors cannot connect to their agent; "" if there is none."""
    if before.get("port") != now["port"]:
        return f"port: {before.get('port')} -> {now['port']}"
    verifies_name = "LIBPROCESS_SSL_CA_FILE" in now and "LIBPROCESS_SSL_VERIFY_IPADD" not in now
    if verifies_name and before.get("hostname") not in (now["hostname"], *host.names_in_cluster):
        return f"the name in its certificate: {before.get('hostname')} -> {now['hostname']}"
    return ""


def _by_policy(before: Configured, flags: Mapping[str, str]) -> Reconfiguration:
    changes = compare(before.flags, flags)
    old_role, new_role = before.flags.get("default_role", "*"), flags.get("default_role", "*")
    if before.runtime == "apache" and old_role != new_role:  # the bundled runtime does not use it
        changes.other.append(FlagDifference("flag", "default_role", old_role, new_role))
    refused = changes.other if flags.get(POLICY) == "additive" else changes.all
    if not refused:
        return Reconfiguration(Fate.STAYS)
    return Reconfiguration(Fate.RENEWED, "; ".join(map(str, refused)), may_be_additive=not changes.other)


def renewal(cluster: Cluster, host: Host, facts: Facts, flags: Mapping[str, str]) -> list[Resource]:
    """Make the agent forget its id, if it must. This comes before the new flags, with which it could start any time."""
    fate = reconfiguration(cluster, host, facts, flags).fate
    if fate not in (Fate.RENEWED, Fate.SEPARATED):
        return []
    meta = sh(f"{flags['work_dir']}/meta")
    forget = f"rm -f {meta}/slaves/latest"
    if fate is Fate.SEPARATED:
        forget = f"{{ [ ! -e {meta}/resources ] || mv {meta}/resources {meta}/resources.copied.$$; }} && {forget}"
    return [
        Command(
            name="new id of the agent", check=f"[ ! -L {meta}/slaves/latest ]", apply=forget, notify=("mesos-agent",)
        )
    ]


def holds_volumes(facts: Facts) -> bool:
    return bool(facts.mesos.volumes or reserved_disks(facts))


def reserved_disks(facts: Facts) -> list[str]:
    """The data disks on which the host's agent has a volume or a reservation."""
    if (agent := facts.mesos.agent) is None:
        return []
    disks, paths = offered.disk_paths(agent.flags.get("resources", "")), facts.mesos.reserved_paths
    if agent.runtime == "bundled":
        return [disk for disk in disks if disk in paths]
    return [disk for disk in disks if any(disk in path for path in paths)]  # protobuf puts bytes around a path


def copied_from(cluster: Cluster, host: Host, agent: Configured) -> str:
    """The other agent of the inventory that this one is configured as; "" if it is itself."""
    hostname = agent.flags.get("hostname")
    if hostname == agent_hostname(cluster, host):
        return ""
    others = cluster.with_role(Role.AGENT)
    return next((other.name for other in others if agent_hostname(cluster, other) == hostname), "")


def compare(before: Mapping[str, str], now: Mapping[str, str]) -> Changes:
    """Compare two sets of an agent's flags."""
    changes = Changes()
    for name in ("hostname", "port", "domain"):
        old, new = (" ".join(flags.get(name, "").split()) for flags in (before, now))
        if old != new:
            group = changes.more if name == "domain" and not old else changes.other
            group.append(FlagDifference("flag", name, old, new))
    _compare_items("attribute", before.get("attributes", ""), now.get("attributes", ""), changes)
    _compare_items("resource", before.get("resources", ""), now.get("resources", ""), changes)
    return changes


def _compare_items(kind: Literal["attribute", "resource"], before: str, now: str, changes: Changes) -> None:
    """Add the differences between two values of `--attributes` or `--resources`."""
    old_items, new_items = offered.amounts(before), offered.amounts(now)
    is_resource = kind == "resource"
    for name in dict.fromkeys((*old_items, *new_items)):
        old, new = old_items.get(name, ""), new_items.get(name, "")
        if old == new or (_number(old) is not None and _number(old) == _number(new)):
            continue
        if is_resource and name in DETECTED and not (old and new):
            group = changes.unknown
        elif not old or _within(old, new) or (is_resource and _less(old, new)):
            group = changes.more
        else:
            group = changes.other
        group.append(FlagDifference(kind, name, old, new))


def excess(held: Sequence[str], amount: str) -> str:
    """What these values of a resource need if `amount` does not cover them: their sum, or the parts outside it."""
    numbers = [number for number in map(_number, held) if number is not None]
    if numbers:
        total = round(sum(numbers), 3)
        return f"{total:.12g}" if total > (_number(amount) or 0) else ""
    ranges = _ranges(amount)
    ports = {port for value in held for begin, end in _ranges(value) for port in range(begin, end + 1)}
    outside = [str(port) for port in sorted(ports) if not any(low <= port <= high for low, high in ranges)]
    outside += sorted({item for value in held for item in _set(value)} - _set(amount))
    return some(outside, "in all") if outside else ""


def _less(old: str, new: str) -> bool:
    """Whether a number has grown, or a set has gained members."""
    first, second = _number(old), _number(new)
    if first is not None and second is not None:
        return first <= second
    return bool(_set(old)) and _set(old) <= _set(new)


def _within(old: str, new: str) -> bool:
    """Whether ranges lie within others."""
    outer = _ranges(new)
    inner = _ranges(old)
    return bool(inner) and all(any(low <= begin and end <= high for low, high in outer) for begin, end in inner)


def _number(text: str) -> float | None:
    return float(text) if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text) else None


def _ranges(text: str) -> list[tuple[int, int]]:
    if not re.fullmatch(r"\[[0-9]+-[0-9]+(,[0-9]+-[0-9]+)*\]", text):
        return []
    return [(int(low), int(high)) for low, _, high in (pair.partition("-") for pair in text[1:-1].split(","))]


def _set(text: str) -> set[str]:
    return set(text[1:-1].split(",")) if re.fullmatch(r"\{.+\}", text) else set()
