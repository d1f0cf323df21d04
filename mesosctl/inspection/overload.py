"""Finds the hosts whose load average is far higher than their number of CPUs.

Such a host answers slowly. That is not a fault in itself, but `mesosctl doctor` mentions it because it can explain
timeouts.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from mesosctl.facts import Facts

OVERLOADED_FROM = 4.0
"""A host counts as overloaded from this one-minute load average per CPU."""


@dataclass(frozen=True, slots=True)
class OverloadedHost:
    host: str
    load_per_cpu: float


def is_overloaded(facts: Facts) -> bool:
    return facts.load_per_cpu >= OVERLOADED_FROM


def find_overloaded(facts: Mapping[str, Facts]) -> list[OverloadedHost]:
    """Return the overloaded hosts, the busiest first."""
    hosts = (OverloadedHost(name, round(host.load_per_cpu, 1)) for name, host in facts.items() if is_overloaded(host))
    return sorted(hosts, key=lambda host: (-host.load_per_cpu, host.host))
