"""Offer matching: whether the rest of an offer suffices for an instance, and what the instance takes of it.

Constraints compare an agent's attributes as text, in Mesos' notation.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from enum import StrEnum
from math import inf
from random import Random
from typing import NamedTuple

from mesosctl.runtime import docker_down
from mesosctl.runtime.marathon.core.offer_resources import (
    ReservedResources,
    ResourcePool,
    find_volumes,
    reserved_resources,
    size_of,
)
from mesosctl.runtime.marathon.core.placement import Placement
from mesosctl.runtime.marathon.core.structs import Reservation, TaskAgent
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Attribute, Resource
from mesosctl.runtime.resources.roles import UNRESERVED
from mesosctl.shared.marathon_model import Constraint, Pod, PodContainer, RunSpec, allows
from mesosctl.shared.marathon_model.volume_changes import persistent_volumes

PlacedAgents = Placement | Sequence[TaskAgent]
"""The agents of an app's other instances: counted, or one for each instance."""
_COMPARING = ("UNIQUE", "CLUSTER", "GROUP_BY", "MAX_PER")
"""The operators that look at other instances."""


class Reason(StrEnum):
    """Why an offer does not match, in the order of the launch queue's summary."""

    ROLE = "UnfulfilledRole"
    CONSTRAINT = "UnfulfilledConstraint"
    RESERVATION = "NoCorrespondingReservationFound"
    MAINTENANCE = "AgentMaintenance"
    CPUS = "InsufficientCpus"
    MEMORY = "InsufficientMemory"
    DISK = "InsufficientDisk"
    GPUS = "InsufficientGpus"
    PORTS = "InsufficientPorts"
    SCARCE = "DeclinedScarceResources"
    DOCKER = "DockerDown"


class Demand(NamedTuple):
    """The resources that one container, or a pod's executor, needs. `ports`: host ports, 0 for any, None for none."""

    cpus: float
    mem: float
    disk: float
    gpus: int = 0
    ports: tuple[int | None, ...] = ()


class MatchedResources(NamedTuple):
    """The resources that meet a `Demand`. `ports` has the host port for each of its ports, None for one without."""

    resources: tuple[Resource, ...]
    ports: tuple[int | None, ...]


class Match(NamedTuple):
    """The resources that an instance takes from an offer.

    `allocations` are in the order of `demands`. `volumes` are the disks for persistent volumes, in the definition's
    order; if they are reserved already, the volumes themselves.
    """

    agent: TaskAgent
    allocations: tuple[MatchedResources, ...]
    volumes: tuple[Resource, ...]
    left: ResourcePool

    @property
    def resources(self) -> tuple[Resource, ...]:
        """All resources except the volumes."""
        return tuple(resource for allocation in self.allocations for resource in allocation.resources)

    @property
    def ports(self) -> tuple[int | None, ...]:
        """The host ports of an app, which has a single allocation."""
        return self.allocations[0].ports


class RemainingOffer(NamedTuple):
    """An offer, and what is left of it after the instances that were placed on it."""

    offer: Offer
    agent: TaskAgent
    pool: ResourcePool
    reserved: ReservedResources

    @classmethod
    def of(cls, offer: Offer, framework_id: str = "") -> RemainingOffer:
        return cls(offer, agent_of(offer), ResourcePool(offer.resources), reserved_resources(offer, framework_id))


class Matcher:
    """Matches instances with offers. `region` is the master's: only apps that ask for another region run elsewhere."""

    def __init__(self, options: Options, random: Random) -> None:
        self._options = options
        self._random = random
        self._roles = options.default_accepted_roles or (UNRESERVED, options.role)
        self.region: str | None = None

    def match(
        self,
        app: RunSpec,
        remaining: RemainingOffer,
        placed: PlacedAgents,
        now: float,
        reservation: Reservation | None = None,
    ) -> Match | tuple[Reason, ...]:
        """A match, or the reasons why there is none. `remaining` is not changed.

        An instance with a `reservation` runs on the resources reserved for it, regardless of constraints.
        """
        if reservation:
            return self._match_reserved(app, remaining, now, reservation)
        reasons = set()
        pool = remaining.pool.copy()
        roles = self.roles(app)
        if not pool.any(roles):
            reasons.add(Reason.ROLE)
        if not self._in_region(app, remaining.agent) or not fits(app.constraints, remaining.agent, placed):
            reasons.add(Reason.CONSTRAINT)
        if self.maintenance_left(remaining.offer, now):
            reasons.add(Reason.MAINTENANCE)
        if _lacks_docker(app, remaining.offer):
            reasons.add(Reason.DOCKER)
        if self._wastes_gpus(app, pool):
            reasons.add(Reason.SCARCE)
        volumes = [pool.disk(volume, roles) for _, volume in persistent_volumes(app)]
        if None in volumes:
            reasons.add(Reason.DISK)
        allocations = self._allocate(app, pool, roles, reasons)
        if reasons:
            return _ordered(reasons)
        return Match(remaining.agent, allocations, tuple(filter(None, volumes)), pool)

    def roles(self, app: RunSpec) -> Collection[str]:
        """The roles whose resources a new instance may take."""
        return (UNRESERVED,) if app.resident else app.acceptedResourceRoles or self._roles

    def _match_reserved(
        self, app: RunSpec, remaining: RemainingOffer, now: float, reservation: Reservation
    ) -> Match | tuple[Reason, ...]:
        resources = remaining.reserved.get(reservation.id, ())
        volumes = find_volumes(resources, reservation)
        reasons = set()
        if volumes is None or not resources or not _are_as_defined(app, reservation, volumes):
            reasons.add(Reason.RESERVATION)
        if self.maintenance_left(remaining.offer, now):
            reasons.add(Reason.MAINTENANCE)
        if _lacks_docker(app, remaining.offer):
            reasons.add(Reason.DOCKER)
        allocations = self._allocate(app, ResourcePool(resources, reserved=True), (self._options.role,), reasons)
        if reasons or volumes is None:
            return _ordered(reasons)
        return Match(remaining.agent, allocations, tuple(volumes), remaining.pool)

    def _allocate(
        self, app: RunSpec, pool: ResourcePool, roles: Collection[str], reasons: set[Reason]
    ) -> tuple[MatchedResources, ...]:
        """Take what each demand needs from the pool; add to `reasons` what is missing."""
        needed = demands(app)
        ports = pool.ports([port for need in needed for port in need.ports if port is not None], roles, self._random)
        if ports is None:
            reasons.add(Reason.PORTS)
        numbers = iter(ports[0] if ports else ())
        parts = ResourcePool(ports[1] if ports else (), reserved=pool.reserved)
        allocations = []
        for demand in needed:
            taken: list[Resource] = []
            for name, amount, reason in (
                ("cpus", demand.cpus, Reason.CPUS),
                ("mem", demand.mem, Reason.MEMORY),
                ("disk", demand.disk, Reason.DISK),
                ("gpus", demand.gpus, Reason.GPUS),
            ):
                portions = pool.scalar(name, amount, roles)
                if portions is None:
                    reasons.add(reason)
                taken += portions or ()
            given = tuple(None if port is None else next(numbers, None) for port in demand.ports)
            own = parts.ports([port for port in given if port is not None], roles, self._random)
            allocations.append(MatchedResources((*taken, *(own[1] if own else ())), given))
        return tuple(allocations)

    def maintenance_left(self, offer: Offer, now: float) -> float:
        """Seconds until the agent's maintenance window closes; 0 unless it is open, or opens in `draining_seconds`."""
        if offer.unavailability is None or not self._options.maintenance:
            return 0.0
        start, duration = offer.unavailability.start.nanoseconds / 1e9, offer.unavailability.duration
        end = inf if duration is None else start + duration.nanoseconds / 1e9
        return max(0.0, end - now) if start - self._options.draining_seconds <= now else 0.0

    def _in_region(self, app: RunSpec, agent: TaskAgent) -> bool:
        if self.region is None or agent.region in (None, self.region):
            return True
        return any(constraint.fieldName == "@region" for constraint in app.constraints)

    def _wastes_gpus(self, app: RunSpec, pool: ResourcePool) -> bool:
        """Whether the agent has GPUs that should be kept for apps that need some."""
        behaviour = app.labels.get("GPU_SCHEDULING_BEHAVIOR", self._options.gpu_policy)
        return behaviour == "restricted" and not app.gpus and pool.has("gpus")


def _lacks_docker(spec: RunSpec, offer: Offer) -> bool:
    """Whether the definition has an image, and the agent's Docker engine is down."""
    if not docker_down.marks_offer(offer):
        return False
    if isinstance(spec, Pod):
        return any(container.image for container in spec.containers)
    return bool(spec.container and spec.container.docker)


def _are_as_defined(spec: RunSpec, reservation: Reservation, volumes: Sequence[Resource]) -> bool:
    """Whether none of the definition's volumes has yet to be created or enlarged."""
    sizes = {record.path: size_of(volume) for record, volume in zip(reservation.volumes, volumes, strict=True)}
    return all(sizes.get(name, 0) >= volume.size for name, volume in persistent_volumes(spec))


def demands(spec: RunSpec) -> tuple[Demand, ...]:
    """The demands of an instance: one for an app; for a pod, its executor's and one for each container."""
    if not isinstance(spec, Pod):
        return (Demand(spec.cpus, spec.mem, spec.disk, spec.gpus, spec.host_ports),)
    own = spec.executorResources
    containers = (
        Demand(
            container.resources.cpus,
            container.resources.mem,
            container.resources.disk,
            container.resources.gpus,
            _pod_ports(container),
        )
        for container in spec.containers
    )
    return (Demand(own.cpus, own.mem, own.disk), *containers)


def _pod_ports(container: PodContainer) -> tuple[int | None, ...]:
    return tuple(endpoint.hostPort for endpoint in container.endpoints)


def _ordered(reasons: Collection[Reason]) -> tuple[Reason, ...]:
    return tuple(reason for reason in Reason if reason in reasons)


# Constraints.


def agent_of(offer: Offer) -> TaskAgent:
    """The agent that made an offer."""
    domain = offer.domain.fault_domain if offer.domain else None
    return TaskAgent(
        id=offer.agent_id.value,
        host=offer.hostname,
        region=domain.region.name if domain else None,
        zone=domain.zone.name if domain else None,
        attributes=tuple(attribute for attribute in offer.attributes if attribute != docker_down.ATTRIBUTE),
        address=_address(offer),
    )


def _address(offer: Offer) -> str | None:
    """The IP address with which the agent has registered. Loopback is what a host without a proper name reports."""
    ip = offer.url.address.ip if offer.url else None
    return None if not ip or ip.startswith("127.") or ip in ("::1", "::", "0.0.0.0") else ip


def fits(constraints: Iterable[Constraint], agent: TaskAgent, placed: PlacedAgents) -> bool:
    """Whether an agent may run one more instance."""
    return all(
        allows(constraint, field_value(agent, constraint.fieldName), taken_values(constraint, placed))
        for constraint in constraints
    )


def joins_occupied_group(constraints: Iterable[Constraint], agent: TaskAgent, placed: PlacedAgents) -> bool:
    """Whether a `GROUP_BY` already has an instance in the group of this agent."""
    return any(
        taken_values(constraint, placed)[field_value(agent, constraint.fieldName)]
        for constraint in constraints
        if constraint.operator == "GROUP_BY"
    )


def taken_values(constraint: Constraint, placed: PlacedAgents) -> Counter[str | None]:
    """How many instances have each value of the constraint's field, if its operator asks."""
    taken: Counter[str | None] = Counter()
    if constraint.operator in _COMPARING:
        counted = placed.counted_by(constraint.operator) if isinstance(placed, Placement) else Counter(placed)
        for agent, instances in counted.items():
            taken[field_value(agent, constraint.fieldName)] += instances
    return taken


def field_value(agent: TaskAgent, field: str) -> str | None:
    """The value that a constraint's field has on an agent; None if the agent has no such attribute."""
    match field:
        case "hostname" | "@hostname":
            return agent.host
        case "@region":
            return agent.region
        case "@zone":
            return agent.zone
    return next((_text(attribute) for attribute in agent.attributes if attribute.name == field), None)


def _text(attribute: Attribute) -> str:
    if attribute.text is not None:
        return attribute.text.value
    if attribute.scalar is not None:
        return f"{attribute.scalar.value:.15g}"
    if attribute.ranges is not None:
        return "[" + ",".join(f"{part.begin}-{part.end}" for part in attribute.ranges.range) + "]"
    return "{" + ",".join(attribute.set.item if attribute.set else ()) + "}"
