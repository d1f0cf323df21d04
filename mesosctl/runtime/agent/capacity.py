"""Helps an agent whose tasks and reservations hold more resources than it has, for example after losing memory.

The agent must not drop a reservation, because that could lose the volume of a database. But a master admits an agent
only if the agent's resources include all its reservations.

So the agent overstates its resources. If 8 GB of memory are held and the machine has 6 GB, the agent "claims" 8 GB. No
memory is then left to offer. The agent lowers its claim again as tasks and reservations are released.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.resources.amounts import Amount, covers, format_scalar
from mesosctl.shared.marathon_model.answers.set_aside import RESOURCE, SetAside

_IN_MEGABYTES = ("mem", "disk")


def sum_held_resources(checkpointed: Iterable[Resource], executors: Iterable[ExecutorRecord]) -> Resources:
    """Return all resources that are held by reservations, volumes, executors and tasks.

    `checkpointed` lists the dynamic reservations and persistent volumes. What an executor or task uses of those is
    counted only once. The resources of the built-in command executor are not counted, because the master does not count
    them either. Only its task counts.
    """
    parts: list[Resources] = []
    for executor in executors:
        parts += [task.resources for task in executor.tasks()] if executor.is_command else [executor.sum_resources()]
    used = Resources.total(parts)
    return Resources.from_messages(checkpointed) + (used - used.select_checkpointed())


def find_shortfalls(real: Resources, claimed: Resources) -> Iterator[SetAside]:
    """Yield a report for operators (a `SetAside`) for each resource where `claimed` exceeds the `real` amount."""
    amounts = dict(real.items())
    for kind, amount in claimed.items():
        if kind not in amounts or not covers(amounts[kind], amount):
            available = _format_amount(kind.name, amounts[kind]) if kind in amounts else "none"
            reason = f"tasks and reservations need {_format_amount(kind.name, amount)}, but the agent has {available}"
            yield SetAside(RESOURCE, kind.name, reason)


def _format_amount(name: str, amount: Amount) -> str:
    text = format_scalar(amount) if isinstance(amount, int) else str(amount)
    return f"{text} MB" if name in _IN_MEGABYTES else text
