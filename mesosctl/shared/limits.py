"""Limits on what clients choose: each has a name, by which an operator raises it with the server's `--limits`.

Marathon's are in `marathon_model/field_table.py`, the master's in `master_limits.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

import msgspec


class LimitUnit(StrEnum):
    """What a limit measures. The value is its word in messages."""

    ITEMS = "entries"
    CHARACTERS = "characters"
    BYTES = "bytes"
    SECONDS = "seconds"
    INSTANCES = "instances"


@dataclass(frozen=True, slots=True, eq=False)
class InputLimit:
    name: str
    default: int
    unit: LimitUnit
    subject: str
    """What it applies to, for the manual."""
    is_fixed: bool = False
    """Whether a larger value could not work, as for the name of a file."""


class ServerLimits(msgspec.Struct, frozen=True):
    """The limits of one server."""

    chosen: tuple[tuple[str, int], ...] = ()
    """Those that the operator has set, by name."""

    def of(self, limit: InputLimit) -> int:
        for name, value in self.chosen:
            if name == limit.name:
                return value
        return limit.default

    def refusal(self, limit: InputLimit, amount: int) -> str:
        """The message for an amount over a limit, to follow the name of a field."""
        verb = "is" if limit.unit is LimitUnit.SECONDS else "has"
        remedy = "which is fixed" if limit.is_fixed else "which an operator can raise with --limits"
        return f"{verb} {amount} {limit.unit}; the limit '{limit.name}' is {self.of(limit)}, {remedy}"

    def __str__(self) -> str:
        return ",".join(f"{name}={value}" for name, value in self.chosen)


def parse_limits(text: str, known: Iterable[InputLimit]) -> ServerLimits:
    """Read `instances=20000,ports=500`. Raises ValueError."""
    adjustable = sorted(limit.name for limit in known if not limit.is_fixed)
    chosen = {}
    for entry in filter(str.strip, text.split(",")):
        name, _, value = (part.strip() for part in entry.partition("="))
        if name not in adjustable:
            raise ValueError(f"'{name}' is not a limit that can be set; those are {', '.join(adjustable)}")
        if not (value.isascii() and value.isdigit() and int(value) > 0):
            raise ValueError(f"Expecting {name}=NUMBER with a number of at least 1, not '{entry.strip()}'")
        chosen[name] = int(value)
    return ServerLimits(tuple(chosen.items()))
