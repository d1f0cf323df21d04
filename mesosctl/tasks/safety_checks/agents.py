"""Refuses changes of agents that would end their tasks or lose persistent volumes.

An agent finds its tasks through the checkpoints in its work_dir. An executor finds its agent by address, and keeps
using the settings that it was started with.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.mesos import agent_identity, tarball
from mesosctl.tasks.mesos.configuration import agent_flags, master_flags
from mesosctl.tasks.mesos.security import DOWNGRADE
from mesosctl.tasks.mesos.service import is_on
from mesosctl.tasks.refusal import Refusal, some

DRAIN = (
    "drain one agent at a time (mesosctl drain HOST moves its tasks to the others), and bootstrap it alone with "
    "--limit HOST while it is empty; then mesosctl undrain HOST"
)
LATER = "choose a time when these tasks may end, then accept the change: Marathon and other frameworks start them again"
STEP_BY_STEP = "set `secure` back to what it was, and turn it on without losing a task: mesosctl secure"
APACHE_CONTAINERS = {
    "launcher": "linux",
    "runtime_dir": "/var/run/mesos",
    "cgroups_root": "mesos",
    "cgroups_hierarchy": "/sys/fs/cgroup",
}
"""Flags by which Apache Mesos finds its containers, with their defaults."""


class AgentChange(NamedTuple):
    """The effect of a run on an agent's tasks. Hosts with the same effect are grouped."""

    id: str
    what: str
    fix: str = DRAIN
    only_grouped: bool = False
    """It ends only tasks that share an executor."""


REMOVED = AgentChange(
    "agent-removed",
    "the host would lose the role agent, and its agent would stop",
    "move its tasks to other agents first (mesosctl drain HOST), or keep the role",
)


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Refusal]:
    for where, what, fix in agent_identity.changed(cluster, facts):
        yield Refusal("agent-identity", where, f"an existing agent would not start with this change: {what}", fix)
    groups: dict[AgentChange, list[str]] = {}
    for host in cluster.hosts:
        its = facts.get(host.name)
        if its and its.mesos.agent and its.mesos.agent.started:
            if host.has(Role.AGENT) and agent_identity.copied_from(cluster, host, its.mesos.agent):
                continue  # the tasks in its checkpoints are the original's
            for change in _changes(cluster, host, its) if host.has(Role.AGENT) else (REMOVED,):
                groups.setdefault(change, []).append(host.name)
    yield from _frameworks(cluster, facts)
    for change, names in groups.items():
        of = [facts[name].mesos for name in names]
        tasks = [task for its in of for task in (its.grouped if change.only_grouped else its.tasks)]
        volumes = sum(its.volumes for its in of) if change.id == "agent-work-dir" else 0
        lost = [f"These tasks would end: {some(tasks, 'tasks')}"] if tasks else []
        lost += [f"{volumes} persistent volume{'' if volumes == 1 else 's'} would be lost"] if volumes else []
        if lost:
            what = ". ".join((change.what, *lost))
            yield Refusal(change.id, some(names, "agents"), what, change.fix, may_be_accepted=True)


def _changes(cluster: Cluster, host: Host, its: Facts) -> Iterator[AgentChange]:
    assert its.mesos.agent is not None
    before, now = its.mesos.agent.flags, agent_flags(cluster, host)
    old, new = before.get("work_dir", ""), now["work_dir"]
    if old != new:
        yield AgentChange(
            "agent-work-dir",
            f"{'.'.join(host.origin('work_dir'))} would change from {old} to {new}: it would be a new agent, "
            "without its tasks and volumes",
        )
        return
    yield from _containers(its.mesos.agent.runtime, before, now)
    if is_on(before, "LIBPROCESS_SSL_ENABLED") != is_on(now, "LIBPROCESS_SSL_ENABLED") and not is_on(now, DOWNGRADE):
        switched = "on" if is_on(now, "LIBPROCESS_SSL_ENABLED") else "off"
        yield AgentChange(
            "agent-tls",
            f"TLS would be switched {switched}, but running executors would keep using the old protocol",
            STEP_BY_STEP if _has_steps(cluster) else LATER,
        )
    was_asked, is_asked = (is_on(flags, "authenticate_http_readwrite") for flags in (before, now))
    # An agent with a key gives every executor a token, whether or not it requires one.
    if _newly(before, now, "authenticate_http_executors") and not before.get("jwt_secret_key"):
        yield AgentChange("agent-authentication", "executors will need a token, and the running ones have none", LATER)
    elif was_asked != is_asked and not is_on(before, DOWNGRADE):
        # An executor keeps using tokens, or none, as it was started.
        yield AgentChange(
            "agent-authentication",
            "agents would start or stop requiring credentials, but the running executors of pods would keep their "
            "settings",
            LATER,
            only_grouped=True,
        )


def _frameworks(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Refusal]:
    """Frameworks without a credential cannot reconnect to masters that require one."""
    tasks = [task for its in facts.values() for task in its.mesos.tasks]
    for host in cluster.with_role(Role.MASTER):
        before = facts[host.name].mesos.master if host.name in facts else None
        if not (tasks and before and before.started):
            continue
        now = master_flags(cluster, host)
        if any(_newly(before.flags, now, flag) for flag in ("authenticate_frameworks", "authenticate_http_frameworks")):
            yield Refusal(
                "framework-authentication",
                "",
                "frameworks will need a credential. Those without one could not reconnect, and their "
                f"tasks would end after their failover timeout. Tasks now: {some(tasks, 'tasks')}",
                STEP_BY_STEP
                if _has_steps(cluster)
                else "give every framework a credential from mesos.authentication.credentials, then accept the change; "
                "or set mesos.authentication.frameworks: false",
                may_be_accepted=True,
            )
            return


def _has_steps(cluster: Cluster) -> bool:
    """Whether `mesosctl secure` can do it: Apache's executors do not find out how to reach their agent."""
    return bool(cluster.secure) and cluster.distribution == "bundled"


def _newly(before: Mapping[str, str], now: Mapping[str, str], flag: str) -> bool:
    return is_on(now, flag) and not is_on(before, flag)


def _containers(kind: str, before: Mapping[str, str], now: Mapping[str, str]) -> Iterator[AgentChange]:
    """Settings without which the agent does not find its containers, or its executors do not find the agent."""
    changed = []
    gone = _names(before, "containerizers") - _names(now, "containerizers")
    if gone:
        changed.append(f"no containerizer {', '.join(sorted(gone))}")
    if now.get("recover") == "cleanup" and before.get("recover") != "cleanup":
        changed.append("recover: cleanup")
    if before.get("ip") and now.get("ip") and before["ip"] != now["ip"]:
        changed.append(f"address {before['ip']} -> {now['ip']}")
    for flag, default in APACHE_CONTAINERS.items() if kind == tarball.APACHE else ():
        old, new = before.get(flag, default), now.get(flag, default)
        if old != new:
            changed.append(f"{flag}: {old} -> {new}")
    if changed:
        yield AgentChange("agent-containers", f"the agent would lose its containers: {'; '.join(changed)}")


def _names(flags: Mapping[str, str], flag: str) -> set[str]:
    return {name.strip() for name in flags.get(flag, "mesos").split(",") if name.strip()}
