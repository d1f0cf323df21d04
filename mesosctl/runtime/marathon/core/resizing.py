"""Resizes the reservations of instances with persistent volumes when their app's definition changes.

Such an instance (a *resident* one) runs on resources that are reserved for it on one agent, and is upgraded in place.
If the new definition needs more or less, the launch queue lets `Resizer` answer that agent's offers with these
operations:

    while the old task runs     RESERVE what is missing. No old task is stopped until all reservations have room.
    after it has ended          GROW_VOLUME and CREATE, on the reserved disk space. The next offer launches the task.
    once the new task works     UNRESERVE the surplus, when a rollback is no longer likely to need it.

What is reserved in addition gets the labels of the existing reservation. DESTROY is never sent from here.

Each step follows from an offer and the definition, and counts as done only when a later offer shows its result. So no
progress is stored: a new leader continues, and an operation that was lost with a master is repeated. There is one step
per offer, because Apache Mesos does not allow a volume to be used in the same call that grows it.

The *idle* resources of a reservation are those that no task uses, so that they appear in offers. An *obstacle* is a
reason, shown to users, why a reservation cannot grow.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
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
    reserve,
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
"""How long a surplus stays reserved after a deployment, in case its client still rolls it back."""
_ATTEMPTS_UNTIL_REFUSED = 3
"""An operation that has been sent this often is assumed to be refused, since Mesos does not report refusals."""
_Operation = Offer.Operation


class _Stage(Enum):
    LACKING = auto()
    """No offer has shown yet that the reservation suffices."""
    SUFFICIENT = auto()
    """The reservation suffices, but may have a surplus."""
    EXACT = auto()
    """The reservation suffices, and has no surplus."""


@dataclass
class _Resize:
    """What offers have shown about one reservation.

    It is valid as long as `situation` stays the same: the reservation, the task, and what the definition needs.
    `operation` is the kind that was last sent, and `attempts` counts how often in a row.
    """

    situation: object
    since: float
    stage: _Stage
    obstacle: Obstacle | None = None
    operation: Offer.Operation.Type | None = None
    attempts: int = 0


class Resizer:
    """Tracks which reservations do not fit their definition, and produces the operations that resize them.

    `definition` returns the definition that an instance should run next. `faults` catches exceptions, so that an error
    with one app does not affect the others.
    """

    def __init__(
        self,
        options: Options,
        clock: Clock,
        instances: Instances,
        definition: Callable[[Instance], RunSpec],
        random: Random,
        faults: Faults,
        want_offers: Callable[[], None],
    ) -> None:
        self._options = options
        self._clock = clock
        self._instances = instances
        self._definition = definition
        self._random = random
        self._faults = faults
        self._want_offers = want_offers
        self._resizes: dict[str, _Resize] = {}
        """The state of each resize, by instance id."""
        self._deployed_at: dict[str, float | None] = {}
        """When each resident app's last deployment ended or this Marathon began to lead; None during a deployment."""

    @property
    def wants_offers(self) -> bool:
        self._resizes = {id: resize for id, resize in self._resizes.items() if self._instances.get(id)}
        return any(resize.stage is not _Stage.EXACT for resize in self._resizes.values())

    def review(self, app_id: str, *, is_deploying: bool) -> None:
        """Check a resident app after any change to it or its instances, and ask for the offers that it needs.

        Offers are needed when a resize begins, and again after a deployment, to release the surplus.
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

    def is_lacking(self, instance: Instance) -> bool:
        """Return whether the instance's reservation is not yet known to suffice for its next definition."""
        resize = self._resizes.get(instance.id)
        return resize is not None and resize.stage is _Stage.LACKING

    def is_growing(self, instance: Instance) -> bool:
        """Return whether an operation to grow the instance's reservation has been sent, and its result is awaited."""
        return self.is_lacking(instance) and self._resizes[instance.id].operation is not None

    def is_unfinished(self, instance: Instance) -> bool:
        """Return whether the instance's reservation or volumes still have to grow before its next start.

        If so, only a release of Marathon that supports resizing can start the instance.
        """
        sizes = {volume.path: volume.size for volume in recorded_volumes(instance)}
        defined = defined_sizes(self._definition(instance)) if sizes else {}
        return self.is_lacking(instance) or any(size > sizes.get(name, 0) for name, size in defined.items())

    def obstacle(self, instance: Instance) -> Obstacle | None:
        """Return why the instance's reservation cannot grow, if an offer has shown a reason."""
        return self._resizes[instance.id].obstacle if self.is_lacking(instance) else None

    def seconds_waited(self, lacking: Instance) -> float:
        return self._clock.monotonic() - self._resizes[lacking.id].since

    def use_offer(
        self, remaining: RemainingOffer, framework_id: str, most: int
    ) -> tuple[RemainingOffer, list[_Operation]]:
        """Take the next step for each reservation on the offer's agent, until there are `most` operations.

        Return the rest of the offer, and the operations. The rest leaves out the reservations on which no task may be
        launched yet.
        """
        operations: list[_Operation] = []
        for instance in self._list_instances_on_agent(remaining):
            assert instance.reservation
            if len(operations) >= most:
                break
            with self._faults.contain_errors(instance.app_id, "resize its reservation"):
                free, steps = self._plan_next_step(instance, remaining, framework_id)
                operations += steps
                if steps or self.is_lacking(instance):
                    reserved = {id: idle for id, idle in remaining.reserved.items() if id != instance.reservation.id}
                    remaining = remaining._replace(pool=free, reserved=reserved)
        return remaining, operations

    def _list_instances_on_agent(self, remaining: RemainingOffer) -> list[Instance]:
        """Return the instances that have idle resources in the offer, or are being resized on its agent."""
        offered = filter(None, map(self._instances.find_by_reservation, remaining.reserved))
        instances = {instance.id: instance for instance in offered}
        for id, resize in self._resizes.items():
            instance = None if resize.stage is _Stage.EXACT else self._instances.get(id)
            if instance and instance.agent and instance.agent.id == remaining.agent.id:
                instances[id] = instance
        return list(filter(_is_resizable, instances.values()))

    def _plan_next_step(
        self, instance: Instance, remaining: RemainingOffer, framework_id: str
    ) -> tuple[ResourcePool, list[_Operation]]:
        """Work out the next operations for one instance's reservation.

        They either reserve more, grow and create volumes, or unreserve a surplus. Return the unreserved resources that
        remain in the offer, and the operations, of which there may be none.
        """
        assert instance.reservation
        reservation_id = instance.reservation.id
        idle = remaining.reserved.get(reservation_id, ())
        synced = self._sync_volumes_with_offer(instance, idle)
        if synced is None:
            return remaining.pool, []

        fit = self._compute_fit(synced, idle, remaining.pool)
        needs_volumes = bool(fit.disks) and synced.task is None
        is_lacking = fit.is_short or bool(fit.to_reserve) or needs_volumes
        surplus = fit.surplus.resources()
        if not (is_lacking or surplus or synced.id in self._resizes):
            return remaining.pool, []

        resize = self._get_or_start_resize(synced)
        if not is_lacking:
            self._set_stage(synced, resize, _Stage.SUFFICIENT if surplus else _Stage.EXACT)
            if surplus and self._may_release_surplus(synced):
                unreserve = _Operation(type=_Operation.Type.UNRESERVE, unreserve=_Operation.Unreserve(surplus))
                return remaining.pool, [unreserve]
            return remaining.pool, []

        self._set_stage(synced, resize, _Stage.LACKING)
        # Reserve nothing unless the agent has room for everything.
        if fit.is_short:
            resize.obstacle = make_no_room_obstacle(remaining.agent.host, fit.shortages, fit.missing_ports)
            return remaining.pool, []

        if fit.to_reserve:
            options = self._options
            reserved = reserve(fit.to_reserve, reservation_id, framework_id, options.role, options.principal or "")
            operations = make_reserve_operations(reserved, volumes=())
        else:
            operations = self._make_volume_operations(synced, fit, idle)
        self._count_attempt(resize, operations[0], remaining.agent.host)
        return fit.free, operations

    def _sync_volumes_with_offer(self, instance: Instance, idle: Sequence[Resource]) -> Instance | None:
        """Update a stopped instance's volume records from an offer's `idle` resources, and return the instance.

        An instance with a task is returned unchanged. Return None if nothing should be done for it on this offer.
        """
        if instance.task:
            # If a task's volume is offered, the task has ended, although its status update has not arrived yet.
            # Likewise, some containers of a pod may have ended. What they have freed must not be taken for a surplus.
            has_ended = any(volume.id in volumes_by_id(idle) for volume in recorded_volumes(instance))
            may_have_ended_in_part = isinstance(instance.app, Pod) and instance.id not in self._resizes
            return None if has_ended or may_have_ended_in_part else instance

        if instance.suspended and self._deployed_at.get(instance.app_id) is None:
            # A suspended instance is stopped, but keeps its volumes. A volume that has grown can never shrink again, so
            # these volumes grow only once the deployment has succeeded.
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
        """Return the operations that grow the existing volumes and create the new ones, from reserved disk space."""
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
        """Count that an operation is being sent, and record an obstacle if it has been repeated too often."""
        assert operation.type
        resize.attempts = resize.attempts + 1 if operation.type is resize.operation else 1
        resize.operation = operation.type
        resize.obstacle = (
            make_refusal_obstacle(host, operation.type) if resize.attempts >= _ATTEMPTS_UNTIL_REFUSED else None
        )

    def _set_stage(self, instance: Instance, resize: _Resize, stage: _Stage) -> None:
        """Change the stage of a resize and, if it differs, have the app reconciled."""
        if stage is not resize.stage:
            resize.stage = stage
            self._instances.announce(instance.app_id)

    def _may_release_surplus(self, instance: Instance) -> bool:
        """Return whether the new definition has been in place long enough for a surplus to be released."""
        deployed_at = self._deployed_at.get(instance.app_id)
        if deployed_at is None or self._clock.monotonic() - deployed_at < KEEP_SECONDS:
            return False
        if instance.task is None:
            return instance.suspended
        return instance.condition is Condition.RUNNING and self._instances.age(instance.task) >= KEEP_SECONDS

    def _get_or_start_resize(self, instance: Instance) -> _Resize:
        """Return the state of the instance's resize, starting a new one if its situation has changed."""
        assert instance.reservation
        task_id = instance.task.id if instance.task else None
        situation = (instance.reservation.id, task_id, _summarize_needs(self._definition(instance)))
        resize = self._resizes.get(instance.id)
        if resize is None or resize.situation != situation:
            # With nothing on offer, any need beyond what the instance already uses shows as a shortage.
            needs_more = self._compute_fit(instance, idle=(), free=ResourcePool(())).is_short
            stage = _Stage.LACKING if needs_more else _Stage.SUFFICIENT
            resize = self._resizes[instance.id] = _Resize(situation, self._clock.monotonic(), stage)
        return resize

    def _has_changed_needs(self, instance: Instance) -> bool:
        """Return whether the instance's next definition needs other resources or volumes than its current one."""
        spec = self._definition(instance)
        return spec is not instance.app and _summarize_needs(spec) != _summarize_needs(instance.app)

    def _compute_fit(self, instance: Instance, idle: Sequence[Resource], free: ResourcePool) -> ReservationFit:
        return ReservationFit(instance, self._definition(instance), idle, free, self._options.role, self._random)


def _is_resizable(instance: Instance) -> bool:
    """Return whether the instance has a reservation on an agent, and is not being removed."""
    return instance.site is not None and instance.goal is not Goal.DECOMMISSIONED


def _summarize_needs(spec: RunSpec) -> object:
    """Return everything that a reservation is made for, as a value that is only meant to be compared."""
    return list_demands(spec), defined_sizes(spec)
