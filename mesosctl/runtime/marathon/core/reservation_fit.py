"""Compares an instance's reservation with an app definition, to find what is missing and what is surplus.

When an app's definition changes, `resizing.py` uses `ReservationFit` to work out how each reservation must change. An
instance's tasks use one part of its reservation. The rest is *idle*, and Marathon sees the idle part only in an offer.

The functions at the end read and update the records that Marathon keeps of an instance's volumes.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterable, Sequence
from random import Random

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.offer_matching import Demand, list_demands
from mesosctl.runtime.marathon.core.offer_resources import ResourcePool, disk_root, size_of, volumes_by_id
from mesosctl.runtime.marathon.core.structs import Goal, Instance, VolumeRecord, VolumeState, safe_id
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.resources.roles import UNRESERVED
from mesosctl.shared.marathon_model import PersistentVolume, Pod, RunSpec
from mesosctl.shared.marathon_model.answers.diagnosis import Shortage
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, defined_sizes, persistent_volumes

_UNRESERVED_ROLES = (UNRESERVED,)
_ADDED_VOLUME_NAMESPACE = uuid.UUID("0c6b1f0e-6f0b-4a43-8d0c-3b8f2f1d7e52")
"""The UUID namespace for the ids of volumes that are added to an existing reservation."""


class ReservationFit:
    """Works out how an instance's reservation must change to fit the definition `spec`.

    The constructor computes everything. `idle` is the part of the reservation that no task uses. `free` has the agent's
    unreserved resources. `role` is the Mesos role for which Marathon reserves resources.

    Each need is met from `idle` first and then from `free`. The resources taken from `free` are listed in `to_reserve`.
    Needs that cannot be met are listed in `shortages` and `missing_ports`.
    """

    def __init__(
        self,
        instance: Instance,
        spec: RunSpec,
        idle: Iterable[Resource],
        free: ResourcePool,
        role: str,
        random: Random,
    ) -> None:
        self._own_roles = (role,)
        self._random = random
        self.surplus = ResourcePool(idle, reserved=True)
        """The part of `idle` that the definition does not need."""
        self.free = free.copy()
        """The unreserved resources that remain once `to_reserve` is reserved."""
        self.to_reserve: list[Resource] = []
        self.disks: dict[str, Resource] = {}
        """Reserved, idle disk space with which a volume can be enlarged or created, by the volume's name."""
        self.shortages: list[Shortage] = []
        self.missing_ports: list[int] = []
        """The ports that are not available. 0 stands for any port."""

        existing = {volume.path: volume for volume in recorded_volumes(instance)}
        for name, volume in persistent_volumes(spec):
            self._allocate_disk(name, volume, existing.get(name))

        # The resources of the running tasks are part of the reservation already, so only the difference must be found.
        needed, used = list_demands(spec), _list_demands_in_use(instance)
        for name in ("cpus", "mem", "disk", "gpus"):
            self._allocate_scalar(name, _sum_demands(needed, name) - _sum_demands(used, name))

        held_ports = {port for task in instance.tasks if not task.condition.terminal for port in task.host_ports}
        self._allocate_ports([port for demand in needed for port in demand.ports if port is not None], held_ports)

    @property
    def lacks_room(self) -> bool:
        """Whether the agent has too few resources or ports for the definition."""
        return bool(self.shortages or self.missing_ports)

    def _allocate_disk(self, name: str, volume: PersistentVolume, existing: VolumeRecord | None) -> None:
        """Set aside the disk space that a volume needs beyond its existing size, or record a shortage."""
        if existing:
            missing_size, disk_directory = volume.size - existing.size, existing.root
        else:
            missing_size, disk_directory = volume.size, ""
        if missing_size <= 0:
            return

        # A volume of the type "root" is on the agent's default disk. A volume of another type needs all its space on a
        # single additional disk. An existing volume can only grow on the disk that it is on.
        if volume.type == "root":
            if idle := self._allocate_scalar("disk", missing_size):
                self.disks[name] = idle[0]
        elif disk := self.surplus.take_disk(replace(volume, size=missing_size), self._own_roles, disk_directory):
            self.disks[name] = disk
        elif disk := self.free.take_disk(replace(volume, size=missing_size), _UNRESERVED_ROLES, disk_directory):
            self.to_reserve.append(disk)
        else:
            self.shortages.append(
                Shortage("disk", missing_size, self.free.largest_disk(volume, _UNRESERVED_ROLES, disk_directory))
            )

    def _allocate_scalar(self, name: str, amount: float) -> Sequence[Resource]:
        """Set aside an amount of a scalar resource, or record a shortage. Return the part that is already reserved."""
        if amount <= 0:
            return ()
        reserved = min(amount, self.surplus.total(name, self._own_roles))
        missing = round(amount - reserved, 3)
        if (taken := self.free.take_scalar(name, missing, _UNRESERVED_ROLES)) is None:
            self.shortages.append(Shortage(name, missing, self.free.total(name, _UNRESERVED_ROLES)))
        self.to_reserve += taken or ()
        return self.surplus.take_scalar(name, reserved, self._own_roles) or ()

    def _allocate_ports(self, needed: Sequence[int], held: set[int]) -> None:
        """Set aside the `needed` ports, and record any that are missing.

        In `needed`, 0 stands for any port. `held` are the ports of the instance's running tasks. They are in the
        reservation already, so they need not be found.
        """
        fixed = set(needed) - {0}
        # Each 0 needs one arbitrary port. The held ports that are not needed as fixed ports can serve for that.
        any_port_count = needed.count(0) - len(held - fixed)
        ports_to_find = sorted(fixed - held) + [0] * any_port_count

        for port in ports_to_find:
            if self.surplus.take_ports([port], self._own_roles, self._random):
                continue
            if taken := self.free.take_ports([port], _UNRESERVED_ROLES, self._random):
                _numbers, resources = taken
                self.to_reserve += resources
            else:
                self.missing_ports.append(port)


def _list_demands_in_use(instance: Instance) -> Sequence[Demand]:
    """Return the resources needed by the instance's tasks that have not ended, and by a pod's executor."""
    if instance.task is None:
        return ()
    if not isinstance(instance.app, Pod):
        return list_demands(instance.app)
    executor, *containers = list_demands(instance.app)
    pairs = zip(containers, instance.tasks, strict=True)
    return (executor, *(demand for demand, task in pairs if not task.condition.terminal))


def _sum_demands(demands: Iterable[Demand], name: str) -> float:
    return float(sum(round(getattr(demand, name), 3) for demand in demands))


# The records of volumes.


def recorded_volumes(instance: Instance) -> tuple[VolumeRecord, ...]:
    """Return the records of the instance's volumes. A record's `path` is the name of its volume.

    Records that were written before mesosctl 0.5 have no size. For such a record, the size is taken from the definition
    that the instance last ran.
    """
    sizes = defined_sizes(instance.app)
    volumes = instance.reservation.volumes if instance.reservation else ()
    return tuple(volume if volume.size else replace(volume, size=sizes.get(volume.path, 0)) for volume in volumes)


def existing_sizes(instances: Iterable[Instance]) -> VolumeSizes:
    """Return the largest size of each volume among these instances, by the volume's name.

    Instances that are being removed, and volumes that could not be created, are left out.
    """
    sizes: dict[str, int] = {}
    for instance in instances:
        for volume in recorded_volumes(instance):
            if instance.goal is not Goal.DECOMMISSIONED and volume.state is not VolumeState.UNUSABLE:
                sizes[volume.path] = max(volume.size, sizes.get(volume.path, 0))
    return sizes


def make_added_volume(instance: Instance, name: str) -> VolumeRecord:
    """Return the record of a volume that is added to the instance's existing reservation.

    The volume's id is derived from the reservation's id and the volume's name. So if another Marathon server becomes
    the leader meanwhile, it computes the same id, and does not create the volume twice.
    """
    assert instance.reservation
    unique = uuid.uuid5(_ADDED_VOLUME_NAMESPACE, f"{instance.reservation.id}#{name}")
    return VolumeRecord(name, f"{safe_id(instance.app_id)}#{name}#{unique}", state=VolumeState.UNUSED)


def find_offered_volumes(
    instance: Instance, spec: RunSpec, idle: Iterable[Resource]
) -> tuple[VolumeRecord, ...] | None:
    """Return the records of a stopped instance's volumes, updated with each volume's size and disk from an offer.

    `idle` is the part of the instance's reservation that is in the offer. A volume that a task has used may hold data.
    If the offer lacks such a volume, return None. A volume that was never used is included only if it is in the offer
    and `spec` still defines it.
    """
    offered, defined = volumes_by_id(idle), defined_sizes(spec)
    records = {volume.path: volume for volume in recorded_volumes(instance)}
    records |= {name: make_added_volume(instance, name) for name in defined if name not in records}

    volumes = []
    for record in records.values():
        resource, is_used = offered.get(record.id), record.state is VolumeState.USED
        if resource is None and is_used:
            return None
        if resource and (is_used or record.path in defined):
            volumes.append(replace(record, size=size_of(resource), root=disk_root(resource)))
    return tuple(volumes)


def with_volumes(instance: Instance, volumes: Iterable[VolumeRecord]) -> Instance:
    if instance.reservation is None:
        return instance
    return replace(instance, reservation=replace(instance.reservation, volumes=tuple(volumes)))
