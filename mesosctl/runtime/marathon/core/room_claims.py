"""Keeps the room that an app gives up during an upgrade for that app's next instances.

In a full cluster, any waiting app or job could take that room. Neither the upgrade nor its rollback could then finish.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.structs import Instance

CLAIM_SECONDS = 60.0


@dataclass(slots=True)
class _Usage:
    """How many tasks an app has, and how many it has had at most during its upgrade."""

    tasks: int
    peak: int
    claims_until: float = 0.0


@dataclass
class RoomClaims:
    clock: Clock
    _usages: dict[str, _Usage] = field(default_factory=dict)

    def note_upgrade(self, app_id: str, instances: Sequence[Instance], count_before: int) -> None:
        """Note the instances of an app that is being upgraded. A task that has ended renews the app's claim."""
        usage = self._usages.setdefault(app_id, _Usage(tasks=count_before, peak=count_before))
        tasks = sum(bool(instance.task or instance.reservation) for instance in instances)
        if tasks < usage.tasks:
            usage.claims_until = self.clock.monotonic() + CLAIM_SECONDS
        usage.tasks, usage.peak = tasks, max(usage.peak, tasks)

    def forget(self, app_id: str) -> None:
        self._usages.pop(app_id, None)

    def count_by_app(self) -> dict[str, int]:
        """Return, for each app that is being upgraded, how many of its instances are launched before anything else."""
        now = self.clock.monotonic()
        return {id: usage.peak - usage.tasks if now < usage.claims_until else 0 for id, usage in self._usages.items()}
