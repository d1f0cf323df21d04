"""What an agent registers with when it has less than its tasks and reservations hold, as after its machine shrank.

Giving up a reservation could cost a database, and masters admit only agents whose resources contain their reservations.
So the agent claims what is held, which leaves none of that resource to offer, and less again as it is released.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.resources.amounts import Amount, covers, scalar_text
from mesosctl.shared.marathon_model.answers.set_aside import RESOURCE, SetAside

_IN_MEGABYTES = ("mem", "disk")


def held(checkpointed: Iterable[Resource], executors: Iterable[ExecutorRecord]) -> Resources:
    """Return the reservations, and what tasks use outside them. The master does not count a command's executor."""
    parts: list[Resources] = []
    for executor in executors:
        parts += [task.resources for task in executor.tasks()] if executor.is_command else [executor.held()]
    used = Resources.total(parts)
    return Resources.of(checkpointed) + (used - used.checkpointed())


def shortfalls(real: Resources, claimed: Resources) -> Iterator[SetAside]:
    """Describe each resource of which the agent claims more than it has."""
    amounts = dict(real.items())
    for kind, amount in claimed.items():
        if kind not in amounts or not covers(amounts[kind], amount):
            has = _text(kind.name, amounts[kind]) if kind in amounts else "none"
            reason = f"tasks and reservations need {_text(kind.name, amount)}, but the agent has {has}"
            yield SetAside(RESOURCE, kind.name, reason)


def _text(name: str, amount: Amount) -> str:
    text = scalar_text(amount) if isinstance(amount, int) else str(amount)
    return f"{text} MB" if name in _IN_MEGABYTES else text
