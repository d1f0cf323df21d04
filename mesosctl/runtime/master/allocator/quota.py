"""Tracks quota for the Mesos master's allocator: each role's guarantees and limits, and the role's consumption.

Only a top-level role such as `dev` has a quota. The quota also covers the roles below, such as `dev/web`. Two things
count against the quota. The first is the resources that are reserved for these roles, even if unused. The second is the
*open* resources that frameworks in these roles use or have been offered. Open resources are the scalars that are
neither reserved nor revocable, such as ordinary CPUs and memory.
"""

from __future__ import annotations

from mesosctl.runtime.resources import Quantities, Resources
from mesosctl.runtime.resources.kinds import ResourceKind


def is_open(kind: ResourceKind) -> bool:
    return kind.is_scalar and not kind.reservations and not kind.revocable


def sum_open_resources(resources: Resources) -> Quantities:
    return resources.filter(is_open).quantities()


def top_level_role(role: str) -> str:
    return role.partition("/")[0]


class QuotaTracker:
    """Counts reserved and used resources by top-level role. The allocator must report every change of those
    resources.
    """

    def __init__(self) -> None:
        self.guarantees: dict[str, Quantities] = {}
        self.limits: dict[str, dict[str, int]] = {}
        """The limits of each role, in thousandths: 1500 means 1.5 CPUs. A resource that is not listed is unlimited."""
        self._reserved: dict[str, Quantities] = {}
        self._used: dict[str, Quantities] = {}
        self._open = Quantities()
        """The open resources of all agents, used or not."""

    def replace(self, old: Resources, new: Resources) -> None:
        """Update the counts because an agent's total resources have changed from `old` to `new`."""
        self._open.subtract(sum_open_resources(old))
        self._open.add(sum_open_resources(new))
        for role, resources in old.reservations().items():
            self._reserved[top_level_role(role)].subtract(resources.quantities())
        for role, resources in new.reservations().items():
            self._reserved.setdefault(top_level_role(role), Quantities()).add(resources.quantities())

    def use(self, role: str, amounts: Quantities) -> None:
        """Count open resources that a role has been given."""
        self._used.setdefault(top_level_role(role), Quantities()).add(amounts)

    def give_back(self, role: str, amounts: Quantities) -> None:
        """Stop counting open resources that a role has returned."""
        self._used[top_level_role(role)].subtract(amounts)

    def sum_consumed(self, role: str) -> Quantities:
        """Return the reserved and used resources that count against the quota of the top-level role of `role`."""
        sums = Quantities(self._reserved.get(top_level_role(role), {}))
        sums.add(self._used.get(top_level_role(role), {}))
        return sums

    def compute_shortfall(self, role: str) -> Quantities:
        """Return how much the top-level role of `role` still lacks to reach its guarantee."""
        guarantee = self.guarantees.get(top_level_role(role))
        return guarantee.minus(self.sum_consumed(role)) if guarantee else Quantities()

    def compute_room_under_limits(self, role: str) -> dict[str, int] | None:
        """Return how much more a role may have of each limited resource, or None if it has no limits."""
        limits = self.limits.get(top_level_role(role))
        if not limits:
            return None
        consumed = self.sum_consumed(role)
        return {name: max(limit - consumed.get(name, 0), 0) for name, limit in limits.items()}

    def compute_surplus(self) -> Quantities | None:
        """Return the free open resources that no unmet guarantee needs, or None if all guarantees are met."""
        required = Quantities()
        for role in self.guarantees:
            required.add(self.compute_shortfall(role))
        if not required:
            return None
        spare = Quantities(self._open)
        for used in self._used.values():
            spare.subtract(used)
        return spare.minus(required)
