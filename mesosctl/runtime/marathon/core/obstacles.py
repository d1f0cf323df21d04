"""Explains why an instance of an app cannot be placed on any agent.

Marathon remembers the last offer of each agent, and why it declined that offer. This module turns the declined offers
into an `Obstacle`. An obstacle is a message for people, with supporting details. It reports, for example, an unmet
constraint or a shortage of memory, and appears in the status of a waiting app or job.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from mesosctl.runtime.marathon.core.offer_matching import (
    PlacedAgents,
    Reason,
    RemainingOffer,
    count_taken_values,
    get_field_value,
    list_demands,
)
from mesosctl.runtime.marathon.core.structs import TaskAgent
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.shared.marathon_model import RunSpec, allows
from mesosctl.shared.marathon_model.answers.diagnosis import ConstraintMatch, Shortage
from mesosctl.shared.marathon_model.constraints import format_constraint, is_undecided
from mesosctl.shared.marathon_model.volume_changes import persistent_volumes

STOP_OLD_FIRST = "add an agent, or let old instances stop first: lower minimumHealthCapacity in upgradeStrategy"
"""The suggested fix when the old instances of an upgrade leave no room for the new ones. Other modules use it."""
_SCALARS = {Reason.CPUS: "cpus", Reason.MEMORY: "mem", Reason.DISK: "disk", Reason.GPUS: "gpus"}
_UNITS = {"cpus": "CPUs", "mem": "MB of memory", "disk": "MB of disk", "gpus": "GPUs"}
_EXCLUDING_REASONS = (
    (Reason.MAINTENANCE, "maintenance", "the agents that it may run on are under maintenance"),
    (Reason.ROLE, "role", "the agents offer nothing for its resource roles"),
    (Reason.SCARCE, "gpus-reserved", "only agents with GPUs are left, which are kept for apps that need one"),
)
"""The reasons that rule out an agent even if it has enough free resources.

Each row is a reason, and the `cause` and `message` of the resulting obstacle. `Reason.SCARCE` means that the agent has
GPUs, and is kept for apps that need GPUs.
"""
_ACL_ACTIONS = {
    Offer.Operation.Type.RESERVE: "reserve_resources",
    Offer.Operation.Type.CREATE: "create_volumes",
    Offer.Operation.Type.GROW_VOLUME: "resize_volumes",
}
"""For each kind of operation, the permission that Marathon needs in the master's access control lists."""


class DeclinedOffer(NamedTuple):
    """An offer that did not fit an app, with the reasons why."""

    offer: RemainingOffer
    reasons: tuple[Reason, ...]


class Obstacle(NamedTuple):
    """Why an instance cannot be launched.

    `cause` is a keyword for programs, `message` the explanation for people, and `fix` an optional suggestion.
    """

    cause: str
    message: str
    constraints: tuple[ConstraintMatch, ...] = ()
    shortages: tuple[Shortage, ...] = ()
    fix: str = ""
    hosts: tuple[str, ...] = ()
    """The hosts of the agents that are at fault, if any."""


def find_obstacle(
    app: RunSpec, declined: Sequence[DeclinedOffer], placed: PlacedAgents, roles: Collection[str]
) -> Obstacle:
    """Return the main reason why none of the declined offers fits the app.

    The agents are narrowed down step by step. The steps check constraints, Docker, maintenance, roles, GPUs, resources
    and ports, in that order. The obstacle is the step that leaves no agent. Docker is the exception: it is reported as
    soon as any agent lacks nothing else.

    `placed` holds the agents of the app's other instances. `roles` are the Mesos roles whose resources the app may use.
    """
    matches = tuple(_count_constraint_matches(app, [declined_offer.offer.agent for declined_offer in declined], placed))
    candidates = [declined_offer for declined_offer in declined if Reason.CONSTRAINT not in declined_offer.reasons]
    if not candidates:
        return Obstacle(
            "constraint",
            _describe_regex_timeout(app, declined) or _describe_unmet_constraints(matches, len(declined)),
            matches,
        )
    is_constrained = len(candidates) < len(declined)

    # If an agent lacks nothing but a running Docker, report that. Starting Docker is the easiest fix.
    if docker := find_docker_obstacle(candidates):
        return docker._replace(constraints=matches)

    for reason, cause, message in _EXCLUDING_REASONS:
        candidates = [candidate for candidate in candidates if reason not in candidate.reasons]
        if not candidates:
            return Obstacle(cause, message, matches)

    if shortages := tuple(_find_shortages(app, candidates, roles)):
        return Obstacle("resources", _describe_shortages(shortages, is_constrained=is_constrained), matches, shortages)
    return Obstacle("ports", _describe_missing_ports(app), matches)


def find_docker_obstacle(declined: Sequence[DeclinedOffer]) -> Obstacle | None:
    """Return an obstacle that lists the agents where only a stopped Docker prevents the launch, or None."""
    hosts = tuple(sorted({offer.agent.host for offer, reasons in declined if reasons == (Reason.DOCKER,)}))
    if not hosts:
        return None

    message = f"Docker is down on {join_names(hosts)}, and it fits on no other agent"
    return Obstacle("docker", message, fix="start Docker there; see: mesosctl doctor", hosts=hosts)


def join_names(names: Sequence[str]) -> str:
    """Join the first three names with commas, and add how many more there are."""
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")


def _describe_shortages(shortages: Sequence[Shortage], *, is_constrained: bool) -> str:
    """Return a message about missing resources, such as "needs 4 CPUs; the largest offer has 2".

    `is_constrained` is True if the app's constraints have ruled out some agents, whose offers were therefore not
    compared.
    """
    offer_phrase = "offer that meets its constraints" if is_constrained else "offer"
    lacking = [shortage for shortage in shortages if shortage.largest_offer < shortage.needed]
    needs = " and ".join(map(_format_amount, lacking or shortages))
    if not lacking:  # each resource is on offer, but on different agents
        return f"needs {needs}; no single {offer_phrase} has everything it needs"
    largest = " and ".join(f"{shortage.largest_offer:.10g}" for shortage in lacking)
    return f"needs {needs}; the largest {offer_phrase} has {largest}"


def _describe_missing_ports(app: RunSpec) -> str:
    fixed = ", ".join(str(port) for demand in list_demands(app) for port in demand.ports if port)
    return f"no agent offers its host ports ({fixed})" if fixed else "no agent has enough free ports"


def make_no_room_obstacle(host: str, shortages: Sequence[Shortage] = (), ports: Sequence[int] = ()) -> Obstacle:
    """Return the obstacle for an instance that needs more resources than its agent has free.

    An instance with a persistent volume is tied to one agent, `host`, where resources are reserved for it. When the
    app's definition asks for more, that reservation must grow. `shortages` and `ports` are what the agent lacks. If
    both are empty, the agent has made no offer at all.
    """
    reasons = [
        f"it needs another {_format_amount(shortage)}, with {shortage.largest_offer:.10g} free"
        for shortage in shortages
    ]
    reasons += (f"port {port} is not on offer" if port else "no port is free" for port in dict.fromkeys(ports))
    message = f"no room on {host}, which has its volume: {'; '.join(reasons) or 'that agent is full, drained or down'}"
    fix = f"request less, or make room on {host}; see: mesosctl nodes"
    if ports and not shortages:
        fix = "choose another host port, or let the agent choose (0)"
    return Obstacle("no-room", message, shortages=tuple(shortages), fix=fix)


def make_refusal_obstacle(host: str, operation: Offer.Operation.Type) -> Obstacle:
    """Return the obstacle for a reservation that the master does not change, although Marathon keeps asking."""
    fix = f"the masters' access control lists must allow {_ACL_ACTIONS[operation]} for Marathon's principal and role"
    return Obstacle("not-resized", f"the master does not carry out {operation.value} on {host}", fix=fix)


def _format_amount(shortage: Shortage) -> str:
    unit = _UNITS[shortage.resource]
    return f"{shortage.needed:.10g} {unit.removesuffix('s') if shortage.needed == 1 else unit}"


def _count_constraint_matches(
    app: RunSpec, agents: Sequence[TaskAgent], placed: PlacedAgents
) -> Iterator[ConstraintMatch]:
    """Yield each of the app's constraints with the number of these agents that meet it."""
    for constraint in app.constraints:
        field = constraint.fieldName
        taken = count_taken_values(constraint, placed)  # counted once, not for each agent
        matching_agent_count = sum(allows(constraint, get_field_value(agent, field), taken) for agent in agents)
        constraint_words = tuple(filter(None, (field, constraint.operator, constraint.value)))
        yield ConstraintMatch(constraint_words, matching_agent_count)


def _describe_regex_timeout(app: RunSpec, declined: Sequence[DeclinedOffer]) -> str | None:
    """Return a message about the first constraint whose regular expression has timed out, or None."""
    agents = [declined_offer.offer.agent for declined_offer in declined]
    for constraint in app.constraints:
        field = constraint.fieldName
        if slow := next((agent for agent in agents if is_undecided(constraint, get_field_value(agent, field))), None):
            words = format_constraint((field, constraint.operator, constraint.value))
            return (
                f"the constraint {words} takes too long to match on {slow.host}, which rules that agent out; "
                "simplify the regular expression"
            )
    return None


def _describe_unmet_constraints(matches: Sequence[ConstraintMatch], agent_count: int) -> str:
    """Return a message about the constraints that together rule out all `agent_count` agents.

    Each of `matches` is a constraint, with the number of agents that meet it.
    """
    met_by_none = [match for match in matches if not match.agents]
    unmet = met_by_none or [match for match in matches if match.agents < agent_count]
    # Marathon also rules out agents outside the master's region, unless the app has a constraint on `@region`. If every
    # agent meets every explicit constraint, the region must be the cause.
    if not unmet:
        return "the agents are in a different region from the master; a constraint on @region allows that"
    total = "1 agent" if agent_count == 1 else f"{agent_count} agents"
    counts = ", ".join(f"{format_constraint(match.constraint)} matches {match.agents} of {total}" for match in unmet)
    return f"no agent meets all constraints: {counts}" if len(unmet) > 1 else f"the constraint {counts}"


def _find_shortages(app: RunSpec, declined: Sequence[DeclinedOffer], roles: Collection[str]) -> Iterator[Shortage]:
    """Yield a `Shortage` for each resource that was insufficient in at least one offer.

    A shortage holds the amount that the app needs, and the largest amount in any single offer.
    """
    for reason, name in _SCALARS.items():
        if any(reason in declined_offer.reasons for declined_offer in declined):
            needed = sum(getattr(demand, name) for demand in list_demands(app))
            if reason is Reason.DISK:
                needed += sum(volume.size for _, volume in persistent_volumes(app))
            largest_offer = max(declined_offer.offer.pool.total(name, roles) for declined_offer in declined)
            yield Shortage(name, round(needed, 3), largest_offer)
