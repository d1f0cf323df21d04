"""Checks whether a framework or an operator is authorized for an operation on reservations or persistent volumes.

This module works out which actions of the ACLs, such as `reserve_resources`, an operation needs. It also keeps callers
from creating reservations and volumes in another principal's name.

The functions accept both formats of a `Resource`: a list of `reservations`, or the older `role` with one `reservation`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource

_Type = Offer.Operation.Type
_ACTION_PHRASES = {
    "reserve_resources": "reserve resources",
    "unreserve_resources": "unreserve resources",
    "create_volumes": "create persistent volumes",
    "destroy_volumes": "destroy persistent volumes",
    "resize_volumes": "resize a volume",
}
"""The words for each ACL action in a "Not authorized to …" message."""


def list_required_permissions(operation: Offer.Operation) -> Iterator[tuple[str, str]]:
    """Yield the (action, object) pairs that the ACLs must allow for an operation.

    For reserving, creating and resizing, the object is the resource's role. For unreserving and destroying, the object
    is the principal who made the reservation or the volume.
    """
    match operation.type:
        case _Type.RESERVE if operation.reserve:
            # `source` lists existing reservations that this RESERVE replaces. So the caller must also be allowed to
            # unreserve those reservations.
            for resource in operation.reserve.source:
                if resource.reservations or resource.reservation:
                    yield "unreserve_resources", _get_reservation_principal(resource)
            for resource in operation.reserve.resources:
                yield "reserve_resources", _get_reserved_role(resource)
        case _Type.UNRESERVE if operation.unreserve:
            for resource in operation.unreserve.resources:
                yield "unreserve_resources", _get_reservation_principal(resource)
        case _Type.CREATE if operation.create:
            for resource in operation.create.volumes:
                yield "create_volumes", _get_reserved_role(resource)
        case _Type.DESTROY if operation.destroy:
            for resource in operation.destroy.volumes:
                yield "destroy_volumes", _get_volume_principal(resource)
        case _Type.GROW_VOLUME if operation.grow_volume:
            yield "resize_volumes", _get_reserved_role(operation.grow_volume.volume)
        case _Type.SHRINK_VOLUME if operation.shrink_volume:
            yield "resize_volumes", _get_reserved_role(operation.shrink_volume.volume)


def collect_reserved_roles(resources: Iterable[Resource]) -> set[str]:
    """Return the roles for which `resources` are reserved.

    The master uses this to find the roles of the static reservations of an agent that registers.
    """
    return {_get_reserved_role(resource) for resource in resources} - {"*"}


def validate_permission(operation: Offer.Operation, permit: Permit) -> str | None:
    """Return an error message if `permit` does not allow this operation, and otherwise None."""
    for action, value in list_required_permissions(operation):
        if not permit.allows(action, value):
            return f"Not authorized to {_ACTION_PHRASES[action]} as '{permit.principal or 'ANY'}'"
    return None


def validate_creator(operation: Offer.Operation, principal: str | None) -> str | None:
    """Check that new reservations and volumes name the caller's principal. Return an error message, or None.

    `principal` is None if the caller's principal is unknown. In that case nothing is checked.
    """
    if principal is None:
        return None

    reserved = operation.reserve.resources if operation.reserve else ()
    for resource in reserved:
        if (named_principal := _get_reservation_principal(resource)) != principal:
            return (
                f"A reserve operation was attempted by principal '{principal}', but there is a reserved resource in the"
                f" request with principal '{named_principal}' set in `ReservationInfo`"
            )

    volumes = operation.create.volumes if operation.create else ()
    for volume in volumes:
        if (named_principal := _get_volume_principal(volume)) != principal:
            return (
                f"Create volume operation has been attempted by principal '{principal}', but there is a volume in the"
                f" operation with principal '{named_principal}' set in `DiskInfo`"
            )
    return None


def _get_reserved_role(resource: Resource) -> str:
    """Return the role for which a resource is reserved, or "*" if it is unreserved.

    Reservations can be stacked, as for `eng` and then `eng/web`. The last one counts.
    """
    return (resource.reservations[-1].role if resource.reservations else resource.role) or "*"


def _get_reservation_principal(resource: Resource) -> str:
    """Return the principal who made a resource's last reservation, or "" if none is recorded."""
    reservation = resource.reservations[-1] if resource.reservations else resource.reservation
    return (reservation.principal if reservation else None) or ""


def _get_volume_principal(resource: Resource) -> str:
    """Return the principal who created a persistent volume, or "" if none is recorded."""
    persistence = resource.disk.persistence if resource.disk else None
    return (persistence.principal if persistence else None) or ""
