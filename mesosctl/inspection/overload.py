"""Finds the hosts that have far more work than processors. They answer slowly, which is not a fault in itself."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from mesosctl.facts import Facts

OVERLOADED_FROM = 4.0
"""The load average of the last minute, per processor."""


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
