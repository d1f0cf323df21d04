"""Validates the offers that a framework accepts, and the operations on reservations and persistent volumes.

A framework sends such operations inside an ACCEPT call, and an operator sends them through the master's operator API.
Each `validate_…` function returns a message that describes the first problem, or None if there is none. Launches are
validated in `tasks.py`, and permissions in `permissions.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from mesosctl.runtime.master.records import Capability, Framework, RegisteredAgent
from mesosctl.runtime.master.records import MasterOffer as OfferRecord
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource, Volume
from mesosctl.runtime.resources import Resources, ResourcesError
from mesosctl.runtime.resources.amounts import SCALAR_LIMIT, to_thousandths

_Type = Offer.Operation.Type
_MAX_FILE_NAME_BYTES = 255


def validate_offers(ids: Sequence[str], offers: Mapping[str, OfferRecord], framework: Framework) -> str | None:
    """Return why the framework cannot accept the offers with these ids together, or None.

    `offers` has all of the master's outstanding offers. The ids must be distinct, and each must name an outstanding
    offer to this framework. All the named offers must be for the same role and the same agent.
    """
    seen: set[str] = set()
    for offer_id in ids:
        if offer_id in seen:
            return f"Duplicate offer {offer_id} in offer list"
        seen.add(offer_id)

    for offer_id in ids:
        if offer_id not in offers:
            return f"Offer {offer_id} is no longer valid"

    named_offers = [offers[offer_id] for offer_id in ids]
    for offer in named_offers:
        if offer.framework_id != framework.id:
            return (
                f"Offer {offer.id} has invalid framework {offer.framework_id}"
                f" while framework {framework.id} is expected"
            )

    first = named_offers[0]
    for offer in named_offers:
        if offer.role != first.role:
            return (
                f"Aggregated offers must be allocated to the same role. Offer {offer.id} uses role '{offer.role}"
                f" but another is using role '{first.role}"
            )
        if offer.agent_id != first.agent_id:
            return (
                f"Aggregated offers must belong to one single agent. Offer {offer.id} uses agent {offer.agent_id}"
                f" and agent {first.agent_id}"
            )
    return None


def validate_operation(operation: Offer.Operation, framework: Framework | None, agent: RegisteredAgent) -> str | None:
    """Return what is wrong with RESERVE, UNRESERVE, CREATE, DESTROY, GROW_VOLUME or SHRINK_VOLUME, or None.

    `framework` is None if an operator requests the operation. In a framework's operation, the resources must have
    `allocation_info`, which says for which role they were offered.
    """
    try:
        match operation.type:
            case _Type.RESERVE if operation.reserve:
                return _validate_reserve(operation.reserve, framework)
            case _Type.UNRESERVE if operation.unreserve:
                return _validate_unreserve(operation.unreserve)
            case _Type.CREATE if operation.create:
                return _validate_create(operation.create, framework, agent)
            case _Type.DESTROY if operation.destroy:
                return _validate_destroy(operation.destroy, agent)
            case _Type.GROW_VOLUME if operation.grow_volume:
                return _validate_grow(operation.grow_volume)
            case _Type.SHRINK_VOLUME if operation.shrink_volume:
                return _validate_shrink(operation.shrink_volume)
    except ResourcesError as error:
        return f"Invalid resources: Invalid resources: {error}"
    return None


def _validate_reserve(reserve: Offer.Operation.Reserve, framework: Framework | None) -> str | None:
    """Validate a RESERVE, which creates dynamic reservations, or replaces the reservations listed in its `source`.

    A framework may reserve resources only for the role to which they were offered ("allocated"), and the framework must
    have that role. An operator (`framework` is None) may reserve only resources that are not allocated to any role.
    """
    source, target = Resources.from_messages(reserve.source), Resources.from_messages(reserve.resources)
    if source and source.to_unreserved() != target.to_unreserved():
        return (
            "Source and target resources should refer to identical resource quantities:"
            f" {source.to_unreserved()} vs. {target.to_unreserved()}"
        )

    for resource in _parse_separately(reserve.resources):
        if problem := _validate_dynamically_reserved(resource):
            return problem
        if framework is None:
            if resource.allocations():
                return (
                    "A reserve operation was attempted with an allocated resource,"
                    " but the operator API only allows reservations to be made to unallocated resources"
                )
            continue

        # `resource` comes from a single message, so it is reserved for one role and allocated to one role.
        (role,) = resource.reservations()
        (allocated_role,) = resource.allocations()
        if allocated_role != role:
            return (
                f"A reserve operation was attempted for a resource with role '{role}',"
                f" but the resource was allocated to role '{allocated_role}'"
            )
        if role not in framework.roles:
            return (
                f"A reserve operation was attempted for a resource allocated to role '{role}',"
                f" but the framework only has roles '{{ {', '.join(framework.roles)} }}'"
            )
    return None


def _validate_unreserve(unreserve: Offer.Operation.Unreserve) -> str | None:
    """Validate an UNRESERVE: each resource must be dynamically reserved, and must not be a persistent volume."""
    for resource in _parse_separately(unreserve.resources):
        if problem := _validate_dynamically_reserved(resource):
            return problem
        if resource.persistent_volumes():
            return (
                f"A dynamically reserved persistent volume {resource} cannot be unreserved directly."
                " Please destroy the persistent volume first then unreserve the resource"
            )
    return None


def _validate_create(create: Offer.Operation.Create, framework: Framework | None, agent: RegisteredAgent) -> str | None:
    """Validate a CREATE of persistent volumes.

    Each volume needs an id that is unique within its role on the agent. A framework needs the SHARED_RESOURCES
    capability to create a shared volume.
    """
    if problem := _validate_volumes(create.volumes):
        return problem

    taken_keys = {_get_volume_key(resource) for resource in agent.checkpointed}
    for volume in create.volumes:
        role, persistence_id = _get_volume_key(volume)
        if (role, persistence_id) in taken_keys:
            return f"Persistence ID '{persistence_id}' is not unique"
        taken_keys.add((role, persistence_id))

        # The id and the role become directory names, which limits their length. This check must not move into
        # `_validate_volumes`, which also validates DESTROY. An older release of this master may have accepted a longer
        # name, and it must remain possible to destroy that volume.
        for name in (persistence_id, role):
            if len(name.encode()) > _MAX_FILE_NAME_BYTES:
                return f"'{name[:32]}...' names a directory, so it may have at most {_MAX_FILE_NAME_BYTES} bytes"

        if volume.shared and framework and not framework.has_capability(Capability.SHARED_RESOURCES):
            return (
                f"Create volume operation for '{Resources.from_messages([volume])}' has been attempted by framework"
                f" '{framework.id}' with no SHARED_RESOURCES capability"
            )
    return None


def _validate_destroy(destroy: Offer.Operation.Destroy, agent: RegisteredAgent) -> str | None:
    """Validate a DESTROY: each volume must exist on the agent, and no task or executor may be using it."""
    if problem := _validate_volumes(destroy.volumes):
        return problem
    for volume in _parse_separately(destroy.volumes):
        if not agent.total.contains(volume.to_unallocated()):
            return "Persistent volumes not found"
        if any(used.to_unallocated().contains(volume.to_unallocated()) for used in agent.used.values()):
            return "Persistent volumes in use"
    return None


def _validate_grow(grow: Offer.Operation.GrowVolume) -> str | None:
    """Validate a GROW_VOLUME, which adds disk space to a persistent volume that is not shared."""
    for name, resource in (("volume", grow.volume), ("addition", grow.addition)):
        try:
            Resources.from_messages([resource])
        except ResourcesError as error:
            return f"Invalid resource in the 'GrowVolume.{name}' field: {error}"
    if not Resources.from_messages([grow.addition]):
        return "The size of 'GrowVolume.addition' field must be greater than zero"

    if grow.volume.provider_id:
        return "Growing a volume from a resource provider is not supported"
    if problem := _validate_volumes([grow.volume]):
        return f"Invalid persistent volume in the 'GrowVolume.volume' field: {problem}"
    if grow.volume.shared:
        return "Growing a shared persistent volume is not supported"

    # Check that the added disk space matches the volume's disk, by adding the two. The sum is a single item only if
    # both are the same kind of disk, with the same reservation.
    grown_disk = Resources.from_messages([grow.volume]).without_volumes() + Resources.from_messages([grow.addition])
    if len(grown_disk.items()) != 1:
        return "Incompatible resources in the 'GrowVolume.volume' and 'GrowVolume.addition' fields"
    return None


def _validate_shrink(shrink: Offer.Operation.ShrinkVolume) -> str | None:
    """Validate a SHRINK_VOLUME, which takes some, but not all, of the disk space from a persistent volume.

    The volume must not be shared, belong to a resource provider, or be on a MOUNT disk.
    """
    try:
        volume = Resources.from_messages([shrink.volume])
    except ResourcesError as error:
        return f"Invalid resource in the 'ShrinkVolume.volume' field: {error}"

    if not abs(shrink.subtract.value) < SCALAR_LIMIT:  # written this way to reject NaN too
        return "Invalid value of 'ShrinkVolume.subtract'"
    if to_thousandths(shrink.subtract.value) <= 0:
        return "Value of 'ShrinkVolume.subtract' must be greater than zero"
    if shrink.volume.scalar and shrink.volume.scalar.value <= shrink.subtract.value:
        return "Value of 'ShrinkVolume.subtract' must be smaller than volume's size"

    if shrink.volume.provider_id:
        return "Shrinking a volume from a resource provider is not supported"
    if problem := _validate_volumes([shrink.volume]):
        return f"Invalid persistent volume in the 'ShrinkVolume.volume' field: {problem}"
    if volume.select_shared():
        return "Shrinking a shared persistent volume is not supported"
    if shrink.volume.disk and shrink.volume.disk.source and shrink.volume.disk.source.mount:
        return "Shrinking a volume on a MOUNT disk is not supported"
    return None


def _validate_volumes(volumes: Iterable[Resource]) -> str | None:
    """Require that each resource is a writable persistent volume on reserved disk, without a host path."""
    for volume in volumes:
        disk, resources = volume.disk, Resources.from_messages([volume])
        if disk is None:
            return f"Not a persistent volume: Resource {resources} does not have DiskInfo"
        if disk.persistence is None:
            return "Not a persistent volume: 'persistence' is not set in DiskInfo"
        if disk.volume is None:
            return "Not a persistent volume: Expecting 'volume' to be set for persistent volume"
        if disk.volume.mode is Volume.Mode.RO:
            return "Not a persistent volume: Read-only persistent volume not supported"
        if disk.volume.host_path is not None:
            return "Expecting 'host_path' to be unset for persistent volume"
        if not resources:
            return "Not a persistent volume: The size must be greater than zero"
        if resources.select_unreserved():
            return "Persistent volumes cannot be created from unreserved resources"
    return None


def _validate_dynamically_reserved(resource: Resources) -> str | None:
    if all(kind.is_dynamically_reserved for kind, _ in resource.items()):
        return None
    return f"Resource {resource} is not dynamically reserved"


def _parse_separately(resources: Iterable[Resource]) -> list[Resources]:
    """Return a separate `Resources` for each message, except for amounts of zero, which convert nothing.

    Raises ResourcesError if a message is invalid.
    """
    return [parsed for resource in resources if (parsed := Resources.from_messages([resource]))]


def _get_volume_key(resource: Resource) -> tuple[str, str]:
    """Return the role and the persistence id of a volume. This pair is unique on an agent."""
    role = next(iter(Resources.from_messages([resource]).reservations()), "*")
    persistence_id = resource.disk.persistence.id if resource.disk and resource.disk.persistence else ""
    return role, persistence_id
