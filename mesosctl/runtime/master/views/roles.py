"""Lists the roles that a master knows, with their resources, for `/roles`, the operator API and the metrics.

The known roles are the roles of the current frameworks, and the roles that have reserved resources, a weight or a
quota. A role "holds" the resources that are in use by its frameworks or currently offered to them. Roles form a
hierarchy: `eng/web` is a subrole of `eng`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.http.pieces import batches, map_in_turns
from mesosctl.runtime.master.records import Framework
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.views.frameworks import sum_offered_resources
from mesosctl.runtime.protocol.resources import Value
from mesosctl.runtime.resources import Quantities, Resources, count_resources
from mesosctl.runtime.resources.roles import is_below
from mesosctl.runtime.views import Json

_BATCH_SIZE = 100
"""How many `Resources` are added up in one step. Other requests can be served between steps."""


@dataclass(frozen=True)
class RoleView:
    """A role with its weight, its frameworks, and the resources that it holds."""

    name: str
    weight: float
    frameworks: list[Framework]
    held: Resources
    """The resources that frameworks use or are offered under this role and its subroles."""


def list_known_roles(state: State) -> list[RoleView]:
    """Return all roles that the master knows, sorted by name."""
    held = sum_held_by_role(state)
    frameworks_by_role: dict[str, list[Framework]]
    frameworks_by_role = {role: [] for role in (*state.weights, *state.quotas, *sum_reserved_by_role(state))}
    for framework in state.frameworks.values():
        for role in framework.roles:
            frameworks_by_role.setdefault(role, []).append(framework)

    return [
        RoleView(name, state.weights.get(name, 1.0), frameworks, sum_with_subroles(held, name))
        for name, frameworks in sorted(frameworks_by_role.items())
    ]


async def sum_in_batches(parts: Iterable[Resources]) -> Resources:
    """Return the sum of `parts`, computed in small steps so that other asyncio tasks can run in between.

    `parts` is copied first, so the original collection may change while the sum is computed.
    """
    partial_sums = await map_in_turns(Resources.total, batches(tuple(parts), _BATCH_SIZE))
    return Resources.total(partial_sums)


def sum_held_by_role(state: State) -> dict[str, Resources]:
    """Return the resources that frameworks use or are offered, by the role that they are allocated to."""
    used = (framework.used for framework in state.frameworks.values())
    return (Resources.total(used) + sum_offered_resources(state.offers.values())).allocations()


def sum_with_subroles(by_role: Mapping[str, Resources], role: str) -> Resources:
    """Return the resources of a role and all its subroles together."""
    return Resources.total(resources for name, resources in by_role.items() if name == role or is_below(name, role))


def sum_reserved_by_role(state: State) -> dict[str, Resources]:
    return Resources.total(agent.total for agent in state.agents.values()).reservations()


def make_roles_view(state: State, permit: Permit) -> Json:
    """Return the response of `/roles`, with only the roles that the caller is authorized to see."""
    visible_roles = (role for role in list_known_roles(state) if permit.allows("view_roles", role.name))
    reserved = sum_reserved_by_role(state)
    offered = sum_offered_resources(state.offers.values()).allocations()
    return {"roles": [_make_role_entry(state, role, reserved, offered) for role in visible_roles]}


def _make_role_entry(
    state: State, role: RoleView, reserved_by_role: Mapping[str, Resources], offered_by_role: Mapping[str, Resources]
) -> Json:
    """Return one role's entry in `/roles`: its weight, quota and frameworks, and its and its subroles' resources."""
    reserved = sum_with_subroles(reserved_by_role, role.name)
    in_offers = sum_with_subroles(offered_by_role, role.name)
    used = role.held - in_offers
    quota = state.quotas.get(role.name)

    return {
        "name": role.name,
        "weight": role.weight,
        "quota": {
            "role": role.name,
            "guarantee": _unwrap_scalars(quota.guarantees.items() if quota else ()),
            "limit": _unwrap_scalars(quota.limits.items() if quota else ()),
            "consumed": _compute_quota_consumption(used, reserved).to_floats(),
        },
        "resources": count_resources(role.held),
        "allocated": count_resources(used),
        "offered": count_resources(in_offers),
        "reserved": count_resources(reserved),
        "frameworks": [framework.id for framework in role.frameworks],
    }


def _unwrap_scalars(scalars: Iterable[tuple[str, Value.Scalar]]) -> dict[str, float]:
    return {name: scalar.value for name, scalar in scalars}


def _compute_quota_consumption(used: Resources, reserved: Resources) -> Quantities:
    """Return what counts against a role's quota: all its reservations, plus the unreserved resources that it uses.

    Reservations count whether or not they are used. Unreserved resources that are revocable do not count.
    """
    amounts = Quantities(reserved.quantities())
    amounts.add(used.filter(lambda kind: not kind.reservations and not kind.revocable).quantities())
    return amounts
