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

FOUND = ("cpus", "mem", "disk", "ports")
"""Resources that an agent detects if they are not set."""


@dataclass
class Changes:
    """Differences, each as `attribute rack: r1 -> r2`."""

    more: list[str] = field(default_factory=list)
    """Differences that `additive` admits."""
    unknown: list[str] = field(default_factory=list)
    """Differences that it may admit: only the agent knows one of the values."""
    other: list[str] = field(default_factory=list)


def changed(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[tuple[str, str, str]]:
    """The agents that would refuse to start with the declared settings: their names, the differences, and what to
    do."""
    groups: dict[tuple[str, str], list[str]] = {}
    for host in cluster.with_role(Role.AGENT):
        its = facts.get(host.name)
        before = its.mesos.agent if its else None
        wanted = agent_flags(cluster, host, its)
        if not before or not before.started or before.flags.get("work_dir") != wanted["work_dir"]:
            continue
        if original := copied_from(cluster, host, before):
            what = f"it has the state of the agent on {original}, as a copy of that host would"
            groups.setdefault((what, _as_its_own(wanted["work_dir"])), []).append(host.name)
            continue
        if before.rejected:
            continue  # these flags are not its identity, and only a change lets it start again
        found = compare(before.flags, wanted)
        if before.runtime == "apache":  # the bundled runtime does not use it
            role, role_now = (flags.get("default_role", "*") for flags in (before.flags, wanted))
            found.other += [f"default_role: {role} -> {role_now}"] if role != role_now else []
        additive = wanted.get("reconfiguration_policy") == "additive"
        refused = found.other if additive else [*found.other, *found.unknown, *found.more]
        if refused:
            fix = _as_new(wanted["work_dir"])
            if not found.other:
                fix = (
                    "set reconfiguration_policy: additive in mesos.agent.flags if it only gains resources or "
                    f"attributes; otherwise {fix}"
                )
            if its and (its.mesos.volumes or offered.disk_paths(before.flags.get("resources", ""))):
                fix += ". Copy the data of its persistent volumes first, because a new agent will not have them"
            groups.setdefault(("; ".join(refused), fix), []).append(host.name)
    for (what, fix), names in groups.items():
        shown = ", ".join(names[:5]) + (f" … ({len(names)} agents)" if len(names) > 5 else "")
        yield shown, what, fix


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
            (changes.more if name == "domain" and not old else changes.other).append(f"{name}: {old} -> {new}")
    for kind, found in (("attribute", ()), ("resource", FOUND)):
        old_items, new_items = (offered.amounts(flags.get(f"{kind}s", "")) for flags in (before, now))
        for name in dict.fromkeys((*old_items, *new_items)):
            old, new = old_items.get(name, ""), new_items.get(name, "")
            if old == new or (_number(old) is not None and _number(old) == _number(new)):
                continue
            gained = not old or _within(old, new) or (kind == "resource" and _less(old, new))
            group = changes.more if gained else changes.other
            if name in found and not (old and new):
                group = changes.unknown
            group.append(f"{kind} {name}: {old or 'none given'} -> {new or 'none given'}")
    return changes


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
