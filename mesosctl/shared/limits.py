"""The types for the limits that the Mesos master and Marathon put on their clients' input.

For example, Marathon limits the number of instances of an app. Each limit has a default and a name. An operator changes
a limit by its name, as in `--limits instances=20000`. Marathon's limits are declared in
`marathon_model/field_table.py`, and the master's limits in `master_limits.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

import msgspec


class LimitUnit(StrEnum):
    """What a limit measures. The value is the word that error messages use."""

    ITEMS = "entries"
    CHARACTERS = "characters"
    BYTES = "bytes"
    SECONDS = "seconds"
    INSTANCES = "instances"


@dataclass(frozen=True, slots=True, eq=False)
class InputLimit:
    """The declaration of one limit: its name in `--limits`, and its default value."""

    name: str
    default: int
    unit: LimitUnit
    subject: str
    """A description of what the limit applies to, for the manual."""
    is_fixed: bool = False
    """Whether operators cannot change the limit. For example, a longer file name would not work on Linux."""


class ServerLimits(msgspec.Struct, frozen=True):
    """The limits that are in force on one server: the defaults, with the changes from its `--limits`."""

    chosen: tuple[tuple[str, int], ...] = ()
    """The name and the value of each limit that the operator has set."""

    def get_value(self, limit: InputLimit) -> int:
        """Return the value that the operator has set for the limit, or else its default."""
        for name, value in self.chosen:
            if name == limit.name:
                return value
        return limit.default

    def describe_excess(self, limit: InputLimit, amount: int) -> str:
        """Return the error message for an amount that exceeds a limit.

        The message begins with a verb ("has 600 entries; …"), because the caller puts the field's name before it.
        """
        verb = "is" if limit.unit is LimitUnit.SECONDS else "has"
        remedy = "which is fixed" if limit.is_fixed else "which an operator can raise with --limits"
        return f"{verb} {amount} {limit.unit}; the limit '{limit.name}' is {self.get_value(limit)}, {remedy}"

    def __str__(self) -> str:
        return ",".join(f"{name}={value}" for name, value in self.chosen)


def parse_limits(text: str, known: Iterable[InputLimit]) -> ServerLimits:
    """Parse a value of `--limits`, such as `instances=20000,ports=500`.

    Raise ValueError if a name is not among the `known` limits, if its limit is fixed, or if a value is not a positive
    whole number.
    """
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
