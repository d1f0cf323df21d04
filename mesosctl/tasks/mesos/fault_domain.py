"""The zones and regions of hosts, as the flag `domain` of masters and agents."""

from __future__ import annotations

import json

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability

UNNAMED = "default"
"""Mesos needs both a zone and a region. This stands for the one that the inventory leaves out."""


def agent_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """An agent's domain is part of its identity, so it does not depend on other agents."""
    if not (host.zone or host.region):
        return {}
    return _flags(host.region or _only_region(cluster, Role.MASTER) or UNNAMED, host.zone)


def master_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """Apache's masters refuse an agent with a domain unless they have one too."""
    is_needed = not cluster.can(Capability.DOMAINS_OF_AGENTS_ALONE) and _has_domains(cluster)
    region = _only_region(cluster, Role.MASTER)
    if not (region or is_needed):
        return {}
    return _flags(region or _only_region(cluster, Role.AGENT) or UNNAMED, host.zone)


@once_per_cluster
def _has_domains(cluster: Cluster) -> bool:
    return any(host.zone or host.region for host in cluster.with_role(Role.AGENT))


@once_per_cluster
def _only_region(cluster: Cluster, role: Role) -> str | None:
    regions = {host.region for host in cluster.with_role(role) if host.region}
    return regions.pop() if len(regions) == 1 else None


def _flags(region: str, zone: str | None) -> dict[str, str]:
    fault_domain = {"region": {"name": region}, "zone": {"name": zone or UNNAMED}}
    return {"domain": json.dumps({"fault_domain": fault_domain}, separators=(",", ":"))}
