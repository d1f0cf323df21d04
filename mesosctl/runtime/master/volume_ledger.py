"""Lets the Mesos master notice that an agent has come back with another disk, such as an older snapshot.

When an agent registers again, the master normally sends it the master's own list of volumes, because the last changes
may have been lost with the connection. On another disk that would do harm: the agent would create a lost volume again,
empty, and destroy a volume that has returned. The master then believes the agent instead, as it does after a failover.
A lost volume is no longer offered, so its framework waits for it.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from mesosctl.runtime.resources import Resources


def collect_volume_ids(resources: Resources) -> set[str]:
    return {kind.disk.persistence.id for kind, _ in resources.items() if kind.disk and kind.disk.persistence}


@dataclass(slots=True)
class VolumeLedger:
    """What the master knows about the volumes on one agent's disk. The sets hold persistence ids."""

    present: set[str] = field(default_factory=set)
    """The volumes that have certainly been created: the agent has reported them, or a task has run on them."""
    destroyed: set[str] = field(default_factory=set)
    """The volumes that the agent was told to destroy. It may have missed that message."""

    def note_use(self, resources: Resources) -> None:
        self.present |= collect_volume_ids(resources)

    def note_change(self, before: Resources, after: Resources) -> None:
        """Record the volumes that a change of the agent's total resources destroys. Their ids may be used again."""
        remaining = collect_volume_ids(after)
        destroyed = collect_volume_ids(before) - remaining
        self.present -= destroyed
        self.destroyed = (self.destroyed | destroyed) - remaining

    def note_registration(self, reported: set[str]) -> None:
        """Start again from the volumes that the agent reports."""
        self.destroyed &= reported
        self.present = reported - self.destroyed

    def shows_other_disk(self, reported: set[str], expected: Resources) -> bool:
        """Return whether the `reported` volumes differ from the `expected` in a way that no lost message explains."""
        return bool(self.present - reported or reported - collect_volume_ids(expected) - self.destroyed)
