"""Refuses changes to Mesos agents that would kill their tasks or lose persistent volumes.

After a restart, an agent finds its tasks through the checkpoints in its work_dir. An executor finds its agent by
address, and keeps the settings that it was started with. So after certain changes of the agent's flags, the agent and
its executors can no longer find each other.

The checks compare the flags that an agent has now with the flags that the inventory would give it.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.mesos import MesosFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.problems import Problem, merge_problems
from mesosctl.support.text import list_some, plural
from mesosctl.tasks.mesos import agent_identity, offered, tarball
from mesosctl.tasks.mesos.agent_identity import Fate, Reconfiguration
from mesosctl.tasks.mesos.flags import agent_flags, master_flags
from mesosctl.tasks.mesos.security import DOWNGRADE
from mesosctl.tasks.mesos.service import is_on
from mesosctl.tasks.safety_checks.machines import format_inventory_line

IDENTITY = "agent-identity"
DRAIN_ADVICE = (
    "drain one agent at a time (mesosctl drain HOST moves its tasks to the others), and bootstrap it alone with "
    "--limit HOST while it is empty; then mesosctl undrain HOST"
)
ACCEPT_LATER_ADVICE = (
    "choose a time when these tasks may be stopped, then accept the change: Marathon and other frameworks start them "
    "again"
)
SECURE_STEP_BY_STEP_ADVICE = "set `secure` back to what it was, and turn it on without losing a task: mesosctl secure"
APACHE_CONTAINER_FLAGS = {
    "launcher": "linux",
    "runtime_dir": "/var/run/mesos",
    "cgroups_root": "mesos",
    "cgroups_hierarchy": "/sys/fs/cgroup",
}
"""The flags that tell Apache's agent where its containers are, with their defaults."""


class AgentChange(NamedTuple):
    """A change that would kill an agent's tasks.

    `id` is the id of the refusal, `what` describes the change, and `fix` is the advice. Hosts with the same change are
    reported together.
    """

    id: str
    what: str
    fix: str = DRAIN_ADVICE
    only_grouped: bool = False
    """Whether the change kills only the tasks that share an executor, such as the tasks of a pod."""


ROLE_REMOVED = AgentChange(
    "agent-removed",
    "the host would lose the role agent, and its agent would stop",
    "put the role back, move its tasks to other agents (mesosctl drain HOST), and only then remove the role",
)


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield all refusals about agents.

    An `AgentChange` is refused only if the affected agents really have tasks or volumes to lose.
    """
    agents = (host for host in cluster.with_role(Role.AGENT) if host.name in facts)
    yield from merge_problems(
        problem for host in agents for problem in _check_identity(cluster, host, facts[host.name])
    )
    yield from _check_framework_authentication(cluster, facts)

    for change, names in _group_hosts_by_change(cluster, facts).items():
        if losses := _describe_losses(change, [facts[name].mesos for name in names]):
            what = ". ".join((change.what, *losses))
            yield Problem(change.id, tuple(names), what, change.fix, may_be_accepted=True)


def _check_identity(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    """Yield a refusal if an agent could not keep its id, its persistent volumes or its running tasks.

    An agent may be renewed if it has neither tasks nor volumes. Separating a copy of another host needs `--accept`.
    """
    if facts.mesos.agent is None:
        return

    flags, hosts = agent_flags(cluster, host, facts), (host.name,)
    reconfiguration = agent_identity.plan_reconfiguration(cluster, host, facts, flags)

    if reconfiguration.fate is Fate.SEPARATED:
        fix = (
            "if the addresses in the inventory are mixed up, correct them. If it is a copy, accept this, and it will "
            "become a new agent. The tasks and volumes of the original are not affected"
        )
        yield Problem(IDENTITY, hosts, reconfiguration.reason, fix, may_be_accepted=True)
    elif dropped := _find_dropped_disks(facts, flags):
        text = f"the agent would lose {', '.join(dropped)}, where it has persistent volumes"
        fix = "keep that disk and its type, or first destroy the apps that `mesosctl volume list` shows on it"
        yield Problem(IDENTITY, hosts, text, fix)
    elif reconfiguration.former_name and agent_identity.holds_volumes(facts):
        yield _refuse_renamed_agent(cluster, host, reconfiguration, "it has persistent volumes")
    elif reconfiguration.fate is Fate.RENEWED and agent_identity.holds_volumes(facts):
        text = f"this change needs a new agent, which would not have its persistent volumes: {reconfiguration.reason}"
        fix = "undo the change, or save the volumes that `mesosctl volume list` shows there and destroy their apps"
        yield Problem(IDENTITY, hosts, text, _add_policy_advice(cluster, reconfiguration, fix))
    elif reconfiguration.fate is not Fate.STAYS and facts.mesos.started_tasks:
        yield refuse_undrained_agent(cluster, host, reconfiguration)


def _refuse_renamed_agent(cluster: Cluster, host: Host, reconfiguration: Reconfiguration, obstacle: str) -> Problem:
    """Return the refusal for an agent whose name and address have both changed.

    Other refusals advise the operator to drain the agent first. That cannot work here, because the masters know the
    agent under a name that is no longer in the inventory. So the advice is to keep the old name for one run.
    """
    line = format_inventory_line(cluster, host, reconfiguration.former_name)
    fix = (
        "keep that name for one run, so that the agent keeps its id and its volumes. Its tasks will not survive the "
        "new address"
    )
    return Problem(IDENTITY, (host.name,), f"{reconfiguration.reason}, and {obstacle}", f"{fix}. Write: {line}")


def _find_dropped_disks(facts: Facts, flags: Mapping[str, str]) -> list[str]:
    """Return the data disks that are in use, but that the new `flags` would drop.

    Changing a disk's type between PATH and MOUNT counts as dropping the disk.
    """
    assert facts.mesos.agent is not None
    current_amounts = offered.parse_amounts(facts.mesos.agent.flags.get("resources", ""))
    new_amounts = offered.parse_amounts(flags.get("resources", ""))
    dropped_paths = {offered.parse_disk_path(name) for name in current_amounts.keys() - new_amounts.keys()}
    return [disk for disk in agent_identity.list_reserved_disks(facts) if disk in dropped_paths]


def refuse_undrained_agent(cluster: Cluster, host: Host, reconfiguration: Reconfiguration) -> Problem:
    """Return the refusal for an agent that still has tasks, which would not survive the change."""
    if reconfiguration.former_name:
        return _refuse_renamed_agent(cluster, host, reconfiguration, "it was not drained")
    text = f"the agent is not drained, and its tasks would not survive this change: {reconfiguration.reason}"
    return Problem(IDENTITY, (host.name,), text, _add_policy_advice(cluster, reconfiguration, DRAIN_ADVICE))


def _add_policy_advice(cluster: Cluster, reconfiguration: Reconfiguration, fix: str) -> str:
    """Return the advice `fix`, after a suggestion to change the flag `reconfiguration_policy` if that could help."""
    if reconfiguration.fate is Fate.RENEWED and cluster.can(Capability.RECONFIGURE_AGENTS):
        return f"remove reconfiguration_policy from the agent's flags, so that it keeps its id; or {fix}"
    if reconfiguration.may_be_additive:
        return (
            "set reconfiguration_policy: additive in mesos.agent.flags if the agent only gains resources or "
            f"attributes; otherwise {fix}"
        )
    return fix


def _group_hosts_by_change(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[AgentChange, list[str]]:
    """Return each change that threatens tasks, with the names of the affected hosts.

    Agents that have never run are skipped.
    """
    groups: dict[AgentChange, list[str]] = {}
    for host in cluster.hosts:
        agent = facts[host.name].mesos.agent if host.name in facts else None
        if not (agent and agent.started):
            continue
        if not host.has(Role.AGENT):
            groups.setdefault(ROLE_REMOVED, []).append(host.name)
        # Skip a host that is a copy of another: the tasks in its checkpoints belong to the original.
        elif not agent_identity.find_clone_source(cluster, host, agent):
            for change in _find_harmful_changes(cluster, host, facts[host.name]):
                groups.setdefault(change, []).append(host.name)
    return groups


def _describe_losses(change: AgentChange, agents: list[MesosFacts]) -> list[str]:
    """Return a sentence about the tasks that a change would kill, and a sentence about the volumes that it would lose.

    Either sentence is left out if nothing of that kind would be lost.
    """
    losses = []
    tasks: list[str] = []
    for agent in agents:
        endangered = agent.grouped_tasks if change.only_grouped else agent.tasks
        tasks += [task for task in endangered if task not in agent.unstarted_tasks]
    if tasks:
        losses.append(f"These tasks would end: {list_some(tasks, 'tasks')}")
    volumes = sum(len(agent.volume_paths) for agent in agents)
    if volumes and change.id == "agent-work-dir":
        losses.append(f"{plural(volumes, 'persistent volume')} would be lost")
    return losses


def _find_harmful_changes(cluster: Cluster, host: Host, facts: Facts) -> Iterator[AgentChange]:
    """Yield the changes to an agent's flags that running tasks would not survive.

    The function checks four things: the work_dir, the flags that let the agent find its containers, TLS, and
    authentication.
    """
    assert facts.mesos.agent is not None
    before, after = facts.mesos.agent.flags, agent_flags(cluster, host)
    old, new = before.get("work_dir", ""), after["work_dir"]
    if old != new:
        yield AgentChange(
            "agent-work-dir",
            f"{'.'.join(host.origin('work_dir'))} would change from {old} to {new}: it would be a new agent, "
            "without its tasks and volumes",
        )
        return

    # An agent whose name and address have both changed is already reported by `_check_identity`.
    reconfiguration = agent_identity.plan_reconfiguration(cluster, host, facts, agent_flags(cluster, host, facts))
    if not reconfiguration.former_name:
        yield from _find_container_changes(host, facts, after)

    switches_tls = is_on(before, "LIBPROCESS_SSL_ENABLED") != is_on(after, "LIBPROCESS_SSL_ENABLED")
    # With the variable `DOWNGRADE`, an agent accepts plain HTTP as well as TLS, so old executors can still connect.
    # `mesosctl secure` sets the variable while it turns on TLS step by step.
    if switches_tls and not is_on(after, DOWNGRADE):
        switched = "on" if is_on(after, "LIBPROCESS_SSL_ENABLED") else "off"
        yield AgentChange(
            "agent-tls",
            f"TLS would be switched {switched}, but running executors would keep using the old protocol",
            SECURE_STEP_BY_STEP_ADVICE if _can_secure_step_by_step(cluster) else ACCEPT_LATER_ADVICE,
        )

    requires_login_before, requires_login_after = (
        is_on(flags, "authenticate_http_readwrite") for flags in (before, after)
    )
    # Requiring tokens from executors is harmless if the agent already had a `jwt_secret_key`. Such an agent has given
    # every executor a token, although it did not require tokens.
    if _is_turned_on(before, after, "authenticate_http_executors") and not before.get("jwt_secret_key"):
        yield AgentChange(
            "agent-authentication", "executors will need a token, and the running ones have none", ACCEPT_LATER_ADVICE
        )
    elif requires_login_before != requires_login_after and not is_on(before, DOWNGRADE):
        # A running executor does not start or stop sending a token when its agent's settings change.
        yield AgentChange(
            "agent-authentication",
            "agents would start or stop requiring credentials, but the running executors of pods would keep their "
            "settings",
            ACCEPT_LATER_ADVICE,
            only_grouped=True,
        )


def _check_framework_authentication(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield one refusal if tasks are running and the masters would begin to require credentials from frameworks.

    A framework without a credential could then not reconnect, and would lose its tasks.
    """
    tasks = [task for host_facts in facts.values() for task in host_facts.mesos.started_tasks]
    for host in cluster.with_role(Role.MASTER):
        before = facts[host.name].mesos.master if host.name in facts else None
        if not (tasks and before and before.started):
            continue

        after = master_flags(cluster, host)
        if any(
            _is_turned_on(before.flags, after, flag)
            for flag in ("authenticate_frameworks", "authenticate_http_frameworks")
        ):
            yield Problem(
                "framework-authentication",
                (),
                "frameworks will need a credential. Those without one could not reconnect, and their "
                f"tasks would end after their failover timeout. Tasks now: {list_some(tasks, 'tasks')}",
                SECURE_STEP_BY_STEP_ADVICE
                if _can_secure_step_by_step(cluster)
                else "give every framework a credential from mesos.authentication.credentials, then accept the change; "
                "or set mesos.authentication.frameworks: false",
                may_be_accepted=True,
            )
            return


def _can_secure_step_by_step(cluster: Cluster) -> bool:
    """Return whether `mesosctl secure` could make the change without losing tasks.

    That command does not work with Apache Mesos, whose running executors cannot switch to TLS or to tokens.
    """
    return bool(cluster.secure) and cluster.can(Capability.SECURE_WHILE_RUNNING)


def _is_turned_on(before: Mapping[str, str], after: Mapping[str, str], flag: str) -> bool:
    return is_on(after, flag) and not is_on(before, flag)


def _find_container_changes(host: Host, facts: Facts, after: Mapping[str, str]) -> Iterator[AgentChange]:
    """Yield an `AgentChange` that lists the new flags which would cut the agent off from its running containers.

    Nothing is yielded if there are no such flags.
    """
    assert facts.mesos.agent is not None
    runtime, before = facts.mesos.agent.runtime, facts.mesos.agent.flags
    # A new address normally cuts off the executors. But if the host no longer has the old address, the executors are
    # already cut off. The new address is then allowed, because the agent cannot even be drained until it uses the new
    # address. The facts show that only if they list all of the host's addresses.
    has_lost_old_address = facts.network.lists_all_addresses and before.get("ip") not in facts.network.addresses

    changed = []
    removed_containerizers = _parse_names(before, "containerizers") - _parse_names(after, "containerizers")
    if removed_containerizers:
        changed.append(f"no containerizer {', '.join(sorted(removed_containerizers))}")
    if after.get("recover") == "cleanup" and before.get("recover") != "cleanup":
        changed.append("recover: cleanup")

    changes_address = before.get("ip") and after.get("ip") and before["ip"] != after["ip"]
    if changes_address and not has_lost_old_address:
        changed.append(f"address {before['ip']} -> {after['ip']}")

    if runtime == tarball.APACHE:
        for flag, default in APACHE_CONTAINER_FLAGS.items():
            old, new = before.get(flag, default), after.get(flag, default)
            if old != new:
                changed.append(f"{flag}: {old} -> {new}")

    if changed:
        yield AgentChange("agent-containers", f"the agent would lose its containers: {'; '.join(changed)}")


def _parse_names(flags: Mapping[str, str], flag: str) -> set[str]:
    """Return the names in a comma-separated flag. A missing flag counts as "mesos", the default of `containerizers`."""
    return {name.strip() for name in flags.get(flag, "mesos").split(",") if name.strip()}
