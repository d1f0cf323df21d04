"""Moves a running cluster from the credential that all agents shared to a credential for each agent.

Earlier releases gave every agent the principal `agent`. An agent changes to its own only once all masters accept that,
so a canary keeps the shared one. Masters accept the shared one for as long as an agent uses it, or would use it again
after a rollback.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role, SharedLogin
from mesosctl.tasks.mesos import logins


def keep_while_needed(cluster: Cluster, facts: Mapping[str, Facts], updated: Collection[str]) -> Cluster:
    """Return the cluster as far as a run on the hosts `updated` can move it. Masters restart before agents."""
    if not logins.agents_have_own(cluster):
        return cluster
    waiting = _waiting(cluster, facts, updated)
    states = [host_facts.mesos.logins for host_facts in facts.values()]
    if not any(state.accepts_shared or state.uses_shared for state in states):
        return cluster
    is_needed = is_in_use(cluster, facts) or any(state.rollback_needs_shared for state in states)
    return replace(cluster, shared_login=SharedLogin(accepted=is_needed or bool(waiting), agents=waiting))


def is_in_use(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether an agent uses the shared credential, or has not answered and may."""
    return any(
        host.name not in facts or facts[host.name].mesos.logins.uses_shared for host in cluster.with_role(Role.AGENT)
    )


def ended(cluster: Cluster) -> Cluster:
    """The cluster whose masters refuse the shared credential."""
    return replace(cluster, shared_login=SharedLogin(accepted=False))


def knows_logins(facts: Facts) -> bool:
    """Whether a host's master is set up to read a file of logins."""
    return bool(facts.mesos.master and "logins" in facts.mesos.master.flags)


def _waiting(cluster: Cluster, facts: Mapping[str, Facts], updated: Collection[str]) -> frozenset[str]:
    """The agents that need the shared credential, because a master may know no other."""
    others = [facts.get(host.name) for host in cluster.with_role(Role.MASTER) if host.name not in updated]
    states = {host.name: facts[host.name].mesos.logins for host in cluster.with_role(Role.AGENT) if host.name in facts}
    if any(master and master.mesos.logins.accepts_shared and not knows_logins(master) for master in others):
        return frozenset(name for name, state in states.items() if not state.uses_own)
    return frozenset(name for name, state in states.items() if state.uses_shared and None in others)
