"""The settings of the Mesos master's allocator, and the `Allocation` that it returns.

The allocator decides which framework is offered which of the agents' free resources. `allocation_flags.py` builds the
settings from the master's command line.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import msgspec

from mesosctl.runtime.protocol.basics import DomainInfo
from mesosctl.runtime.resources import Resources


class AllocatorOptions(msgspec.Struct, frozen=True):
    """The flags of the master about allocation, with their defaults."""

    allocation_interval: float = 1.0
    """The seconds between two allocation cycles.

    This is also the shortest duration of a filter, which keeps declined resources from being offered again.
    """
    min_allocatable: tuple[Mapping[str, float], ...] = ({"cpus": 0.01}, {"mem": 32.0})
    """The minimum sizes of an offer. An offer must have all the amounts of at least one entry. Empty means no
    minimum.
    """
    filter_gpu_resources: bool = True
    """Whether agents with GPUs are offered only to frameworks that have the capability GPU_RESOURCES."""
    fairness_excluded: frozenset[str] = frozenset()
    """The names of resources that are ignored when the fair shares of roles and frameworks are computed."""
    recovery_timeout: float = 600.0
    """The longest time, in seconds, for which allocation is paused after a failover."""
    agent_recovery_factor: float = 0.8
    """The share of the known agents that must be back before allocation resumes after a failover.

    Allocation is paused only for the sake of quota, and at most for `recovery_timeout`.
    """
    domain: DomainInfo | None = None
    """The master's region and zone. Agents in other regions are offered only to REGION_AWARE frameworks."""


class Allocation(NamedTuple):
    """Resources of one agent that are to be offered to a framework in one role.

    The resources also carry the role in their `allocation_info`. They count as the framework's until the master returns
    them with `Allocator.recover_resources`.
    """

    framework_id: str
    role: str
    agent_id: str
    resources: Resources
