"""Validates a single Mesos `Resource` message.

The checks run in the same order as in Apache Mesos, and give the same error messages.

A resource can state its reservation in two forms. The older form uses the fields `role` and `reservation`. The newer
form is a stack in the field `reservations`, where each level narrows the reservation to a sub-role, such as from `eng`
to `eng/web`. If a resource uses both forms, they must agree.
"""

from __future__ import annotations

import itertools

from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.resources.amounts import SCALAR_LIMIT, ResourcesError, to_thousandths
from mesosctl.runtime.resources.kinds import Disk, Reservation, format_disk_source, format_labels
from mesosctl.runtime.resources.roles import UNRESERVED, check_role, is_below

_ReservationType = Reservation.Type


def check_resource(resource: Resource) -> None:
    """Raise ResourcesError if the resource's name, value, disk, reservations or sharing are invalid."""
    if not resource.name:
        raise ResourcesError("Empty resource name")
    _check_value(resource)
    if resource.disk is not None:
        _check_disk(resource.name, resource.disk)

    if resource.reservations:
        _check_stack(resource.reservations)
        _check_forms_agree(resource)
    else:
        _check_older_form(resource)

    if resource.shared is not None:
        if resource.name != "disk":
            raise ResourcesError(f"Resource {resource.name} cannot be shared")
        if resource.disk is None or resource.disk.persistence is None:
            raise ResourcesError("Only persistent volumes can be shared")


def _check_value(resource: Resource) -> None:
    """Check that the resource has exactly the one value that its type calls for, and that this value is valid."""
    values = {
        Value.Type.SCALAR: resource.scalar,
        Value.Type.RANGES: resource.ranges,
        Value.Type.SET: resource.set,
    }
    if resource.type not in values:
        raise ResourcesError("Unsupported resource type")
    types_with_value = [value_type for value_type, value in values.items() if value is not None]
    if types_with_value != [resource.type]:
        raise ResourcesError(f"Invalid {resource.type.lower()} resource")

    if resource.scalar is not None:
        value = resource.scalar.value
        if not abs(value) < SCALAR_LIMIT:  # also true for NaN
            raise ResourcesError("Invalid scalar resource")
        # Mesos computes in thousandths. Refuse a negative value, and also a tiny value that would be rounded to zero.
        if value != 0 and to_thousandths(value) <= 0:
            raise ResourcesError("Invalid scalar resource: value <= 0")
    elif resource.ranges is not None:
        _check_ranges(resource.ranges)
    elif resource.set is not None and len(set(resource.set.item)) < len(resource.set.item):
        raise ResourcesError("Invalid set resource: duplicated elements")


def _check_ranges(ranges: Value.Ranges) -> None:
    if any(part.begin > part.end for part in ranges.range):
        raise ResourcesError("Invalid ranges resource: begin > end")
    bounds = sorted((part.begin, part.end) for part in ranges.range)
    if any(next_begin <= end for (_, end), (next_begin, _) in itertools.pairwise(bounds)):
        raise ResourcesError("Invalid ranges resource: overlapping ranges")


def _check_disk(name: str, disk: Disk) -> None:
    """Check a resource's `disk` field, including the disk's source.

    Only the resource named "disk" may have this field.
    """
    if name != "disk":
        raise ResourcesError(f"DiskInfo should not be set for {name} resource")
    if disk.volume is not None and disk.volume.source is not None:
        raise ResourcesError("Expecting 'source' to be unset for the volume of a disk")

    source = disk.source
    if source is None:
        return
    if source.type is Disk.Source.Type.UNKNOWN:
        raise ResourcesError(f"Unsupported 'DiskInfo.Source.Type' in '{format_disk_source(source)}'")
    if source.type in (Disk.Source.Type.BLOCK, Disk.Source.Type.RAW):
        if source.mount is not None:
            raise ResourcesError(f"Mount should not be set for {source.type} disk source")
        if source.path is not None:
            raise ResourcesError(f"Path should not be set for {source.type} disk source")


def _check_older_form(resource: Resource) -> None:
    """Check a reservation that is written only in the older fields `role` and `reservation`."""
    role = UNRESERVED if resource.role is None else resource.role
    check_role(role)

    reservation = resource.reservation
    if reservation is None:
        return
    for name, value in (("type", reservation.type), ("role", reservation.role)):
        if value is not None:
            raise ResourcesError(
                f"'Resource.ReservationInfo.{name}' must not be set for the 'Resource.reservation' field"
            )
    if role == UNRESERVED:
        raise ResourcesError('Invalid reservation: role "*" cannot be dynamically reserved')


def _check_stack(stack: tuple[Reservation, ...]) -> None:
    """Check the stack in `reservations`.

    Every level needs a type and a role. A level after the first must be dynamic, and its role must be a sub-role of the
    previous level's role.
    """
    for reservation in stack:
        if reservation.type is None:
            raise ResourcesError("Invalid reservation: 'Resource.ReservationInfo.type' field must be set.")
        if reservation.role is None:
            raise ResourcesError("Invalid reservation: 'Resource.ReservationInfo.role' field must be set.")
        check_role(reservation.role)
        if reservation.role == UNRESERVED:
            raise ResourcesError('Invalid reservation: role "*" cannot be reserved')

    for parent, refinement in itertools.pairwise(stack):
        if refinement.type is _ReservationType.STATIC:
            raise ResourcesError("Invalid refined reservation: A refined reservation cannot be STATIC")
        if not is_below(refinement.role or "", parent.role or ""):
            raise ResourcesError(
                f"Invalid refined reservation: role '{refinement.role}' is not a refinement of '{parent.role}'"
            )

    if any(reservation.type is _ReservationType.UNKNOWN for reservation in stack):
        raise ResourcesError("Unsupported 'Resource.ReservationInfo.Type'")


def _check_forms_agree(resource: Resource) -> None:
    """Check that the older fields `role` and `reservation`, if they are set, agree with the stack in `reservations`.

    The older fields must not be set if the stack has several levels. With a single level, both forms must name the same
    role. If that level is a dynamic reservation, both forms must also have the same principal and the same labels.
    """
    stack, role, reservation = resource.reservations, resource.role, resource.reservation
    if len(stack) > 1:
        for name, value in (("role", role), ("reservation", reservation)):
            if value is not None:
                raise ResourcesError(
                    f"Invalid resource format: 'Resource.{name}' must not be set if"
                    " there is more than one reservation in 'Resource.reservations'"
                )
        return

    single = stack[0]
    if role is not None and role != single.role:
        raise ResourcesError(
            f"Invalid resource format: 'Resource.role' field with '{role}' does not match the role"
            f" '{single.role}' in 'Resource.reservations'"
        )

    if single.type is _ReservationType.STATIC:
        if reservation is not None:
            raise ResourcesError(
                "Invalid resource format: 'Resource.reservation' must not be set if the single reservation in"
                " 'Resource.reservations' is STATIC"
            )
        return

    if (role is None) != (reservation is None):
        raise ResourcesError(
            "Invalid resource format: 'Resource.role' and 'Resource.reservation' must either be both set or both"
            " not set if the single reservation in 'Resource.reservations' is DYNAMIC"
        )
    if reservation is None:
        return

    if (reservation.principal or "") != (single.principal or ""):
        raise ResourcesError(
            f"Invalid resource format: 'Resource.reservation.principal' field with '{reservation.principal or ''}'"
            f" does not match the principal '{single.principal or ''}' in 'Resource.reservations'"
        )
    # Compare the labels of the older form and the newer form as text.
    old_text = format_labels(reservation.labels) if reservation.labels else "{}"
    new_text = format_labels(single.labels) if single.labels else "{}"
    if old_text != new_text:
        raise ResourcesError(
            f"Invalid resource format: 'Resource.reservation.labels' field with '{old_text}' does not match the labels"
            f" '{new_text}' in 'Resource.reservations'"
        )
