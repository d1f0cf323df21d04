"""Computes how Mesos' operations on offers change an agent's resources.

RESERVE, UNRESERVE, CREATE (a persistent volume), DESTROY, GROW_VOLUME and SHRINK_VOLUME each turn some resources into
others. `list_conversions` expresses an operation as `Conversion` objects, which can then be applied to any `Resources`,
such as an offer or an agent's total.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

import msgspec

from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.resources.algebra import Resources
from mesosctl.runtime.resources.amounts import ResourcesError, to_thousandths

_Type = Offer.Operation.Type


class Conversion(NamedTuple):
    """A change that replaces the resources `consumed` by the resources `converted`."""

    consumed: Resources
    converted: Resources
    must_be_last_copy: bool = False
    """Whether the conversion fails if another copy of `consumed` would remain.

    Each user of a shared volume holds a copy of the volume. DESTROY sets this, so that it cannot destroy a shared
    volume that is still in use.
    """

    def apply(self, resources: Resources) -> Resources:
        """Return the resources after the conversion. Raise ResourcesError if they do not contain `consumed`."""
        if not resources.contains(self.consumed):
            raise ResourcesError(f"{resources} does not contain {self.consumed}")
        rest = resources - self.consumed
        if self.must_be_last_copy and rest.contains(self.consumed):
            raise ResourcesError(f"Persistent volume {self.consumed} cannot be removed due to additional shared copies")
        return rest + self.converted

    def to_unallocated(self) -> Conversion:
        return self._replace(consumed=self.consumed.to_unallocated(), converted=self.converted.to_unallocated())


def apply_conversions(resources: Resources, conversions: Iterable[Conversion]) -> Resources:
    """Apply the conversions in order, and return the result. Raise ResourcesError if any conversion fails."""
    for conversion in conversions:
        resources = conversion.apply(resources)
    return resources


def apply_checkpointed(resources: Iterable[Resource], checkpointed: Iterable[Resource]) -> Resources:
    """Return an agent's total resources, including the reservations and volumes that the agent has saved on its disk.

    `resources` is what the agent is configured with. `checkpointed` lists the saved dynamic reservations and persistent
    volumes. Each of these replaces the plain resources that it was made from. Raise ResourcesError if `resources` has
    too little for that.
    """
    total = Resources.from_messages(resources)
    for resource in checkpointed:
        claimed = Resources.from_messages([resource])
        total = Conversion(strip_claims(claimed), claimed).apply(total)
    return total


def strip_claims(resources: Resources) -> Resources:
    """Return the resources without their "claims": allocations, dynamic reservations and persistent volumes.

    A volume becomes plain disk space again. Static reservations are kept.
    """
    base = resources.to_unallocated().without_volumes()
    # Remove the dynamic reservations. A reservation can have several levels (`eng`, then `eng/web`), and each pass
    # removes one level. `select_checkpointed` returns volumes and dynamically reserved resources, but no volumes are
    # left by now.
    while reserved := base.select_checkpointed():
        base = base - reserved + reserved.pop_reservation()
    return base


def enlarge_to_cover(resources: Resources, held: Resources) -> Resources:
    """Return an agent's `resources`, enlarged just enough to include `held`, the resources that are in use.

    Allocations, dynamic reservations and volumes in `held` are ignored: a volume of 100 MB counts as 100 MB of disk. A
    MOUNT disk is indivisible. If its size differs in `held`, the disk from `held` replaces the disk in `resources`.
    """
    missing = strip_claims(held) - resources
    replaced_kinds = {kind for kind, _ in missing.items() if kind.is_indivisible}
    return resources.filter(lambda kind: kind not in replaced_kinds) + missing


def list_conversions(operation: Offer.Operation) -> tuple[Conversion, ...]:
    """Return the conversions that an operation consists of. LAUNCH and LAUNCH_GROUP have none.

    Raise ResourcesError if the operation is malformed or its type is not supported. This does not check whether the
    framework is allowed to perform it.
    """
    try:
        return tuple(_iter_conversions(operation))
    except ResourcesError as error:
        raise ResourcesError(f"Invalid {operation.type} Operation: {error}") from None


def _iter_conversions(operation: Offer.Operation) -> Iterator[Conversion]:
    """Yield the conversions of an operation. Usually there is one conversion for each resource in the operation."""
    match operation.type:
        case _Type.LAUNCH | _Type.LAUNCH_GROUP:
            pass
        case _Type.RESERVE if operation.reserve:
            # With `source`, the operation changes an existing reservation instead of adding one.
            if operation.reserve.source:
                yield Conversion(
                    Resources.from_messages(operation.reserve.source),
                    Resources.from_messages(operation.reserve.resources),
                )
                return
            for reserved in _iter_dynamic_reservations(operation.reserve.resources, "Resource must be reserved"):
                yield Conversion(reserved.pop_reservation(), reserved)
        case _Type.UNRESERVE if operation.unreserve:
            for reserved in _iter_dynamic_reservations(operation.unreserve.resources, "Resource is not reserved"):
                yield Conversion(reserved, reserved.pop_reservation())
        case _Type.CREATE if operation.create:
            for volume in _iter_volumes(operation.create.volumes):
                yield Conversion(volume.without_volumes(), volume)
        case _Type.DESTROY if operation.destroy:
            for volume in _iter_volumes(operation.destroy.volumes):
                yield Conversion(volume, volume.without_volumes(), must_be_last_copy=bool(volume.select_shared()))
        case _Type.GROW_VOLUME if operation.grow_volume:
            grow = operation.grow_volume
            new_size = _size_in_thousandths(grow.volume) + _size_in_thousandths(grow.addition)
            consumed = Resources.from_messages((grow.volume, grow.addition))
            yield Conversion(consumed, Resources.from_messages((_resize_volume(grow.volume, new_size),)))
        case _Type.SHRINK_VOLUME if operation.shrink_volume:
            shrink = operation.shrink_volume
            old_size = _size_in_thousandths(shrink.volume)
            freed_size = to_thousandths(shrink.subtract.value)
            consumed = Resources.from_messages((shrink.volume,))
            freed = Resources.from_messages((_resize_volume(shrink.volume, freed_size),)).without_volumes()
            shrunk = Resources.from_messages((_resize_volume(shrink.volume, old_size - freed_size),))
            yield Conversion(consumed, shrunk + freed)
        case _:
            raise ResourcesError("Operation not supported")


def _iter_dynamic_reservations(resources: tuple[Resource, ...], unreserved_message: str) -> Iterator[Resources]:
    """Yield each resource, after checking that it is reserved dynamically.

    Raise ResourcesError otherwise. The error's text is `unreserved_message` if the resource is not reserved at all.
    """
    for resource in resources:
        reserved = Resources.from_messages((resource,))
        if reserved.select_unreserved():
            raise ResourcesError(unreserved_message)
        if any(not kind.is_dynamically_reserved for kind, _ in reserved.items()):
            raise ResourcesError("Missing 'reservation'")
        yield reserved


def _iter_volumes(resources: tuple[Resource, ...]) -> Iterator[Resources]:
    """Yield each resource, after checking that it is a persistent volume. Raise ResourcesError otherwise."""
    for resource in resources:
        if resource.disk is None:
            raise ResourcesError("Missing 'disk'")
        if resource.disk.persistence is None:
            raise ResourcesError("Missing 'persistence'")
        yield Resources.from_messages((resource,))


def _size_in_thousandths(resource: Resource) -> int:
    return to_thousandths(resource.scalar.value) if resource.scalar else 0


def _resize_volume(volume: Resource, size_in_thousandths: int) -> Resource:
    return msgspec.structs.replace(volume, scalar=Value.Scalar(size_in_thousandths / 1000))
