"""The three types of amount that a Mesos resource can have: a scalar, ranges of integers, or a set of names.

A scalar, such as CPUs or memory, is a plain int that counts thousandths, because Mesos computes with three decimals.
Ranges are used for ports. All three types support `+` (union), `-` (difference) and `>=` (contains), and are false when
empty. So the collection class `Resources` (in `algebra.py`) can treat them alike.

`Quantities` is a simpler collection. It has one total for each scalar resource, regardless of roles and reservations.
The master uses it for quotas and fair shares.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TypeAlias

from mesosctl.runtime.protocol.resources import Value


class ResourcesError(ValueError):
    """Resources are malformed, or an operation needs resources that are missing. The wording matches Apache Mesos."""


SCALAR_LIMIT = 2**63 / 1000
"""The upper limit of a scalar's value. Mesos stores the value, in thousandths, in a signed 64-bit integer."""


def to_thousandths(value: float) -> int:
    """Convert a scalar to whole thousandths, rounding halves away from zero as Mesos does.

    Raise ValueError if it is NaN, or if its magnitude is not below `SCALAR_LIMIT`.
    """
    if not abs(value) < SCALAR_LIMIT:
        raise ValueError(f"{value} is not a valid amount")
    return int(math.copysign(math.floor(abs(value) * 1000 + 0.5), value))


def format_scalar(amount: int) -> str:
    """Format an amount in thousandths as Mesos does, such as `1.5` or `8192`."""
    return f"{amount / 1000:.15g}"


@dataclass(frozen=True, slots=True)
class Ranges:
    """Inclusive ranges of integers. They are sorted, and neither overlap nor touch."""

    bounds: tuple[tuple[int, int], ...] = ()

    @classmethod
    def from_bounds(cls, bounds: Iterable[tuple[int, int]]) -> Ranges:
        """Create ranges from pairs of a first and a last value, and join ranges that overlap or touch.

        The pairs need not be sorted.
        """
        joined: list[tuple[int, int]] = []
        for begin, end in sorted(bounds):
            # Extend the previous range if this one overlaps or touches it.
            if joined and begin <= joined[-1][1] + 1:
                joined[-1] = (joined[-1][0], max(end, joined[-1][1]))
            else:
                joined.append((begin, end))
        return cls(tuple(joined))

    def __add__(self, other: Ranges) -> Ranges:
        # Equal ranges need no joining. This case is common, because most agents have the same range of ports.
        if self.bounds == other.bounds:
            return self
        return Ranges.from_bounds(self.bounds + other.bounds)

    def __sub__(self, other: Ranges) -> Ranges:
        remaining: list[tuple[int, int]] = []
        # Cut the ranges of `other` out of each range, from left to right. After each cut, `begin` is the start of the
        # part that is still left.
        for begin, end in self.bounds:
            for cut_begin, cut_end in other.bounds:
                if cut_end < begin or cut_begin > end:
                    continue
                if begin < cut_begin:
                    remaining.append((begin, cut_begin - 1))
                begin = cut_end + 1
            if begin <= end:
                remaining.append((begin, end))
        return Ranges(tuple(remaining))

    def __ge__(self, other: Ranges) -> bool:
        return all(any(low <= begin and end <= high for low, high in self.bounds) for begin, end in other.bounds)

    def __bool__(self) -> bool:
        return bool(self.bounds)

    def __len__(self) -> int:
        return sum(end - begin + 1 for begin, end in self.bounds)

    def __str__(self) -> str:
        return "[" + ", ".join(f"{begin}-{end}" for begin, end in self.bounds) + "]"


@dataclass(frozen=True, slots=True)
class Items:
    """A set of names, as the amount of a resource. The names keep their order, but `==` ignores the order."""

    names: tuple[str, ...] = ()

    def __add__(self, other: Items) -> Items:
        return Items(tuple(dict.fromkeys(self.names + other.names)))

    def __sub__(self, other: Items) -> Items:
        return Items(tuple(name for name in self.names if name not in other.names))

    def __ge__(self, other: Items) -> bool:
        return set(self.names) >= set(other.names)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Items) and set(self.names) == set(other.names)

    def __hash__(self) -> int:
        return hash(frozenset(self.names))

    def __len__(self) -> int:
        return len(self.names)

    def __str__(self) -> str:
        return "{" + ", ".join(self.names) + "}"


Amount: TypeAlias = int | Ranges | Items


def plus(left: Amount, right: Amount) -> Amount:
    """Add two amounts of the same type."""
    return left + right  # type: ignore[operator]


def minus(left: Amount, right: Amount) -> Amount:
    """Subtract, never below zero."""
    rest = left - right  # type: ignore[operator]
    return max(rest, 0) if isinstance(rest, int) else rest


def covers(left: Amount, right: Amount) -> bool:
    """Return whether `left` includes all of `right`, an amount of the same type."""
    return bool(left >= right)  # type: ignore[operator]


class Quantities(dict[str, int]):
    """Amounts of scalar resources in thousandths, by name.

    Every amount is above zero, and a missing name means zero. To preserve this rule, change an instance only with `add`
    and `subtract`.
    """

    @classmethod
    def from_floats(cls, amounts: Mapping[str, float]) -> Quantities:
        return cls({name: amount for name, value in amounts.items() if (amount := to_thousandths(value)) > 0})

    @classmethod
    def from_scalars(cls, scalars: Mapping[str, Value.Scalar]) -> Quantities:
        return cls.from_floats({name: scalar.value for name, scalar in scalars.items()})

    def add(self, other: Mapping[str, int]) -> None:
        for name, amount in other.items():
            self[name] = self.get(name, 0) + amount

    def subtract(self, other: Mapping[str, int]) -> None:
        """Subtract in place. A name whose amount is used up is removed, so nothing becomes negative."""
        for name, amount in other.items():
            if name in self:
                if self[name] > amount:
                    self[name] -= amount
                else:
                    del self[name]

    def minus(self, other: Mapping[str, int]) -> Quantities:
        rest = Quantities(self)
        rest.subtract(other)
        return rest

    def contains(self, other: Mapping[str, int]) -> bool:
        return all(self.get(name, 0) >= amount for name, amount in other.items())

    def to_floats(self) -> dict[str, float]:
        """Return the amounts in their normal units instead of thousandths, for use in JSON."""
        return {name: amount / 1000 for name, amount in self.items()}

    def __str__(self) -> str:
        return "; ".join(f"{name}:{format_scalar(amount)}" for name, amount in self.items()) or "{}"
