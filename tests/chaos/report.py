"""What faults did, as a table."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from tests.chaos.traffic import Kind


@dataclass(frozen=True, slots=True)
class Requests:
    failed: int
    sent: int

    def __str__(self) -> str:
        return f"{self.failed} of {self.sent}"


@dataclass(frozen=True, slots=True)
class Round:
    """One fault, and what it did."""

    fault: str
    hit: str
    """The host."""
    app_hit: Requests
    """Requests to the app's tasks on that host."""
    app_others: Requests
    api_hit: Requests
    """Requests to the Marathon of that host."""
    api_others: Requests
    new_task: float | None
    """Seconds from the fault's beginning until a task ran that was launched then; None: it did not within the limit."""
    green: float | None
    """Seconds from the fault's end until `mesosctl status` was green for good; None: it was not within the limit."""
    twice: list[str] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    deposed: list[str] | None = None
    """What a deposed leader still did; None if it got no orders."""
    replaced: float | None = None
    """Seconds until the task of a host that stays off ran on another one."""

    @property
    def good(self) -> bool:
        return self.green is not None and self.new_task is not None and not (self.twice or self.lost or self.deposed)


def requests(counts: Mapping[tuple[Kind, bool], int], hit: str, *, api: bool, others: bool) -> Requests:
    """Those to the host that was hit, or those to all others."""
    of = {
        good: sum(
            count
            for (kind, was_good), count in counts.items()
            if kind.api == api and (kind.host != hit) == others and was_good == good
        )
        for good in (True, False)
    }
    return Requests(of[False], of[True] + of[False])


HEADS = (
    "fault",
    "host",
    "app there",
    "app elsewhere",
    "API there",
    "API elsewhere",
    "new task",
    "green",
    "twice",
    "lost",
    "deposed",
    "replaced",
)


def table(rounds: Sequence[Round]) -> str:
    """Failed requests of how many, seconds, and numbers of tasks."""
    rows = [HEADS, *map(_cells, rounds)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in rows)


def _cells(found: Round) -> tuple[str, ...]:
    asked = (found.app_hit, found.app_others, found.api_hit, found.api_others)
    return (
        found.fault,
        found.hit,
        *(str(one) if one.sent else "-" for one in asked),
        *("never" if seconds is None else f"{seconds:.0f}" for seconds in (found.new_task, found.green)),
        str(len(found.twice)),
        str(len(found.lost)),
        "-" if found.deposed is None else str(len(found.deposed)),
        "-" if found.replaced is None else f"{found.replaced:.0f}",
    )
