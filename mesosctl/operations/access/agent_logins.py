"""Changes to the masters' logins that other operations need: new agents, the shared credential, hosts that leave."""

from __future__ import annotations

from dataclasses import dataclass

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.vault import agent_principal
from mesosctl.operations.context import ClusterReader
from mesosctl.resources.types import Resource
from mesosctl.tasks import Stage
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.earlier_releases import shared_login
from mesosctl.tasks.mesos import logins

STAGE = Stage("logins", "Logins that the masters accept", ())


def step(cluster: Cluster) -> Step:
    """Write the logins of this state of the cluster to the masters that read any. Nothing restarts."""

    def resources(_: Cluster, host: Host, facts: Facts) -> list[Resource]:
        return logins.resources(cluster, host, facts) if shared_login.knows_logins(facts) else []

    return Step(STAGE, resources)


def masters_to_tell(context: ClusterReader) -> list[Host]:
    """The masters outside `--limit` that would refuse an agent which this run gives its first credential."""
    cluster, facts, selected = context.cluster, context.facts, {host.name for host in context.limit.hosts}
    agents = [host for host in cluster.with_role(Role.AGENT) if host.name in selected and host.name in facts]
    if not logins.agents_have_own(cluster) or all(_has_credential(cluster, host, facts[host.name]) for host in agents):
        return []
    outside = [host for host in cluster.with_role(Role.MASTER) if host.name in facts.keys() - selected]
    return [host for host in outside if shared_login.knows_logins(facts[host.name])]


def _has_credential(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """A copy of another host has that one's credential, and is configured with that one's name."""
    return facts.mesos.logins.uses_own and facts.mesos.agent_hostname in (None, agent_hostname(cluster, host))


def ending_shared(context: ClusterReader) -> list[Step]:
    """The step with which a finalized upgrade ends the agents' shared credential, unless an agent may still need it."""
    cluster, facts = context.cluster, context.facts
    is_accepted = any(host_facts.mesos.logins.accepts_shared for host_facts in facts.values())
    if (
        logins.agents_have_own(cluster)
        and is_accepted
        and context.is_whole
        and not shared_login.is_in_use(cluster, facts)
    ):
        return [step(shared_login.ended(cluster))]
    return []


@dataclass(frozen=True, slots=True, kw_only=True)
class Revoked:
    """What ends when a host leaves a secured cluster."""

    credential: str
    """The principal of its agent; "" if it had none of its own."""
    certificate: bool
    needs_rotation: bool
    """The host has had secrets that are valid elsewhere, and only a rotation ends those."""


def revoked_with(cluster: Cluster, host: Host) -> Revoked | None:
    """None if the cluster is not secured, or the host has none of its secrets."""
    vault = cluster.vault
    if not (vault and vault.certified(host.name)):
        return None
    has_own = host.has(Role.AGENT) and logins.agents_have_own(cluster)
    return Revoked(
        credential=agent_principal(host.name) if has_own else "",
        certificate=logins.are_used(cluster),
        needs_rotation=not (has_own and vault.is_confined(host.name)),
    )
