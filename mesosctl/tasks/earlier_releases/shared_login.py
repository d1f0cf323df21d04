"""Migrates a running cluster from one credential that all agents share to a credential for each agent.

An agent authenticates to the masters with a credential, which the code also calls a "login". Earlier releases of
mesosctl gave all agents the same credential, with the principal `agent`. An agent can switch to its own credential only
once all masters accept per-agent credentials. An operator may upgrade an agent ahead of the masters, to try out the new
release. That agent keeps the shared credential. The masters accept the shared credential for as long as any agent uses
it, or would use it again after a rollback.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role, SharedLogin
from mesosctl.tasks.mesos import logins


def keep_shared_login_while_needed(cluster: Cluster, facts: Mapping[str, Facts], updated: Collection[str]) -> Cluster:
    """Return the cluster with `shared_login` set to say who still needs the shared credential.

    `updated` has the names of the hosts that the current command will update. The command restarts masters before
    agents, so the masters in `updated` will accept the new credentials in time.

    The cluster is returned unchanged in two cases: its agents are not meant to get their own credentials, or no host
    uses or accepts the shared credential any more.
    """
    if not logins.agents_have_own_credentials(cluster):
        return cluster

    waiting_agents = _find_waiting_agents(cluster, facts, updated)
    login_states = [host_facts.mesos.logins for host_facts in facts.values()]
    if not any(state.accepts_shared or state.uses_shared for state in login_states):
        return cluster

    is_needed = is_in_use(cluster, facts) or any(state.rollback_needs_shared for state in login_states)
    return replace(cluster, shared_login=SharedLogin(accepted=is_needed or bool(waiting_agents), agents=waiting_agents))


def is_in_use(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether any agent uses the shared credential. An agent without facts is assumed to use it."""
    return any(
        host.name not in facts or facts[host.name].mesos.logins.uses_shared for host in cluster.with_role(Role.AGENT)
    )


def refuse_shared_login(cluster: Cluster) -> Cluster:
    """Return a copy of the cluster in which the masters refuse the shared credential."""
    return replace(cluster, shared_login=SharedLogin(accepted=False))


def accepts_per_agent_credentials(facts: Facts) -> bool:
    """Return whether the host's master accepts a credential for each agent, which requires its flag `--logins`."""
    return bool(facts.mesos.master and "logins" in facts.mesos.master.flags)


def _find_waiting_agents(cluster: Cluster, facts: Mapping[str, Facts], updated: Collection[str]) -> frozenset[str]:
    """Return the names of the agents that must keep the shared credential for now.

    Agents have to wait if the current command skips a master, and that master may not accept per-agent credentials yet.
    """
    skipped_masters = [facts.get(host.name) for host in cluster.with_role(Role.MASTER) if host.name not in updated]
    states = {host.name: facts[host.name].mesos.logins for host in cluster.with_role(Role.AGENT) if host.name in facts}

    old_master_remains = any(
        master and master.mesos.logins.accepts_shared and not accepts_per_agent_credentials(master)
        for master in skipped_masters
    )
    # A master is known to accept only the shared credential. So every agent needs that credential, even a new agent
    # that has no credential yet. Only the agents that have already switched are left alone.
    if old_master_remains:
        return frozenset(name for name, state in states.items() if not state.uses_own)

    # `None` stands for a skipped master that could not be reached. That master may still run an old release, so the
    # agents that use the shared credential keep it.
    if None in skipped_masters:
        return frozenset(name for name, state in states.items() if state.uses_shared)
    return frozenset()
