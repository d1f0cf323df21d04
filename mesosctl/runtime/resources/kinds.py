"""Splits a Mesos `Resource` message into a kind and an amount, and converts these back to a message or to text.

The kind is everything about a resource except how much of it there is: its name, its reservations, the role that it is
allocated to, and so on. Two resources can be added only if their kinds are equal.

A resource's reservations form a stack with one or more levels. For example, a resource that is reserved for the role
`eng` can be reserved again ("refined") for the sub-role `eng/web`. Mesos has an older and a newer way to write
reservations in a message: see `Form`.
"""

from __future__ import annotations

from enum import Enum, auto
from functools import lru_cache

import msgspec

from mesosctl.runtime.protocol.basics import Labels, ResourceProviderID
from mesosctl.runtime.protocol.resources import Resource, Value, Volume
from mesosctl.runtime.resources.amounts import Amount, Items, Ranges, ResourcesError, format_scalar, to_thousandths
from mesosctl.runtime.resources.roles import UNRESERVED, is_below

Disk = Resource.DiskInfo
Reservation = Resource.ReservationInfo
_DYNAMIC, _STATIC = Reservation.Type.DYNAMIC, Reservation.Type.STATIC


class Form(Enum):
    """The way in which a resource's reservations are written in a message."""

    REFINED = auto()
    """The newer form: the field `reservations` has the whole stack.

    It is used by the master, by the agents, and by frameworks that have the capability RESERVATION_REFINEMENT.
    """
    SIMPLE = auto()
    """The older form: the fields `role` and `reservation`, which can express only one level.

    It is used for frameworks that lack the capability RESERVATION_REFINEMENT.
    """
    ENDPOINT = auto()
    """Both forms together. The older fields are left out if the stack has several levels.

    It is used by the operator API and the older HTTP endpoints.
    """


class ResourceKind(msgspec.Struct, frozen=True, cache_hash=True, gc=False):
    """All properties of a resource except its amount. It caches its hash, because it is often a dictionary key."""

    name: str
    type: Value.Type
    allocated: str | None = None
    """The role that the resource is allocated to."""
    reservations: tuple[Reservation, ...] = ()
    disk: Disk | None = None
    revocable: bool = False
    shared: int | None = None
    """The size of a shared volume in thousandths, or None for any other resource.

    Several tasks can use a shared volume at once, and Mesos accounts for each use as a "copy" of the volume. The amount
    of a shared volume is the number of copies, so the size has to be stored here.
    """
    provider: str | None = None
    """The id of the resource provider, if the resource does not come from the agent itself."""

    @property
    def role(self) -> str | None:
        """The role that the resource is reserved for, or None."""
        return self.reservations[-1].role if self.reservations else None

    @property
    def is_dynamically_reserved(self) -> bool:
        """Whether the last reservation is dynamic: made by a framework or an operator, and not by the agent's flags."""
        return bool(self.reservations) and self.reservations[-1].type is _DYNAMIC

    @property
    def is_persistent_volume(self) -> bool:
        return self.disk is not None and self.disk.persistence is not None

    @property
    def is_indivisible(self) -> bool:
        """Whether the resource cannot be split.

        This applies to mounts, block devices, raw disks with an id, and persistent volumes that are not shared.
        """
        if self.disk is None or self.shared is not None:
            return False
        if self.disk.persistence is not None:
            return True
        source = self.disk.source
        return source is not None and (
            source.type in (Disk.Source.Type.MOUNT, Disk.Source.Type.BLOCK)
            or (source.type is Disk.Source.Type.RAW and source.id is not None)
        )

    @property
    def is_scalar(self) -> bool:
        return self.type is Value.Type.SCALAR

    def allocatable_to(self, role: str) -> bool:
        """Return whether the resource is unreserved, or is reserved for this role or for one of its ancestors."""
        reserved_role = self.role
        return reserved_role is None or reserved_role == role or is_below(role, reserved_role)

    def quantity(self, amount: Amount) -> int:
        """Return the size of a scalar resource in thousandths, or 0 for ranges and sets.

        For a shared volume, return the size of the volume, however many copies `amount` counts.
        """
        if self.shared is not None:
            return self.shared
        return amount if isinstance(amount, int) else 0


@lru_cache(maxsize=65536)
def _intern_kind(kind: ResourceKind) -> ResourceKind:
    """Return the same object for all equal kinds.

    This speeds up dictionary lookups: if a key is the very same object, Python does not compare its fields.
    """
    return kind


@lru_cache(maxsize=65536)
def with_allocation(kind: ResourceKind, role: str | None) -> ResourceKind:
    return _intern_kind(msgspec.structs.replace(kind, allocated=role))


def with_reservations(kind: ResourceKind, reservations: tuple[Reservation, ...]) -> ResourceKind:
    return msgspec.structs.replace(kind, reservations=reservations)


def without_volume(kind: ResourceKind) -> ResourceKind:
    """Return the kind of the disk space that a persistent volume was made from."""
    assert kind.disk is not None
    # Ordinary disk space has no `disk` field at all. Only a disk with a `source`, such as a mount, keeps the field.
    disk = msgspec.structs.replace(kind.disk, persistence=None, volume=None) if kind.disk.source else None
    return msgspec.structs.replace(kind, disk=disk, shared=None)


def split_resource(resource: Resource) -> tuple[ResourceKind, Amount]:
    """Return the kind and the amount of a valid `Resource` message, whichever form its reservations have."""
    amount: Amount
    shared_size = None
    if resource.scalar is not None:
        amount = to_thousandths(resource.scalar.value)
        if resource.shared is not None:
            # A shared volume's size belongs to its kind, and its amount is the number of copies.
            shared_size, amount = amount, 1
    elif resource.ranges is not None:
        amount = Ranges.from_bounds((part.begin, part.end) for part in resource.ranges.range)
    else:
        amount = Items(resource.set.item if resource.set else ())

    kind = ResourceKind(
        name=resource.name,
        type=resource.type,
        allocated=resource.allocation_info.role if resource.allocation_info else None,
        reservations=_read_reservation_stack(resource),
        disk=resource.disk,
        revocable=resource.revocable is not None,
        shared=shared_size,
        provider=resource.provider_id.value if resource.provider_id else None,
    )
    return _intern_kind(kind), amount


def _read_reservation_stack(resource: Resource) -> tuple[Reservation, ...]:
    """Return a message's reservations as a stack, converting the older fields `role` and `reservation` if necessary."""
    if resource.reservations or resource.role in (None, UNRESERVED):
        return resource.reservations
    if resource.reservation is None:
        return (Reservation(type=_STATIC, role=resource.role),)
    return (msgspec.structs.replace(resource.reservation, type=_DYNAMIC, role=resource.role),)


def make_message(kind: ResourceKind, amount: Amount, form: Form) -> Resource:
    """Return the `Resource` message for a kind and an amount, with its reservations written in the given form.

    Raise ResourcesError if the form is SIMPLE and there are several levels of reservation.
    """
    role: str | None = None
    reservation: Reservation | None = None
    reservations = kind.reservations

    # The older fields can express at most one level of reservation.
    if form is not Form.REFINED and len(reservations) < 2:
        role = kind.role or UNRESERVED
        if kind.is_dynamically_reserved:
            reservation = Reservation(principal=reservations[0].principal, labels=reservations[0].labels)
    if form is Form.SIMPLE:
        if len(reservations) > 1:
            raise ResourcesError("Invalid resource format conversion: the resource has refined reservations")
        reservations = ()

    scalar = kind.shared if kind.shared is not None else amount
    ranges = None
    if isinstance(amount, Ranges):
        ranges = Value.Ranges(tuple(Value.Range(*bounds) for bounds in amount.bounds))

    return Resource(
        name=kind.name,
        type=kind.type,
        provider_id=ResourceProviderID(kind.provider) if kind.provider is not None else None,
        scalar=Value.Scalar(scalar / 1000) if isinstance(scalar, int) else None,
        ranges=ranges,
        set=Value.Set(amount.names) if isinstance(amount, Items) else None,
        role=role,
        allocation_info=Resource.AllocationInfo(kind.allocated) if kind.allocated is not None else None,
        reservation=reservation,
        reservations=reservations,
        disk=kind.disk,
        revocable=Resource.RevocableInfo() if kind.revocable else None,
        shared=Resource.SharedInfo() if kind.shared is not None else None,
    )


def format_resource(kind: ResourceKind, amount: Amount) -> str:
    """Format a resource as Mesos does in errors: `disk(allocated: r)(reservations: [(STATIC,r)])[id:path]:100`."""
    parts = [kind.name]
    if kind.allocated is not None:
        parts.append(f"(allocated: {kind.allocated})")
    if kind.reservations:
        reservations = ",".join(f"({_format_reservation(reservation)})" for reservation in kind.reservations)
        parts.append(f"(reservations: [{reservations}])")
    if kind.disk:
        parts.append(f"[{_format_disk(kind.disk)}]")
    parts.append("{REV}" if kind.revocable else "")

    if kind.shared is not None:
        return "".join([*parts, f"<SHARED>:{format_scalar(kind.shared)}<{amount}>"])
    return "".join([*parts, ":", format_scalar(amount) if isinstance(amount, int) else str(amount)])


def _format_reservation(reservation: Reservation) -> str:
    parts = [str(reservation.type), reservation.role or ""]
    if reservation.principal is not None:
        parts.append(reservation.principal)
    if reservation.labels is not None:
        parts.append(format_labels(reservation.labels))
    return ",".join(parts)


def format_labels(labels: Labels) -> str:
    pairs = (f"{label.key}: {label.value}" if label.value is not None else label.key for label in labels.labels)
    return "{" + ", ".join(pairs) + "}"


def _format_disk(disk: Disk) -> str:
    persistence = disk.persistence.id if disk.persistence else None
    source = format_disk_source(disk.source) if disk.source else None
    parts = ",".join(part for part in (source, persistence) if part)
    return f"{parts}:{_format_volume(disk.volume)}" if disk.volume else parts


def format_disk_source(source: Disk.Source) -> str:
    if source.id is not None or source.profile is not None:
        return f"{source.type}({source.vendor or ''},{source.id or ''},{source.profile or ''})"
    location = source.mount or source.path
    return f"{source.type}:{location.root}" if location and location.root is not None else str(source.type)


def _format_volume(volume: Volume) -> str:
    if volume.host_path is None:
        return volume.container_path
    return f"{volume.host_path}:{volume.container_path}:{volume.mode.lower()}"
