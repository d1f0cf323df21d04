"""Decides whether an instance of an app or a pod fits into a Mesos offer, and which resources the instance takes.

Marathon calls `Matcher.match` for each offer when it has apps or jobs to launch. That method checks the app's placement
constraints, the agent's state, and the offer's resources. Several instances can be launched on one offer, so only the
resources that are still unused count. The result is a `Match`, or the reasons why the instance does not fit.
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
    group_reserved_resources,
    size_of,
)
from mesosctl.runtime.marathon.core.placement import Placement
from mesosctl.runtime.marathon.core.structs import Reservation, TaskAgent
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Attribute, Resource
from mesosctl.runtime.resources.roles import UNRESERVED
from mesosctl.shared.marathon_model import Constraint, Pod, RunSpec, allows
from mesosctl.shared.marathon_model.volume_changes import persistent_volumes

PlacedAgents = Placement | Sequence[TaskAgent]
"""Where an app's other instances run: either counts by agent (`Placement`), or one agent for each instance."""
_OPERATORS_COMPARING_INSTANCES = ("UNIQUE", "CLUSTER", "GROUP_BY", "MAX_PER")
"""The constraint operators that depend on where the app's other instances are."""


class Reason(StrEnum):
    """Why an offer does not match. Reasons are always reported in the order of these members."""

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
    """The agent has GPUs, which are scarce, so the agent is kept for apps that need GPUs."""
    DOCKER = "DockerDown"


class Demand(NamedTuple):
    """The resources that one container, or a pod's executor, needs.

    `ports` has an entry for each port of the container. The entry is a fixed host port, 0 for any host port, or None if
    the port is not published on the host.
    """

    cpus: float
    mem: float
    disk: float
    gpus: int = 0
    ports: tuple[int | None, ...] = ()


class MatchedResources(NamedTuple):
    """The resources that meet a `Demand`. `ports` has the host port for each entry of `Demand.ports`, or None."""

    resources: tuple[Resource, ...]
    ports: tuple[int | None, ...]


class Match(NamedTuple):
    """The resources that an instance takes from an offer.

    `allocations` has one entry for each of the instance's demands, in the order of `list_demands`. `left` is what
    remains of the offer.

    For a new instance, `volumes` is the disk space on which each persistent volume will be created, in the order of the
    app's definition. For an instance that already has a reservation, `volumes` is the existing volumes.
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
        """The host ports of the instance. This is meant for apps, which have a single allocation, and not for pods."""
        return self.allocations[0].ports


class RemainingOffer(NamedTuple):
    """An offer, and the resources that are left after some instances have been placed on the offer."""

    offer: Offer
    agent: TaskAgent
    pool: ResourcePool
    """The resources that are left, except for those that are dynamically reserved."""
    reserved: ReservedResources
    """The resources that Marathon has reserved for instances with volumes, by reservation id."""

    @classmethod
    def from_offer(cls, offer: Offer, framework_id: str = "") -> RemainingOffer:
        return cls(offer, agent_of(offer), ResourcePool(offer.resources), group_reserved_resources(offer, framework_id))


class Matcher:
    """Matches instances with offers.

    `region` is the master's region. An app runs in another region only if it has a constraint on `@region`.
    """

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
        """Return the resources that an instance of the app would take from the offer, or all reasons against the offer.

        `remaining` is not changed. `placed` tells where the app's other instances run. An instance with persistent
        volumes has a `reservation` after its first launch. Such an instance must run on its reserved resources, so
        constraints are not checked.
        """
        if reservation:
            return self._match_reserved(app, remaining, now, reservation)

        reasons = set()
        pool = remaining.pool.copy()
        roles = self.get_accepted_roles(app)
        if not pool.has_any_for(roles):
            reasons.add(Reason.ROLE)
        is_region_allowed = self._is_region_allowed(app, remaining.agent)
        if not is_region_allowed or not meets_constraints(app.constraints, remaining.agent, placed):
            reasons.add(Reason.CONSTRAINT)
        if self.seconds_until_maintenance_ends(remaining.offer, now):
            reasons.add(Reason.MAINTENANCE)
        if _lacks_docker(app, remaining.offer):
            reasons.add(Reason.DOCKER)
        if self._wastes_gpus(app, pool):
            reasons.add(Reason.SCARCE)

        volumes = [pool.take_disk(volume, roles) for _, volume in persistent_volumes(app)]
        if None in volumes:
            reasons.add(Reason.DISK)
        allocations = self._allocate(app, pool, roles, reasons)

        if reasons:
            return _sort_reasons(reasons)
        return Match(remaining.agent, allocations, tuple(filter(None, volumes)), pool)

    def get_accepted_roles(self, app: RunSpec) -> Collection[str]:
        """Return the roles whose resources a new instance of the app may take."""
        if app.resident:
            # A "resident" app has persistent volumes. It makes its own reservations, from unreserved resources.
            return (UNRESERVED,)
        return app.acceptedResourceRoles or self._roles

    def _match_reserved(
        self, app: RunSpec, remaining: RemainingOffer, now: float, reservation: Reservation
    ) -> Match | tuple[Reason, ...]:
        """Match an instance against the resources and volumes of its own reservation, if they are in the offer."""
        resources = remaining.reserved.get(reservation.id, ())
        volumes = find_volumes(resources, reservation)

        reasons = set()
        if volumes is None or not resources or not _are_volumes_as_defined(app, reservation, volumes):
            reasons.add(Reason.RESERVATION)
        if self.seconds_until_maintenance_ends(remaining.offer, now):
            reasons.add(Reason.MAINTENANCE)
        if _lacks_docker(app, remaining.offer):
            reasons.add(Reason.DOCKER)

        allocations = self._allocate(app, ResourcePool(resources, reserved=True), (self._options.role,), reasons)
        if reasons or volumes is None:
            return _sort_reasons(reasons)
        return Match(remaining.agent, allocations, tuple(volumes), remaining.pool)

    def _allocate(
        self, app: RunSpec, pool: ResourcePool, roles: Collection[str], reasons: set[Reason]
    ) -> tuple[MatchedResources, ...]:
        """Take the resources for each of the app's demands from the pool, and return them.

        For every resource that is lacking, a reason is added to `reasons`.
        """
        # Take the host ports of all demands together. Otherwise a random port for one container could be the fixed port
        # of a later container. The loop below then hands each demand its share.
        app_demands = list_demands(app)
        requested_ports = [port for demand in app_demands for port in demand.ports if port is not None]
        taken_ports = pool.take_ports(requested_ports, roles, self._random)
        if taken_ports is None:
            reasons.add(Reason.PORTS)
        numbers, port_resources = taken_ports or ([], [])
        port_numbers = iter(numbers)
        port_pool = ResourcePool(port_resources, reserved=pool.reserved)

        allocations = []
        for demand in app_demands:
            taken: list[Resource] = []
            for name, amount, reason in (
                ("cpus", demand.cpus, Reason.CPUS),
                ("mem", demand.mem, Reason.MEMORY),
                ("disk", demand.disk, Reason.DISK),
                ("gpus", demand.gpus, Reason.GPUS),
            ):
                portions = pool.take_scalar(name, amount, roles)
                if portions is None:
                    reasons.add(reason)
                taken += portions or ()

            # Give this demand the next port numbers, and the resources that contain those ports.
            host_ports = tuple(None if port is None else next(port_numbers, None) for port in demand.ports)
            demand_ports = port_pool.take_ports([port for port in host_ports if port is not None], roles, self._random)
            if demand_ports:
                _, demand_port_resources = demand_ports
                taken += demand_port_resources
            allocations.append(MatchedResources(tuple(taken), host_ports))
        return tuple(allocations)

    def seconds_until_maintenance_ends(self, offer: Offer, now: float) -> float:
        """Return the seconds until the agent's maintenance window closes, or 0 if the agent may be used now.

        Marathon stops using the agent `draining_seconds` before the window opens. If Marathon's option `maintenance` is
        off, maintenance windows are ignored.
        """
        if offer.unavailability is None or not self._options.maintenance:
            return 0.0
        start, duration = offer.unavailability.start.nanoseconds / 1e9, offer.unavailability.duration
        end = inf if duration is None else start + duration.nanoseconds / 1e9
        return max(0.0, end - now) if start - self._options.draining_seconds <= now else 0.0

    def _is_region_allowed(self, app: RunSpec, agent: TaskAgent) -> bool:
        """Return whether the agent is in the master's region, or the app has a constraint on `@region`."""
        if self.region is None or agent.region in (None, self.region):
            return True
        return any(constraint.fieldName == "@region" for constraint in app.constraints)

    def _wastes_gpus(self, app: RunSpec, pool: ResourcePool) -> bool:
        """Return whether the app needs no GPU, although the agent has GPUs and is kept for apps that need GPUs."""
        behaviour = app.labels.get("GPU_SCHEDULING_BEHAVIOR", self._options.gpu_policy)
        return behaviour == "restricted" and not app.gpus and pool.has("gpus")


def _lacks_docker(spec: RunSpec, offer: Offer) -> bool:
    """Return whether the definition needs a Docker image, and the agent's Docker engine is down."""
    if not docker_down.marks_offer(offer):
        return False
    if isinstance(spec, Pod):
        return any(container.image for container in spec.containers)
    return bool(spec.container and spec.container.docker)


def _are_volumes_as_defined(spec: RunSpec, reservation: Reservation, volumes: Sequence[Resource]) -> bool:
    """Return whether every volume in the definition exists and is at least as large as defined.

    `volumes` are the offered volumes, in the order of `reservation.volumes`.
    """
    sizes = {record.path: size_of(volume) for record, volume in zip(reservation.volumes, volumes, strict=True)}
    return all(sizes.get(name, 0) >= volume.size for name, volume in persistent_volumes(spec))


def list_demands(spec: RunSpec) -> tuple[Demand, ...]:
    """Return what an instance needs. An app has one demand. A pod has one for its executor, then one per container."""
    if not isinstance(spec, Pod):
        return (Demand(spec.cpus, spec.mem, spec.disk, spec.gpus, spec.host_ports),)
    executor = spec.executorResources
    containers = (
        Demand(
            container.resources.cpus,
            container.resources.mem,
            container.resources.disk,
            container.resources.gpus,
            tuple(endpoint.hostPort for endpoint in container.endpoints),
        )
        for container in spec.containers
    )
    return (Demand(executor.cpus, executor.mem, executor.disk), *containers)


def _sort_reasons(reasons: Collection[Reason]) -> tuple[Reason, ...]:
    return tuple(reason for reason in Reason if reason in reasons)


# Constraints.


def agent_of(offer: Offer) -> TaskAgent:
    """Return Marathon's description of the agent that made an offer.

    While its Docker engine is down, an agent adds a special attribute to its offers. That attribute is left out.
    """
    domain = offer.domain.fault_domain if offer.domain else None
    return TaskAgent(
        id=offer.agent_id.value,
        host=offer.hostname,
        region=domain.region.name if domain else None,
        zone=domain.zone.name if domain else None,
        attributes=tuple(attribute for attribute in offer.attributes if attribute != docker_down.ATTRIBUTE),
        address=_get_agent_address(offer),
    )


def _get_agent_address(offer: Offer) -> str | None:
    """Return the IP address that the agent has registered, or None if other hosts cannot use that address.

    For example, an agent registers 127.0.1.1 if its host name resolves to that loopback address.
    """
    ip = offer.url.address.ip if offer.url else None
    return None if not ip or ip.startswith("127.") or ip in ("::1", "::", "0.0.0.0") else ip


def meets_constraints(constraints: Iterable[Constraint], agent: TaskAgent, placed: PlacedAgents) -> bool:
    """Return whether the constraints allow one more instance on this agent."""
    return all(
        allows(constraint, get_field_value(agent, constraint.fieldName), count_taken_values(constraint, placed))
        for constraint in constraints
    )


def joins_occupied_group(constraints: Iterable[Constraint], agent: TaskAgent, placed: PlacedAgents) -> bool:
    """Return whether another instance already runs in this agent's group, for any `GROUP_BY` constraint.

    A group consists of the agents that have the same value in the constraint's field, such as the same rack.
    """
    return any(
        count_taken_values(constraint, placed)[get_field_value(agent, constraint.fieldName)]
        for constraint in constraints
        if constraint.operator == "GROUP_BY"
    )


def count_taken_values(constraint: Constraint, placed: PlacedAgents) -> Counter[str | None]:
    """Return how many of the app's instances run on agents with each value of the constraint's field.

    For the field `rack`, the result might be `{"a": 2, "b": 1}`. The result is empty for an operator that does not
    depend on other instances.
    """
    taken: Counter[str | None] = Counter()
    if constraint.operator in _OPERATORS_COMPARING_INSTANCES:
        counted = placed.counted_by(constraint.operator) if isinstance(placed, Placement) else Counter(placed)
        for agent, instance_count in counted.items():
            taken[get_field_value(agent, constraint.fieldName)] += instance_count
    return taken


def get_field_value(agent: TaskAgent, field: str) -> str | None:
    """Return the value of a constraint's field on an agent, or None if the agent has no such attribute."""
    match field:
        case "hostname" | "@hostname":
            return agent.host
        case "@region":
            return agent.region
        case "@zone":
            return agent.zone
    return next((_format_attribute(attribute) for attribute in agent.attributes if attribute.name == field), None)


def _format_attribute(attribute: Attribute) -> str:
    """Return an attribute's value as constraints compare it: as text in Mesos' notation, such as `[1-5]` or `{a,b}`."""
    if attribute.text is not None:
        return attribute.text.value
    if attribute.scalar is not None:
        return f"{attribute.scalar.value:.15g}"
    if attribute.ranges is not None:
        return "[" + ",".join(f"{part.begin}-{part.end}" for part in attribute.ranges.range) + "]"
    return "{" + ",".join(attribute.set.item if attribute.set else ()) + "}"
