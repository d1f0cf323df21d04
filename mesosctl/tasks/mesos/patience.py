"""The flags by which tasks and volumes outlast any absence of a bundled server (docs/reference/timeouts.md).

The programs keep Apache's defaults, which end tasks after 15 minutes without their agent and after a week without
Marathon. Every release knows these flags, and the inventory's take precedence.
"""

from __future__ import annotations

from mesosctl.model import Cluster
from mesosctl.model.distribution import Capability

FOREVER_WEEKS = 5200
"""A century. Mesos has no word for "never", and counts nanoseconds in 63 bits, which ends at 292 years."""
FOREVER_SECONDS = FOREVER_WEEKS * 7 * 24 * 3600


def agent_flags(cluster: Cluster) -> dict[str, str]:
    return {"recovery_timeout": f"{FOREVER_WEEKS}weeks"} if cluster.can(Capability.ENDLESS_ABSENCE) else {}


def master_flags(cluster: Cluster) -> dict[str, str]:
    """A master that has forgotten an agent calls its tasks unknown, and Marathon would kill them when they return."""
    return {"registry_max_agent_age": f"{FOREVER_WEEKS}weeks"} if cluster.can(Capability.ENDLESS_ABSENCE) else {}


def marathon_flags(*, bundled: bool) -> dict[str, str]:
    """A framework that has timed out loses its id, and with it the reservations of all its volumes."""
    return {"failover_timeout": str(FOREVER_SECONDS)} if bundled else {}
