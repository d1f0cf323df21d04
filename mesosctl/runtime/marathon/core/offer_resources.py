"""Takes resources from a Mesos offer, reserves resources, and releases reservations.

`ResourcePool` holds what is left of an offer while Marathon places instances on the offer. In a launch, the master
accepts a resource only if its role and other fields are the same as in the offer. So the pool changes nothing but the
amounts.

The second half of the module serves apps with persistent volumes. Each instance of such an app has a dynamic
reservation: resources that Marathon has asked the master to set aside on one agent. A reservation carries two labels.
`marathon_framework_id` is the id of the framework that made the reservation. `marathon_task_id` is the reservation's
id, which is copied from the instance's first task and stays the same for later tasks. When the master offers a
reservation that no instance needs any more, Marathon destroys the volumes and unreserves the resources. See
docs/persistent-volumes.md of the original Marathon.
"""

from __future__ import annotations

import uuid
from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from random import Random
from typing import NamedTuple

import msgspec

from mesosctl.runtime.marathon.core.structs import Reservation, VolumeRecord, safe_id
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.basics import Label, Labels
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource, Value, Volume
from mesosctl.runtime.resources.amounts import Ranges, to_thousandths
from mesosctl.runtime.resources.roles import UNRESERVED
from mesosctl.shared.marathon_model import (
    Group,
    PersistentVolume,
    RunSpec,
    Violation,
    allows,
    collect_run_specs,
    make_reservation_violation,
)
from mesosctl.shared.marathon_model.volume_changes import persistent_volumes

_FRAMEWORK_ID_LABEL = "marathon_framework_id"
_RESERVATION_ID_LABEL = "marathon_task_id"
_replace = msgspec.structs.replace
_Operation = Offer.Operation
ReservedResources = Mapping[str, tuple[Resource, ...]]
"""Reserved resources, by the id of their reservation."""


class _Part(NamedTuple):
    """One offered resource, and the amount that is `left`.

    `left` is a number of thousandths for a scalar such as CPUs, and `Ranges` for ports.
    """

    resource: Resource
    left: int | Ranges
    name: str
    role: str
    """The role that the resource is reserved for, or `*` if it is unreserved."""


class ResourcePool:
    """The unused resources of an offer. Each `take_` method removes the resources that it returns from the pool.

    Revocable resources and persistent volumes are never in a pool.
    """

    def __init__(self, resources: Iterable[Resource], *, reserved: bool = False) -> None:
        """Build a pool from `resources`.

        By default, the pool leaves out the dynamically reserved resources. With `reserved=True`, the pool gets only
        those resources, and then represents one reservation without its volumes.
        """
        self._parts: list[_Part] = []
        for resource in resources:
            if resource.revocable is not None or _is_volume(resource):
                continue
            if _is_dynamically_reserved(resource) is reserved and (amount := _get_amount(resource)):
                self._parts.append(_Part(resource, amount, _get_qualified_name(resource), _get_reserved_role(resource)))
        self.reserved = reserved
        # Sort the unreserved resources last, so that resources reserved for a role are used first.
        self._parts.sort(key=lambda part: part.role == UNRESERVED)

    def copy(self) -> ResourcePool:
        pool = ResourcePool((), reserved=self.reserved)
        pool._parts = list(self._parts)
        return pool

    def resources(self) -> tuple[Resource, ...]:
        """Return everything that is left in the pool."""
        return tuple(
            _replace(part.resource, scalar=Value.Scalar(part.left / 1000))
            if isinstance(part.left, int)
            else _replace(part.resource, ranges=_to_ranges_message(part.left))
            for part in self._parts
        )

    def has_any_for(self, roles: Collection[str]) -> bool:
        """Return whether the pool has anything that these roles may use."""
        return any(part.role in roles for part in self._parts)

    def has(self, name: str) -> bool:
        return any(part.name == name for part in self._parts)

    def total(self, name: str, roles: Collection[str]) -> float:
        """Return how much of a scalar resource these roles may use."""
        amounts = (self._parts[index].left for index in self._find_parts(name, roles))
        thousandths = sum(amount for amount in amounts if isinstance(amount, int))
        return thousandths / 1000

    def take_scalar(self, name: str, amount: float, roles: Collection[str]) -> tuple[Resource, ...] | None:
        """Take an amount of a scalar resource, reserved parts first, and return the portions taken.

        If there is not enough, take nothing and return None.
        """
        missing = to_thousandths(amount)
        if not missing:
            return ()

        parts, taken = list(self._parts), []
        for index in self._find_parts(name, roles):
            part = parts[index]
            assert isinstance(part.left, int)
            portion = min(part.left, missing)
            parts[index] = part._replace(left=part.left - portion)
            missing -= portion
            taken.append(_replace(part.resource, scalar=Value.Scalar(portion / 1000)))
            if not missing:
                self._parts = [part for part in parts if part.left]
                return tuple(taken)
        return None

    def take_disk(self, volume: PersistentVolume, roles: Collection[str], root: str = "") -> Resource | None:
        """Take the disk space for a persistent volume from a single disk, and return that space.

        A volume of the type `mount` takes a whole disk, because Mesos cannot divide such a disk. `root` is a directory
        on the agent. If it is given, only the disk at that directory is considered. If no disk is suitable, take
        nothing and return None.
        """
        # The pool counts in thousandths.
        min_size = volume.size * 1000
        for index in self._find_disk_parts(volume, roles, root):
            part = self._parts[index]
            assert isinstance(part.left, int)
            size = part.left if volume.type == "mount" else min_size
            max_size = volume.maxSize * 1000 if volume.maxSize is not None else size
            if min_size <= size <= min(part.left, max_size):
                parts = list(self._parts)
                parts[index] = part._replace(left=part.left - size)
                self._parts = [remainder for remainder in parts if remainder.left]
                return _replace(part.resource, scalar=Value.Scalar(size / 1000))
        return None

    def largest_disk(self, volume: PersistentVolume, roles: Collection[str], root: str) -> float:
        """Return the size of the largest disk that `take_disk` would consider for this volume."""
        sizes = (self._parts[index].left for index in self._find_disk_parts(volume, roles, root))
        return max((size for size in sizes if isinstance(size, int)), default=0) / 1000

    def _find_disk_parts(self, volume: PersistentVolume, roles: Collection[str], root: str) -> Iterator[int]:
        """Yield the indexes of the disks that have the volume's type and meet the volume's constraints.

        If `root` is not empty, the disk must also be at that directory of the agent.
        """
        for index in self._find_parts("disk" if volume.type == "root" else f"disk:{volume.type}", roles):
            path = disk_root(self._parts[index].resource)
            # A volume's constraints are compared with the disk's path. They do not depend on other instances.
            if root in ("", path) and all(allows(constraint, path, ()) for constraint in volume.constraints):
                yield index

    def take_ports(
        self, requested: Iterable[int], roles: Collection[str], random: Random
    ) -> tuple[list[int], list[Resource]] | None:
        """Take the requested ports. A requested port of 0 means any free port, chosen at random.

        Return the port numbers in the order of the request, and the resources that hold them. If any port is
        unavailable, take nothing and return None.
        """
        requested = list(requested)
        fixed = [port for port in requested if port]
        has_duplicates = len(set(fixed)) < len(fixed)
        if has_duplicates:
            return None

        free = {
            index: left
            for index in self._find_parts("ports", roles)
            if isinstance(left := self._parts[index].left, Ranges)
        }
        if len(requested) > sum(map(len, free.values())):
            return None

        # From each part, take the fixed ports that the part contains, and then as many random ports as are still
        # needed.
        missing_fixed = _as_ranges(fixed)
        chosen: list[int] = []
        parts, taken = list(self._parts), []
        for index, available in free.items():
            left = available - missing_fixed
            missing_fixed = missing_fixed - available
            random_count = len(requested) - len(fixed) - len(chosen)
            random_ports = _pick_random_ports(left, random_count, random)
            chosen += random_ports
            left -= _as_ranges(random_ports)
            parts[index] = parts[index]._replace(left=left)
            if used := available - left:
                taken.append(_replace(parts[index].resource, ranges=_to_ranges_message(used)))
        if missing_fixed:
            return None

        self._parts = [part for part in parts if part.left]
        unassigned = iter(chosen)
        return [port or next(unassigned) for port in requested], taken

    def _find_parts(self, name: str, roles: Collection[str]) -> list[int]:
        """Return the indexes of the parts with this name that these roles may use."""
        return [i for i, part in enumerate(self._parts) if part.name == name and part.role in roles]


def _get_qualified_name(resource: Resource) -> str:
    """Return the resource's name, such as `cpus` or `disk`.

    An agent can have disks in addition to its default disk. Their name includes their type: `disk:path` or
    `disk:mount`.
    """
    source = resource.disk.source if resource.disk else None
    return f"{resource.name}:{source.type.value.lower()}" if source else resource.name


def disk_root(disk: Resource) -> str:
    """Return the directory of an agent's additional disk, or "" for the agent's default disk."""
    source = disk.disk.source if disk.disk else None
    location = (source.path or source.mount) if source else None
    return (location.root if location else None) or ""


def size_of(disk: Resource) -> int:
    return int(disk.scalar.value) if disk.scalar else 0


def _get_reserved_role(resource: Resource) -> str:
    if resource.reservations:
        return resource.reservations[-1].role or UNRESERVED
    return resource.role or UNRESERVED


def _is_dynamically_reserved(resource: Resource) -> bool:
    if resource.reservations:
        return resource.reservations[-1].type is Resource.ReservationInfo.Type.DYNAMIC
    return resource.reservation is not None


def _get_amount(resource: Resource) -> int | Ranges | None:
    """Return a resource's amount: thousandths for a scalar, `Ranges` for ranges, and None for a set."""
    if resource.scalar is not None:
        return to_thousandths(resource.scalar.value)
    if resource.ranges is not None:
        return Ranges.from_bounds((part.begin, part.end) for part in resource.ranges.range)
    return None


def _to_ranges_message(ranges: Ranges) -> Value.Ranges:
    return Value.Ranges(tuple(Value.Range(begin, end) for begin, end in ranges.bounds))


def _as_ranges(ports: Iterable[int]) -> Ranges:
    return Ranges.from_bounds((port, port) for port in ports)


def _pick_random_ports(free: Ranges, count: int, random: Random) -> list[int]:
    """Return up to `count` of the free ports. The choice is random, so that a recently freed port is seldom reused."""
    # Number the free ports from 0, across all ranges, and draw from these positions. `ends` has the number of free
    # ports up to the end of each range. For the ranges 10-12 and 20-21, it is [3, 5].
    ends = list(accumulate(end - begin + 1 for begin, end in free.bounds))
    ports = []
    for position in random.sample(range(len(free)), min(count, len(free))):
        index = bisect_right(ends, position)
        _, last_port = free.bounds[index]
        distance_from_last = ends[index] - 1 - position
        ports.append(last_port - distance_from_last)
    return ports


# Reservations and persistent volumes.


def find_reservation_violations(old: Group, new: Group, options: Options) -> Iterator[Violation]:
    """Yield a validation error for each new or changed app with volumes, if this Marathon cannot run such apps.

    Marathon needs a role to reserve resources, and a principal to destroy volumes. `old` and `new` are the trees of all
    definitions before and after the change. An app with persistent volumes is called `resident`.
    """
    if options.role != UNRESERVED and options.principal is not None:
        return
    before = collect_run_specs(old)
    for id, spec in collect_run_specs(new).items():
        if spec is not before.get(id) and spec.resident:
            yield make_reservation_violation(spec)


def group_reserved_resources(offer: Offer, framework_id: str) -> dict[str, tuple[Resource, ...]]:
    """Return the resources of an offer that this framework has reserved, by the id of their reservation."""
    by_reservation: dict[str, tuple[Resource, ...]] = {}
    for resource in offer.resources:
        labels = _get_reservation_labels(resource)
        if _RESERVATION_ID_LABEL in labels and labels.get(_FRAMEWORK_ID_LABEL) == framework_id:
            by_reservation[labels[_RESERVATION_ID_LABEL]] = (
                *by_reservation.get(labels[_RESERVATION_ID_LABEL], ()),
                resource,
            )
    return by_reservation


def new_reservation(spec: RunSpec, task_id: str, disks: Sequence[Resource], random: Random) -> Reservation:
    """Return the record of a new reservation, with a new persistent volume on each of `disks`.

    `task_id` is the id of the instance's first task, and becomes the id of the reservation.
    """
    name = safe_id(spec.id)
    volumes = (
        VolumeRecord(
            path,
            f"{name}#{path}#{uuid.UUID(int=random.getrandbits(128), version=4)}",
            size=size_of(disk),
            root=disk_root(disk),
        )
        for (path, _), disk in zip(persistent_volumes(spec), disks, strict=True)
    )
    return Reservation(task_id, tuple(volumes))


def mark_as_reserved(
    resources: Iterable[Resource], id: str, framework_id: str, role: str, principal: str
) -> list[Resource]:
    """Return copies of the resources that are marked as reserved, and labelled with `id` and `framework_id`.

    `id` is the id of the reservation.
    """
    labels = Labels((Label(_FRAMEWORK_ID_LABEL, framework_id), Label(_RESERVATION_ID_LABEL, id)))
    info = Resource.ReservationInfo(principal=principal, labels=labels)
    return [_replace(resource, role=role, reservation=info) for resource in resources]


def make_volume(disk: Resource, record: VolumeRecord, principal: str) -> Resource:
    """Return the resource that describes a persistent volume on this reserved disk."""
    info = Resource.DiskInfo(
        persistence=Resource.DiskInfo.Persistence(record.id, principal),
        volume=Volume(mode=Volume.Mode.RW, container_path=record.path),
        source=disk.disk.source if disk.disk else None,
    )
    return _replace(disk, disk=info)


def volumes_by_id(resources: Iterable[Resource]) -> dict[str, Resource]:
    """Return the persistent volumes among these resources, by their id."""
    return {id: resource for resource in resources if (id := _get_volume_id(resource))}


def find_volumes(resources: Iterable[Resource], reservation: Reservation) -> list[Resource] | None:
    """Return the reservation's volumes among these resources, or None if any volume is missing.

    The result has the order of `reservation.volumes`.
    """
    by_id = volumes_by_id(resources)
    if any(record.id not in by_id for record in reservation.volumes):
        return None
    return [by_id[record.id] for record in reservation.volumes]


def make_reserve_operations(plain: Sequence[Resource], volumes: Sequence[Resource]) -> list[Offer.Operation]:
    """Return the operations that reserve the `plain` resources and the volumes' disks, and create the volumes.

    `plain` are the resources that are not volumes. Both arguments must have passed through `mark_as_reserved`.
    """
    disks = [_without_volume(volume) for volume in volumes]
    operations = [_Operation(type=_Operation.Type.RESERVE, reserve=_Operation.Reserve(resources=(*plain, *disks)))]
    if volumes:
        operations.append(_Operation(type=_Operation.Type.CREATE, create=_Operation.Create(tuple(volumes))))
    return operations


def make_release_operations(resources: Iterable[Resource]) -> Iterator[Offer.Operation]:
    """Yield the operations that destroy the volumes among these resources, and then unreserve all the resources."""
    everything = tuple(resources)
    if volumes := tuple(resource for resource in everything if _is_volume(resource)):
        yield _Operation(type=_Operation.Type.DESTROY, destroy=_Operation.Destroy(volumes))
    plain = tuple(map(_without_volume, everything))
    yield _Operation(type=_Operation.Type.UNRESERVE, unreserve=_Operation.Unreserve(plain))


def _is_volume(resource: Resource) -> bool:
    return resource.disk is not None and resource.disk.persistence is not None


def _without_volume(resource: Resource) -> Resource:
    """Return the bare disk space of a persistent volume. Any other resource is returned as it is."""
    if not _is_volume(resource):
        return resource
    source = resource.disk.source if resource.disk else None
    return _replace(resource, disk=Resource.DiskInfo(source=source) if source else None)


def _get_volume_id(resource: Resource) -> str | None:
    return resource.disk.persistence.id if resource.disk and resource.disk.persistence else None


def _get_reservation_labels(resource: Resource) -> dict[str, str]:
    info = resource.reservations[-1] if resource.reservations else resource.reservation
    labels = info.labels.labels if info and info.labels else ()
    return {label.key: label.value or "" for label in labels}
