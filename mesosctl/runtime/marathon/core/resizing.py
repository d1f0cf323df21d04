"""Resizes the reservations of instances with persistent volumes when their app's definition changes.

Such an instance runs on resources that are reserved for it on one agent, and is upgraded in place. If the new
definition needs more or fewer resources, `Resizer` answers that agent's offers with these operations:

    while the old task runs     RESERVE what is missing. No old task is stopped until all reservations have room.
    after it has ended          GROW_VOLUME and CREATE, on the reserved disk space. The next offer launches the task.
    once the new task works     UNRESERVE the surplus, when a rollback is no longer likely to need it.

Added resources get the labels of the existing reservation, and so become part of it. This module never destroys a
volume.

Each step is computed from an offer and the definition, and counts as done only when a later offer shows its result. So
no progress has to be stored. A new leader continues from the next offer, and an operation that a failing master has
lost is simply sent again. There is one step per offer, because Apache Mesos does not allow a volume to be used in the
same call that grows it.

The *idle* resources of a reservation are the resources that no task uses. Only these appear in offers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from random import Random

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.obstacles import Obstacle, make_no_room_obstacle, make_refusal_obstacle
from mesosctl.runtime.marathon.core.offer_matching import RemainingOffer, list_demands
from mesosctl.runtime.marathon.core.offer_resources import (
    ResourcePool,
    make_reserve_operations,
    make_volume,
    mark_as_reserved,
    volumes_by_id,
)
from mesosctl.runtime.marathon.core.reservation_fit import (
    ReservationFit,
    find_offered_volumes,
    make_added_volume,
    recorded_volumes,
    with_volumes,
)
from mesosctl.runtime.marathon.core.set_aside import Faults
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.marathon_model import Pod, RunSpec
from mesosctl.shared.marathon_model.volume_changes import defined_sizes

KEEP_SECONDS = 60.0
"""How long a surplus stays reserved after a deployment, in case the user still rolls the deployment back."""
_ATTEMPTS_UNTIL_REFUSED = 3
"""After an operation has been sent this often without effect, the master is assumed to refuse it.

Mesos does not report that it has refused an operation.
"""
_Operation = Offer.Operation


class _ResizeStage(Enum):
    LACKING = auto()
    """No offer has shown yet that the reservation suffices."""
    SUFFICIENT = auto()
    """The reservation suffices, but may have a surplus."""
    EXACT = auto()
    """The reservation suffices, and has no surplus."""


@dataclass
class _Resize:
    """The progress of resizing one reservation, as far as offers have shown it.

    `situation` combines the reservation's id, the task's id, and the needs of the definition. When any of these
    changes, a new `_Resize` replaces this one. `since` is when this `_Resize` began. `obstacle` tells users why the
    reservation cannot grow. `operation` is the type of the last operation that was sent, and `attempts` counts how
    often in a row that type was sent.
    """

    situation: object
    since: float
    stage: _ResizeStage
    obstacle: Obstacle | None = None
    operation: Offer.Operation.Type | None = None
    attempts: int = 0


@dataclass(eq=False, repr=False)
class Resizer:
    """Tracks which reservations do not fit their definition, and produces the operations that resize them.

    `_definition` returns the definition that an instance should run next. `_faults` catches exceptions, so that an
    error with one app does not affect the others. `_want_offers` asks the master for new offers.
    """

    _options: Options
    _clock: Clock
    _instances: Instances
    _definition: Callable[[Instance], RunSpec]
    _random: Random
    _faults: Faults
    _want_offers: Callable[[], None]
    _resizes: dict[str, _Resize] = field(default_factory=dict)
    """The state of each resize, by instance id."""
    _deployed_at: dict[str, float | None] = field(default_factory=dict)
    """For each resident app, when its last deployment ended, or None during a deployment.

    If this Marathon leader has seen no deployment of the app, the value is the time of the first call of `review`.
    """

    @property
    def wants_offers(self) -> bool:
        self._resizes = {id: resize for id, resize in self._resizes.items() if self._instances.get(id)}
        return any(resize.stage is not _ResizeStage.EXACT for resize in self._resizes.values())

    def review(self, app_id: str, *, is_deploying: bool) -> None:
        """Start the resizes that a resident app needs. Call this after any change to the app or its instances.

        Offers are requested when a resize begins, and again after a deployment, to release the surplus.
        """
        instances = [instance for instance in self._instances.list_by_app(app_id) if _is_resizable(instance)]
        for instance in instances:
            known_resize = self._resizes.get(instance.id)
            if known_resize or self._has_changed_needs(instance):
                resize = self._get_or_start_resize(instance)
                if resize is not known_resize:
                    self._want_offers()

        if is_deploying:
            self._deployed_at[app_id] = None
        elif self._deployed_at.get(app_id) is None:
            # The deployment has just ended. Look at the offers now, and again once a surplus may be released.
            self._deployed_at[app_id] = self._clock.monotonic()
            if any(instance.id in self._resizes for instance in instances):
                self._want_offers()
                self._clock.after(KEEP_SECONDS + 1, self._want_offers)

    def forget(self, app_id: str) -> None:
        self._deployed_at.pop(app_id, None)

    def needs_larger_reservation(self, instance: Instance) -> bool:
        """Return whether the instance's reservation is not yet known to suffice for its next definition."""
        resize = self._resizes.get(instance.id)
        return resize is not None and resize.stage is _ResizeStage.LACKING

    def is_growing(self, instance: Instance) -> bool:
        """Return whether an operation to grow the instance's reservation has been sent, and its result is awaited."""
        return self.needs_larger_reservation(instance) and self._resizes[instance.id].operation is not None

    def is_unfinished(self, instance: Instance) -> bool:
        """Return whether the instance's reservation or volumes still have to grow before its next start."""
        sizes = {volume.path: volume.size for volume in recorded_volumes(instance)}
        defined = defined_sizes(self._definition(instance)) if sizes else {}
        return self.needs_larger_reservation(instance) or any(
            size > sizes.get(name, 0) for name, size in defined.items()
        )

    def obstacle(self, instance: Instance) -> Obstacle | None:
        """Return why the instance's reservation cannot grow, if an offer has shown a reason."""
        return self._resizes[instance.id].obstacle if self.needs_larger_reservation(instance) else None

    def seconds_waited(self, instance: Instance) -> float:
        """Return how long the instance has waited for its reservation to grow.

        Call this only for an instance for which `needs_larger_reservation` is true.
        """
        return self._clock.monotonic() - self._resizes[instance.id].since

    def use_offer(
        self, remaining: RemainingOffer, framework_id: str, max_operations: int
    ) -> tuple[RemainingOffer, list[_Operation]]:
        """Take the next step for each reservation on the offer's agent, until there are `max_operations` operations.

        Return the rest of the offer, and the operations. If a reservation is being changed or is still too small, it is
        left out of the returned offer, so that no task is launched on it.
        """
        operations: list[_Operation] = []
        for instance in self._list_instances_on_agent(remaining):
            assert instance.reservation
            if len(operations) >= max_operations:
                break
            with self._faults.contain_errors(instance.app_id, "resize its reservation"):
                free, steps = self._plan_next_step(instance, remaining, framework_id)
                operations += steps
                if steps or self.needs_larger_reservation(instance):
                    reserved = {id: idle for id, idle in remaining.reserved.items() if id != instance.reservation.id}
                    remaining = remaining._replace(pool=free, reserved=reserved)
        return remaining, operations

    def _list_instances_on_agent(self, remaining: RemainingOffer) -> list[Instance]:
        """Return the instances that have idle resources in the offer, or are being resized on the offer's agent."""
        offered = filter(None, map(self._instances.find_by_reservation, remaining.reserved))
        instances = {instance.id: instance for instance in offered}
        for id, resize in self._resizes.items():
            instance = None if resize.stage is _ResizeStage.EXACT else self._instances.get(id)
            if instance and instance.agent and instance.agent.id == remaining.agent.id:
                instances[id] = instance
        return list(filter(_is_resizable, instances.values()))

    def _plan_next_step(
        self, instance: Instance, remaining: RemainingOffer, framework_id: str
    ) -> tuple[ResourcePool, list[_Operation]]:
        """Work out the next operations for one instance's reservation.

        The operations either reserve more, grow and create volumes, or unreserve a surplus. Return the unreserved
        resources that remain in the offer, and the list of operations, which may be empty.
        """
        assert instance.reservation
        reservation_id = instance.reservation.id
        idle = remaining.reserved.get(reservation_id, ())
        synced = self._sync_volumes_with_offer(instance, idle)
        if synced is None:
            return remaining.pool, []

        fit = self._compute_fit(synced, idle, remaining.pool)
        needs_volumes = bool(fit.disks) and synced.task is None
        needs_larger_reservation = fit.lacks_room or bool(fit.to_reserve) or needs_volumes
        surplus = fit.surplus.resources()
        if not (needs_larger_reservation or surplus or synced.id in self._resizes):
            return remaining.pool, []

        resize = self._get_or_start_resize(synced)
        if not needs_larger_reservation:
            self._set_stage(synced, resize, _ResizeStage.SUFFICIENT if surplus else _ResizeStage.EXACT)
            if surplus and self._may_release_surplus(synced):
                unreserve = _Operation(type=_Operation.Type.UNRESERVE, unreserve=_Operation.Unreserve(surplus))
                return remaining.pool, [unreserve]
            return remaining.pool, []

        self._set_stage(synced, resize, _ResizeStage.LACKING)
        # Reserve nothing unless the agent has room for everything.
        if fit.lacks_room:
            resize.obstacle = make_no_room_obstacle(remaining.agent.host, fit.shortages, fit.missing_ports)
            return remaining.pool, []

        if fit.to_reserve:
            options = self._options
            reserved = mark_as_reserved(
                fit.to_reserve, reservation_id, framework_id, options.role, options.principal or ""
            )
            operations = make_reserve_operations(reserved, volumes=())
        else:
            operations = self._make_volume_operations(synced, fit, idle)
        self._count_attempt(resize, operations[0], remaining.agent.host)
        return fit.free, operations

    def _sync_volumes_with_offer(self, instance: Instance, idle: Sequence[Resource]) -> Instance | None:
        """Update a stopped instance's volume records from an offer's `idle` resources, and return the instance.

        An instance with a task is returned unchanged. Return None if this offer must not be used to resize the
        instance.
        """
        if instance.task:
            # An offer may arrive before the status update that reports a task's end. The ended task's resources are
            # then idle, and must not be mistaken for a surplus. If the offer contains one of the instance's volumes,
            # the task has ended. But one container of a pod can end while the volumes stay in use, and the offer does
            # not reveal that. So a pod is skipped unless it is already being resized.
            has_ended = any(volume.id in volumes_by_id(idle) for volume in recorded_volumes(instance))
            may_have_ended_in_part = isinstance(instance.app, Pod) and instance.id not in self._resizes
            return None if has_ended or may_have_ended_in_part else instance

        if instance.suspended and self._deployed_at.get(instance.app_id) is None:
            # A suspended instance is stopped, but keeps its volumes. Do not grow its volumes while a deployment is
            # running. The deployment might still be rolled back, and a volume can never shrink again.
            return None
        if instance.move and instance.hold:
            # The instance is stopped for a move to another agent, and its volumes are being copied.
            return None

        volumes = find_offered_volumes(instance, self._definition(instance), idle)
        if volumes is None:
            return None
        observed = with_volumes(instance, volumes)
        if observed != instance:
            self._instances.put(observed, quiet=True)
        return observed

    def _make_volume_operations(
        self, instance: Instance, fit: ReservationFit, idle: Sequence[Resource]
    ) -> list[_Operation]:
        """Return the operations that grow existing volumes and create new volumes, from reserved disk space."""
        offered = volumes_by_id(idle)
        existing = {volume.path: offered[volume.id] for volume in recorded_volumes(instance)}
        operations = []
        for name, disk in fit.disks.items():
            if name in existing:
                grow = _Operation.GrowVolume(volume=existing[name], addition=disk)
                operations.append(_Operation(type=_Operation.Type.GROW_VOLUME, grow_volume=grow))
            else:
                volume = make_volume(disk, make_added_volume(instance, name), self._options.principal or "")
                operations.append(_Operation(type=_Operation.Type.CREATE, create=_Operation.Create((volume,))))
        return operations

    def _count_attempt(self, resize: _Resize, operation: _Operation, host: str) -> None:
        """Count an attempt to send this operation. After too many attempts, record an obstacle."""
        assert operation.type
        resize.attempts = resize.attempts + 1 if operation.type is resize.operation else 1
        resize.operation = operation.type
        resize.obstacle = (
            make_refusal_obstacle(host, operation.type) if resize.attempts >= _ATTEMPTS_UNTIL_REFUSED else None
        )

    def _set_stage(self, instance: Instance, resize: _Resize, stage: _ResizeStage) -> None:
        """Set the stage of a resize. If the stage has changed, make Marathon decide again what to launch and kill."""
        if stage is not resize.stage:
            resize.stage = stage
            self._instances.report_app_changed(instance.app_id)

    def _may_release_surplus(self, instance: Instance) -> bool:
        """Return whether the new definition has been in place long enough for a surplus to be released."""
        deployed_at = self._deployed_at.get(instance.app_id)
        if deployed_at is None or self._clock.monotonic() - deployed_at < KEEP_SECONDS:
            return False
        if instance.task is None:
            return instance.suspended
        return instance.condition is Condition.RUNNING and self._instances.age(instance.task) >= KEEP_SECONDS

    def _get_or_start_resize(self, instance: Instance) -> _Resize:
        """Return the state of the instance's resize. A new resize begins if `_Resize.situation` has changed."""
        assert instance.reservation
        task_id = instance.task.id if instance.task else None
        situation = (instance.reservation.id, task_id, _summarize_needs(self._definition(instance)))
        resize = self._resizes.get(instance.id)
        if resize is None or resize.situation != situation:
            # Compute the fit for an empty offer. Any need beyond what the instance already uses then shows as a
            # shortage.
            needs_more = self._compute_fit(instance, idle=(), free=ResourcePool(())).lacks_room
            stage = _ResizeStage.LACKING if needs_more else _ResizeStage.SUFFICIENT
            resize = self._resizes[instance.id] = _Resize(situation, self._clock.monotonic(), stage)
        return resize

    def _has_changed_needs(self, instance: Instance) -> bool:
        """Return whether the instance's next definition needs other resources or volumes than it uses now."""
        spec = self._definition(instance)
        return spec is not instance.app and _summarize_needs(spec) != _summarize_needs(instance.app)

    def _compute_fit(self, instance: Instance, idle: Sequence[Resource], free: ResourcePool) -> ReservationFit:
        return ReservationFit(instance, self._definition(instance), idle, free, self._options.role, self._random)


def _is_resizable(instance: Instance) -> bool:
    """Return whether the instance has a reservation on an agent, and is not being removed."""
    return instance.site is not None and instance.goal is not Goal.DECOMMISSIONED


def _summarize_needs(spec: RunSpec) -> object:
    """Return the resources and volume sizes that the definition needs, as a value that is only meant to be compared."""
    return list_demands(spec), defined_sizes(spec)
