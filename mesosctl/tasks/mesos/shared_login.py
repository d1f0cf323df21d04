"""Migrates a running cluster from one credential that all agents share to a credential for each agent.

An agent authenticates to the masters with a credential, which the code also calls a "login". All agents share the
principal `agent` as long as the inventory decides who may register (see `logins.agents_have_own_credentials`). When the
inventory stops doing so, an agent can switch to its own credential only once all masters know that credential. The
masters accept the shared credential for as long as any agent uses it, or would use it again after a rollback.
"""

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
    """Return whether the host's master is set up with the file that has the credential of each agent."""
    return bool(facts.mesos.master and "logins" in facts.mesos.master.flags)


def _find_waiting_agents(cluster: Cluster, facts: Mapping[str, Facts], updated: Collection[str]) -> frozenset[str]:
    """Return the names of the agents that must keep the shared credential for now.

    Agents have to wait if a master could not be reached, because that master will not learn their own credentials.
    """
    if all(host.name in facts or host.name in updated for host in cluster.with_role(Role.MASTER)):
        return frozenset()
    agents = (host.name for host in cluster.with_role(Role.AGENT) if host.name in facts)
    return frozenset(name for name in agents if facts[name].mesos.logins.uses_shared)
