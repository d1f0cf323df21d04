"""`Resources`, an immutable collection of Mesos resources that can be added, subtracted and filtered.

The master, the agent and Marathon use this class for their accounting. It maps each kind (see `kinds.py`) to an amount
(see `amounts.py`).

The functions at the end of this file compute one total for each resource name, for Mesos' older HTTP endpoints.
"""

from __future__ import annotations

from collections.abc import Callable, ItemsView, Iterable

from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.resources import kinds, text, validation
from mesosctl.runtime.resources.amounts import Amount, Quantities, Ranges, ResourcesError, covers, minus, plus
from mesosctl.runtime.resources.kinds import Form, ResourceKind
from mesosctl.runtime.resources.roles import UNRESERVED


class Resources:
    """An immutable collection of resources, with an amount for each kind. `Resources()` is empty."""

    __slots__ = ("_amounts", "summary")

    def __init__(self) -> None:
        self._amounts: dict[ResourceKind, Amount] = {}
        self.summary: dict[str, float | str] | None = None
        """The cached result of `summarize_resources`, because the same resources are shown again and again."""

    @classmethod
    def from_messages(cls, resources: Iterable[Resource]) -> Resources:
        """Validate and add up `Resource` messages. Both the older and the newer format of reservations are accepted.

        If a resource is invalid, raise a ResourcesError that names the resource.
        """
        amounts: dict[ResourceKind, Amount] = {}
        for resource in resources:
            try:
                validation.check_resource(resource)
            except ResourcesError as error:
                raise ResourcesError(f"Resource '{_describe_resource(resource)}' is invalid: {error}") from None
            kind, amount = kinds.split_resource(resource)
            if amount:
                amounts[kind] = plus(amounts[kind], amount) if kind in amounts else amount
        return _wrap_amounts(amounts)

    @classmethod
    def total(cls, parts: Iterable[Resources]) -> Resources:
        """Return the sum of the parts. With thousands of parts, the built-in `sum` would take ten times as long."""
        amounts: dict[ResourceKind, Amount] = {}
        for part in parts:
            for kind, amount in part.items():
                subtotal = amounts.get(kind)
                amounts[kind] = amount if subtotal is None else plus(subtotal, amount)
        return _wrap_amounts(amounts)

    @classmethod
    def parse(cls, flag: str, default_role: str = UNRESERVED) -> Resources:
        """Parse `cpus:4;mem:8192;ports:[31000-32000];disk(role):100`, or a JSON array. Raises ResourcesError."""
        return cls.from_messages(text.parse(flag, default_role))

    def to_messages(self, form: Form = Form.REFINED) -> tuple[Resource, ...]:
        """Return the resources as `Resource` messages. `form` selects the format in which reservations are written.

        Raise ResourcesError if a reservation with several levels would have to be written as SIMPLE.
        """
        return tuple(kinds.make_message(kind, amount, form) for kind, amount in self._amounts.items())

    def items(self) -> ItemsView[ResourceKind, Amount]:
        return self._amounts.items()

    # Arithmetic.

    def __bool__(self) -> bool:
        return bool(self._amounts)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Resources) and self._amounts == other._amounts

    __hash__ = None  # type: ignore[assignment]

    def __add__(self, other: Resources) -> Resources:
        if not other._amounts:
            return self
        if not self._amounts:
            return other
        amounts = dict(self._amounts)
        for kind, amount in other._amounts.items():
            amounts[kind] = plus(amounts[kind], amount) if kind in amounts else amount
        return _wrap_amounts(amounts)

    def __sub__(self, other: Resources) -> Resources:
        """Subtract resources. Anything in `other` that this collection lacks is ignored.

        An indivisible resource, such as a persistent volume, is only removed if its whole amount is subtracted.
        """
        if not other._amounts or not self._amounts:
            return self

        amounts = dict(self._amounts)
        for kind, amount in other._amounts.items():
            available = amounts.get(kind)
            if available is None or (kind.is_indivisible and available != amount):
                continue
            if rest := minus(available, amount):
                amounts[kind] = rest
            else:
                del amounts[kind]
        return _wrap_amounts(amounts)

    def contains(self, other: Resources) -> bool:
        """Return whether all of `other` is included. An indivisible resource must have exactly the same amount."""
        available = self._amounts
        for kind, amount in other._amounts.items():
            if kind not in available:
                return False
            if kind.is_indivisible:
                if available[kind] != amount:
                    return False
            elif not covers(available[kind], amount):
                return False
        return True

    # Selecting parts.

    def filter(self, predicate: Callable[[ResourceKind], bool]) -> Resources:
        return _wrap_amounts({kind: amount for kind, amount in self._amounts.items() if predicate(kind)})

    def map(self, change: Callable[[ResourceKind, Amount], Amount]) -> Resources:
        """Return the resources with each amount replaced by `change(kind, amount)`. Empty amounts are dropped."""
        changed = ((kind, change(kind, amount)) for kind, amount in self._amounts.items())
        return _wrap_amounts({kind: amount for kind, amount in changed if amount})

    def select_reserved(self, role: str | None = None) -> Resources:
        """Return the resources that are reserved for exactly this role, or for any role if none is given."""
        return self.filter(lambda kind: bool(kind.reservations) and (role is None or kind.role == role))

    def select_unreserved(self) -> Resources:
        return self.filter(lambda kind: not kind.reservations)

    def reservations(self) -> dict[str, Resources]:
        """Return the reserved resources by role."""
        return self._group_by(lambda kind: kind.role)

    def select_checkpointed(self) -> Resources:
        """Return the resources that an agent must save ("checkpoint") on its disk.

        These are the dynamic reservations and the persistent volumes. Resources that come from a resource provider,
        such as a storage plugin, are left out.
        """
        return self.filter(
            lambda kind: kind.provider is None and (kind.is_dynamically_reserved or kind.is_persistent_volume)
        )

    def persistent_volumes(self) -> Resources:
        return self.filter(lambda kind: kind.is_persistent_volume)

    def revocable(self) -> Resources:
        return self.filter(lambda kind: kind.revocable)

    def select_shared(self) -> Resources:
        return self.filter(lambda kind: kind.shared is not None)

    def select_by_name(self, name: str) -> Resources:
        return self.filter(lambda kind: kind.name == name)

    # Allocation.

    def allocations(self) -> dict[str, Resources]:
        """Return the allocated resources, by the role that they are allocated to."""
        return self._group_by(lambda kind: kind.allocated)

    def allocated_to(self, role: str) -> Resources:
        """Return the same resources, marked as allocated to this role. Any previous allocation is replaced."""
        return self._map_kinds(lambda kind: kinds.with_allocation(kind, role))

    def to_unallocated(self) -> Resources:
        return self._map_kinds(lambda kind: kinds.with_allocation(kind, None))

    # Reservations.

    def to_unreserved(self) -> Resources:
        return self._map_kinds(lambda kind: kinds.with_reservations(kind, ()))

    def pop_reservation(self) -> Resources:
        """Return the resources without their last level of reservation. Every resource must be reserved."""
        return self._map_kinds(lambda kind: kinds.with_reservations(kind, kind.reservations[:-1]))

    def without_volumes(self) -> Resources:
        """Return the resources with each persistent volume turned back into the disk space that it was made from."""
        amounts: dict[ResourceKind, Amount] = {}
        for kind, amount in self._amounts.items():
            if kind.is_persistent_volume:
                # Several tasks can use a shared volume at once, and its amount is the number of uses, not its size.
                # `quantity` returns the size for both shared and ordinary volumes.
                amount = kind.quantity(amount)
                kind = kinds.without_volume(kind)
            amounts[kind] = plus(amounts[kind], amount) if kind in amounts else amount
        return _wrap_amounts(amounts)

    # Totals by name, regardless of reservations and other properties.

    def quantities(self) -> Quantities:
        """Return the total of each scalar resource in thousandths, by name."""
        sums = Quantities()
        for kind, amount in self._amounts.items():
            if quantity := kind.quantity(amount):
                sums[kind.name] = sums.get(kind.name, 0) + quantity
        return sums

    def scalar(self, name: str) -> float:
        """Return the total of the scalar resource with this name, in its normal unit and not in thousandths."""
        return self.quantities().get(name, 0) / 1000

    def ranges(self, name: str) -> Ranges:
        """Return the union of the ranges of the resource with this name, such as "ports"."""
        parts = (amount for kind, amount in self._amounts.items() if kind.name == name and isinstance(amount, Ranges))
        return sum(parts, Ranges())

    def names(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(kind.name for kind in self._amounts))

    def __str__(self) -> str:
        return "; ".join(kinds.format_resource(kind, amount) for kind, amount in self._amounts.items()) or "{}"

    def __repr__(self) -> str:
        return f"Resources({self})"

    def _map_kinds(self, change: Callable[[ResourceKind], ResourceKind]) -> Resources:
        """Return the resources with each kind replaced by `change(kind)`.

        Amounts whose kinds become equal are added.
        """
        amounts: dict[ResourceKind, Amount] = {}
        for kind, amount in self._amounts.items():
            new_kind = change(kind)
            amounts[new_kind] = plus(amounts[new_kind], amount) if new_kind in amounts else amount
        return _wrap_amounts(amounts)

    def _group_by(self, key: Callable[[ResourceKind], str | None]) -> dict[str, Resources]:
        """Group the resources by `key(kind)`. A resource whose key is None is left out."""
        groups: dict[str, dict[ResourceKind, Amount]] = {}
        for kind, amount in self._amounts.items():
            if (group := key(kind)) is not None:
                groups.setdefault(group, {})[kind] = amount
        return {group: _wrap_amounts(amounts) for group, amounts in groups.items()}


def _wrap_amounts(amounts: dict[ResourceKind, Amount]) -> Resources:
    """Create a `Resources` that uses this dictionary without copying it."""
    resources = Resources()
    resources._amounts = amounts
    return resources


def _describe_resource(resource: Resource) -> str:
    """Describe a resource, even an invalid one."""
    try:
        return kinds.format_resource(*kinds.split_resource(resource))
    except (TypeError, ValueError):
        return resource.name


def summarize_resources(resources: Resources) -> dict[str, float | str]:
    """Return the total of each resource by name, as in `{"cpus": 2.0, "gpus": 0.0, …, "ports": "[31000-32000]"}`.

    Ranges and sets are given as text. `cpus`, `gpus`, `mem` and `disk` are always included, and revocable resources get
    the suffix `_revocable`. The result is cached, so it must not be changed.
    """
    if resources.summary is None:
        resources.summary = _compute_summary(resources)
    return resources.summary


def _compute_summary(resources: Resources) -> dict[str, float | str]:
    sums: dict[str, Amount] = dict.fromkeys(("cpus", "gpus", "mem", "disk"), 0)
    for kind, amount in resources.items():
        name = f"{kind.name}_revocable" if kind.revocable else kind.name
        if kind.is_scalar:
            amount = kind.quantity(amount)
        sums[name] = plus(sums[name], amount) if name in sums else amount
    return {name: amount / 1000 if isinstance(amount, int) else str(amount) for name, amount in sums.items()}


def count_resources(resources: Resources) -> dict[str, float]:
    """Return one number for each resource, as in `{"cpus": 2.0, "ports": 1001.0}`. Ranges and sets give their size."""
    sums: dict[str, float] = {}
    for kind, amount in resources.items():
        size = len(amount) if not isinstance(amount, int) else kind.quantity(amount) / 1000
        sums[kind.name] = sums.get(kind.name, 0.0) + size
    return sums
