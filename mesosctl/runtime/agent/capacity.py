"""Helps an agent that has fewer resources than its tasks and reservations hold, as after its machine was shrunk.

Dropping a reservation could lose the volume of a database, and a master admits an agent only if the agent's resources
contain its reservations. So the agent overstates its resources: it "claims" as much as is held, although it has less.
Nothing of that resource is then left to offer. The agent lowers its claim again as tasks and reservations are released.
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
    """Return the dynamic reservations and volumes (`checkpointed`), plus what executors and tasks use outside them.

    For a task that is run by the built-in command executor, only the task counts. The master does not count that
    executor's own resources either.
    """
    parts: list[Resources] = []
    for executor in executors:
        parts += [task.resources for task in executor.tasks()] if executor.is_command else [executor.sum_resources()]
    used = Resources.total(parts)
    return Resources.from_messages(checkpointed) + (used - used.select_checkpointed())


def find_shortfalls(real: Resources, claimed: Resources) -> Iterator[SetAside]:
    """Yield a `SetAside`, a report for operators, for each resource of which the agent claims more than it really
    has.
    """
    amounts = dict(real.items())
    for kind, amount in claimed.items():
        if kind not in amounts or not covers(amounts[kind], amount):
            available = _format_amount(kind.name, amounts[kind]) if kind in amounts else "none"
            reason = f"tasks and reservations need {_format_amount(kind.name, amount)}, but the agent has {available}"
            yield SetAside(RESOURCE, kind.name, reason)


def _format_amount(name: str, amount: Amount) -> str:
    text = format_scalar(amount) if isinstance(amount, int) else str(amount)
    return f"{text} MB" if name in _IN_MEGABYTES else text
