"""The settings of a Mesos master that are fixed while it runs: its identity, and the values of its flags.

`program.py` builds the settings from the command line. Most fields have the name and the meaning of a flag of Apache
Mesos.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from mesosctl.runtime.master.allocator.options import AllocatorOptions
from mesosctl.runtime.protocol.basics import RateLimits
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.shared.acls import Acls
from mesosctl.shared.limits import ServerLimits


class MasterOptions(msgspec.Struct, frozen=True):
    """The master's settings. All times are in seconds."""

    info: MasterInfo
    """The master's own id and address. The ids of agents, frameworks and offers begin with the master's id."""
    allocation: AllocatorOptions = AllocatorOptions()
    offer_timeout: float | None = None
    agent_ping_timeout: float = 15.0
    max_agent_ping_timeouts: int = 5
    agent_reregister_timeout: float = 600.0
    watch_hosts: bool = False
    """Whether to mark an agent unreachable before its pings time out, if its host does not answer over TCP.

    See `host_watch.py`.
    """
    watch_hosts_after_failover: bool = False
    """Whether `watch_hosts` also applies to agents that have not returned after a failover to a new master.

    If not, the master waits `agent_reregister_timeout` for these agents. This field has no effect without
    `watch_hosts`.
    """
    agent_removal_interval: float = 0.0
    """After marking one agent unreachable, how long the master waits before it marks the next."""
    recovery_agent_removal_limit: float = 1.0
    """The share of the known agents, from 0 to 1, that may fail to return after a failover.

    If more agents are missing, the master exits instead of marking them unreachable.
    """
    registry_fetch_timeout: float = 60.0
    registry_store_timeout: float = 20.0
    registry_gc_interval: float = 900.0
    registry_max_agent_age: float = 1209600.0
    registry_max_agent_count: int = 102400
    heartbeat_interval: float = 15.0
    max_completed_frameworks: int = 50
    max_completed_tasks_per_framework: int = 1000
    max_unreachable_tasks_per_framework: int = 1000
    root_submissions: bool = True
    """Whether frameworks that run as root may subscribe."""
    roles: frozenset[str] | None = None
    """The roles that frameworks may have in addition to `*`, or None to allow any role."""
    weights: Mapping[str, float] = msgspec.field(default_factory=dict)
    """The initial weights of roles. Operators can change the weights later."""
    rate_limits: RateLimits | None = None
    """Limits for calls of frameworks."""
    regex_size: int = 100
    """The size limit for a regular expression in an offer constraint.

    The size is the number of characters and character sets, with repetitions written out: `a{3}` has the size 3.
    """
    limits: ServerLimits = ServerLimits()
    require_agent_domain: bool = False
    acls: Acls | None = None
    """The access control lists that say what frameworks and agents may do, or None to allow everything."""
    confined_frameworks: frozenset[str] = frozenset()
    """The principals to which `confinement.py` applies."""

    def admits_role(self, role: str) -> bool:
        """Return whether frameworks may have this role, according to `roles`."""
        return role == "*" or self.roles is None or role in self.roles
