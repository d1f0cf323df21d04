"""The settings that an agent compares with its earlier ones when it starts. Changing them can cost tasks.

An agent that has run keeps its id and its tasks in `meta/slaves/latest` of its work_dir. With another name, port,
domain, or other attributes or resources, it keeps exiting under `reconfiguration_policy=equal`, the default; `additive`
admits additions (src/slave/compatibility.cpp of Apache Mesos). Otherwise it must become a new agent.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from mesosctl.facts import Facts
from mesosctl.facts.mesos import Configured
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.mesos import offered
from mesosctl.tasks.mesos.configuration import agent_flags

DETECTED = ("cpus", "mem", "disk", "ports")
"""Resources that an agent detects if they are not set."""


@dataclass
class Changes:
    """Differences, each as `attribute rack: r1 -> r2`."""

    more: list[str] = field(default_factory=list)
    """Differences that `additive` admits."""
    unknown: list[str] = field(default_factory=list)
    """Differences that it may admit: only the agent knows one of the values."""
    other: list[str] = field(default_factory=list)


def changed(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[tuple[tuple[str, ...], str, str]]:
    """The agents that would refuse to start with the declared settings: their names, the differences, and what to
    do."""
    groups: dict[tuple[str, str], list[str]] = {}
    for host in cluster.with_role(Role.AGENT):
        if host.name in facts and (objection := _objection(cluster, host, facts[host.name])):
            groups.setdefault(objection, []).append(host.name)
    for (what, fix), names in groups.items():
        yield tuple(names), what, fix


def _objection(cluster: Cluster, host: Host, facts: Facts) -> tuple[str, str] | None:
    """Why a host's agent would refuse to start, and what to do; None if it would start."""
    before, flags = facts.mesos.agent, agent_flags(cluster, host, facts)
    if not before or not before.started or before.flags.get("work_dir") != flags["work_dir"]:
        return None
    if original := copied_from(cluster, host, before):
        what = f"it has the state of the agent on {original}, as a copy of that host would"
        return what, _as_its_own(flags["work_dir"])
    if before.rejected:
        return None  # these flags are not its identity, and only a change lets it start again

    changes = compare(before.flags, flags)
    old_role, new_role = before.flags.get("default_role", "*"), flags.get("default_role", "*")
    if before.runtime == "apache" and old_role != new_role:  # the bundled runtime does not use it
        changes.other.append(f"default_role: {old_role} -> {new_role}")
    is_additive = flags.get("reconfiguration_policy") == "additive"
    refused = changes.other if is_additive else [*changes.other, *changes.unknown, *changes.more]
    if not refused:
        return None

    fix = _as_new(flags["work_dir"])
    if not changes.other:
        fix = (
            "set reconfiguration_policy: additive in mesos.agent.flags if it only gains resources or "
            f"attributes; otherwise {fix}"
        )
    if facts.mesos.volumes or offered.disk_paths(before.flags.get("resources", "")):
        fix += ". Copy the data of its persistent volumes first, because a new agent will not have them"
    return "; ".join(refused), fix


def copied_from(cluster: Cluster, host: Host, agent: Configured) -> str:
    """The other agent of the inventory that this one is configured as; "" if it is itself."""
    hostname = agent.flags.get("hostname")
    if hostname == agent_hostname(cluster, host):
        return ""
    others = cluster.with_role(Role.AGENT)
    return next((other.name for other in others if agent_hostname(cluster, other) == hostname), "")


def _as_its_own(work_dir: str) -> str:
    return (
        "if the addresses in the inventory are mixed up, correct them. If it is a copy, run these, each with --limit "
        f"HOST: stop-cluster, `mesosctl exec -- rm -r {work_dir}/meta`, bootstrap, start-cluster. The tasks and "
        "volumes of the original are not affected"
    )


def _as_new(work_dir: str) -> str:
    return (
        "turn each into a new agent, one at a time: drain it (mesosctl drain HOST), then, each with "
        f"--limit HOST, stop-cluster, `mesosctl exec -- rm {work_dir}/meta/slaves/latest`, bootstrap, start-cluster; "
        "then mesosctl undrain HOST"
    )


def compare(before: Mapping[str, str], now: Mapping[str, str]) -> Changes:
    """Compare two sets of an agent's flags."""
    changes = Changes()
    for name in ("hostname", "port", "domain"):
        old, new = (" ".join(flags.get(name, "").split()) for flags in (before, now))
        if old != new:
            group = changes.more if name == "domain" and not old else changes.other
            group.append(f"{name}: {old} -> {new}")
    _compare_items("attribute", before.get("attributes", ""), now.get("attributes", ""), changes)
    _compare_items("resource", before.get("resources", ""), now.get("resources", ""), changes)
    return changes


def _compare_items(kind: str, before: str, now: str, changes: Changes) -> None:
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
        group.append(f"{kind} {name}: {old or 'none given'} -> {new or 'none given'}")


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
