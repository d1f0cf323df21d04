"""Timeout flags that keep tasks and volumes alive, however long an agent or Marathon is down.

They are set only for the bundled runtime. `Capability.ENDLESS_ABSENCE` means that a cluster's masters and agents are of
that runtime. The bundled runtime's programs have the same defaults as Apache's, which kill tasks after 15 minutes
without their agent, and after a week without Marathon. Every release of the runtime knows these flags, and flags in the
inventory override them. See docs/reference/failures.md.
"""

from mesosctl.model import Cluster
from mesosctl.model.distribution import Capability

FOREVER_WEEKS = 5200
"""A century. Mesos has no value for "never", and its durations (nanoseconds in 63 bits) overflow at 292 years."""
FOREVER_SECONDS = FOREVER_WEEKS * 7 * 24 * 3600


def agent_flags(cluster: Cluster) -> dict[str, str]:
    """Return the flag that makes executors wait indefinitely for their agent to come back."""
    return {"recovery_timeout": f"{FOREVER_WEEKS}weeks"} if cluster.can(Capability.ENDLESS_ABSENCE) else {}


def master_flags(cluster: Cluster) -> dict[str, str]:
    """Return the flag that keeps the master from forgetting an unreachable agent.

    A master that has forgotten an agent reports its tasks as unknown, and Marathon would kill them when the agent
    returns.
    """
    return {"registry_max_agent_age": f"{FOREVER_WEEKS}weeks"} if cluster.can(Capability.ENDLESS_ABSENCE) else {}


def marathon_flags(*, bundled: bool) -> dict[str, str]:
    """Return the flag that keeps the master from removing Marathon's framework while Marathon is down.

    A framework that has timed out loses its id, and with it the reservations of all its volumes.
    """
    return {"failover_timeout": str(FOREVER_SECONDS)} if bundled else {}
