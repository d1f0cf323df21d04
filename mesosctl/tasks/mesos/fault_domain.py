"""Turns the `zone` and `region` of the inventory's hosts into the flag `--domain` of Mesos masters and agents.

Mesos calls such a pair a fault domain. Frameworks use it to spread their tasks.
"""

import json

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability

UNNAMED = "default"
"""The name for a zone or region that the inventory leaves out, since Mesos requires both."""


def build_agent_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the agent's `domain` flag, or {} if the host has neither a zone nor a region.

    A missing region is taken from the masters, and never from other agents. An agent may lose its id and its tasks if
    its domain changes, so adding or changing another agent must not affect the domain.
    """
    if not (host.zone or host.region):
        return {}
    return _format_domain_flag(host.region or _find_common_region(cluster, Role.MASTER) or UNNAMED, host.zone)


def build_master_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the master's `domain` flag, or {} if the master needs no domain.

    A master needs a domain if the masters have a region. Apache's masters also need one if any agent has a domain,
    because they would refuse that agent otherwise.
    """
    masters_accept_any_agent = cluster.can(Capability.DOMAINS_OF_AGENTS_ALONE)
    is_needed_for_agents = not masters_accept_any_agent and _has_agent_with_domain(cluster)
    region = _find_common_region(cluster, Role.MASTER)
    if not (region or is_needed_for_agents):
        return {}
    return _format_domain_flag(region or _find_common_region(cluster, Role.AGENT) or UNNAMED, host.zone)


@once_per_cluster
def _has_agent_with_domain(cluster: Cluster) -> bool:
    """Return whether any agent has a zone or a region."""
    return any(host.zone or host.region for host in cluster.with_role(Role.AGENT))


@once_per_cluster
def _find_common_region(cluster: Cluster, role: Role) -> str | None:
    """Return the region of the hosts with this role, or None if they have no region or several different regions."""
    regions = {host.region for host in cluster.with_role(role) if host.region}
    return regions.pop() if len(regions) == 1 else None


def _format_domain_flag(region: str, zone: str | None) -> dict[str, str]:
    fault_domain = {"region": {"name": region}, "zone": {"name": zone or UNNAMED}}
    return {"domain": json.dumps({"fault_domain": fault_domain}, separators=(",", ":"))}
