"""Checks who may do an operation on resources, and whether it names the right principal."""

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
"""How a refusal words each action of the access control lists."""


def needed(operation: Offer.Operation) -> Iterator[tuple[str, str]]:
    """Yield each action that access control lists must allow for an operation, with its role or principal."""
    match operation.type:
        case _Type.RESERVE if operation.reserve:
            for resource in operation.reserve.source:
                if resource.reservations or resource.reservation:
                    yield "unreserve_resources", _reserved_by(resource)
            for resource in operation.reserve.resources:
                yield "reserve_resources", _role(resource)
        case _Type.UNRESERVE if operation.unreserve:
            for resource in operation.unreserve.resources:
                yield "unreserve_resources", _reserved_by(resource)
        case _Type.CREATE if operation.create:
            for resource in operation.create.volumes:
                yield "create_volumes", _role(resource)
        case _Type.DESTROY if operation.destroy:
            for resource in operation.destroy.volumes:
                yield "destroy_volumes", _created_by(resource)
        case _Type.GROW_VOLUME if operation.grow_volume:
            yield "resize_volumes", _role(operation.grow_volume.volume)
        case _Type.SHRINK_VOLUME if operation.shrink_volume:
            yield "resize_volumes", _role(operation.shrink_volume.volume)


def static_roles(resources: Iterable[Resource]) -> set[str]:
    """Return the roles that `resources` are reserved for. Of an agent's own resources, these are the static ones."""
    return {_role(resource) for resource in resources} - {"*"}


def problem_of_permission(operation: Offer.Operation, permit: Permit) -> str | None:
    """Return the message for a framework that may not do an operation, or None if it may."""
    for action, value in needed(operation):
        if not permit.allows(action, value):
            return f"Not authorized to {_ACTION_PHRASES[action]} as '{permit.principal or 'ANY'}'"
    return None


def problem_of_maker(operation: Offer.Operation, principal: str | None) -> str | None:
    """Return what is wrong if new reservations or volumes name another principal. `principal`: None if unknown."""
    if principal is None:
        return None
    reserved = operation.reserve.resources if operation.reserve else ()
    for resource in reserved:
        if (named := _reserved_by(resource)) != principal:
            return (
                f"A reserve operation was attempted by principal '{principal}', but there is a reserved resource in the"
                f" request with principal '{named}' set in `ReservationInfo`"
            )
    volumes = operation.create.volumes if operation.create else ()
    for volume in volumes:
        if (named := _created_by(volume)) != principal:
            return (
                f"Create volume operation has been attempted by principal '{principal}', but there is a volume in the"
                f" operation with principal '{named}' set in `DiskInfo`"
            )
    return None


def _role(resource: Resource) -> str:
    return (resource.reservations[-1].role if resource.reservations else resource.role) or "*"


def _reserved_by(resource: Resource) -> str:
    reservation = resource.reservations[-1] if resource.reservations else resource.reservation
    return (reservation.principal if reservation else None) or ""


def _created_by(resource: Resource) -> str:
    persistence = resource.disk.persistence if resource.disk else None
    return (persistence.principal if persistence else None) or ""
