"""The settings of a master that never change: who it is, and the flags that `core` needs."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from mesosctl.runtime.authorization import Acls
from mesosctl.runtime.master.allocator import AllocatorOptions
from mesosctl.runtime.protocol.basics import RateLimits
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.shared.limits import ServerLimits


class MasterOptions(msgspec.Struct, frozen=True):
    """Times in seconds."""

    info: MasterInfo
    """The ids of agents, frameworks and offers begin with its `id`."""
    allocation: AllocatorOptions = AllocatorOptions()
    offer_timeout: float | None = None
    agent_ping_timeout: float = 15.0
    max_agent_ping_timeouts: int = 5
    agent_reregister_timeout: float = 600.0
    watch_hosts: bool = False
    """Whether an agent whose host is silent is marked unreachable before its pings time out (`host_watch`)."""
    watch_hosts_after_failover: bool = False
    """The same before `agent_reregister_timeout`. Needs `watch_hosts`."""
    agent_removal_interval: float = 0.0
    """The least time between marking two agents unreachable."""
    recovery_agent_removal_limit: float = 1.0
    """The share of recovered agents that may be marked unreachable, from 0 to 1."""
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
    """Whether frameworks of the user root are admitted."""
    roles: frozenset[str] | None = None
    """The roles that frameworks may have in addition to `*`. None: any."""
    weights: Mapping[str, float] = msgspec.field(default_factory=dict)
    """The weights of roles until operators set others."""
    rate_limits: RateLimits | None = None
    """Limits for calls of frameworks."""
    regex_size: int = 100
    """The most characters and sets in a regular expression of offer constraints, with its repetitions."""
    limits: ServerLimits = ServerLimits()
    require_agent_domain: bool = False
    acls: Acls | None = None
    """What frameworks and agents may do. None: everything."""

    def admits_role(self, role: str) -> bool:
        """Check whether the flag `roles` allows a role."""
        return role == "*" or self.roles is None or role in self.roles
