"""Decides how the ingress serves apps that have the same label `HAPROXY_DEPLOYMENT_GROUP`, as in a blue-green release.

A route's "access" is its settings for who may reach the tasks, such as authentication and allowed networks.

Several apps of a deployment group may claim the same host name, for example. If their routes have the same access, the
routes form a "pool": requests for the host name are spread over the tasks of all these apps. If the access differs, one
app gets the host name and the others lose it. A pool would be unsafe in that case, because a task must never be
reachable with less protection than its own app's labels ask for.

Marathon and the ingress both use this module, so that they agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec

from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.ingress import INTERNAL, IngressClaim, IngressRoute, compute_exposure

_replace = msgspec.structs.replace


class GroupMember(NamedTuple):
    """One route in a deployment group, together with the claims that the route leaves to other apps' routes."""

    route: IngressRoute
    """The route. Its tasks include the tasks of all other routes in its pool."""
    shared: frozenset[IngressClaim] = frozenset()
    """The claims that another route in the same pool serves. This route's tasks still get their part of that
    traffic.
    """
    lost: tuple[tuple[IngressClaim, str], ...] = ()
    """The claims that an app with different access has won, each with that app's id."""

    @property
    def route_with_own_claims(self) -> IngressRoute:
        """The route, without the host names and the port that other members serve."""
        lost_claims = [claim for claim, _holder in self.lost]
        # A claim's name is `host name HOST` or `port PORT`.
        served_by_others = {claim.name for claim in (*self.shared, *lost_claims)}
        if not served_by_others:
            return self.route

        hosts = tuple(host for host in self.route.hosts if f"host name {host}" not in served_by_others)
        port = None if f"port {self.route.port}" in served_by_others else self.route.port
        return _replace(self.route, hosts=hosts, port=port)


def get_access_settings(route: IngressRoute) -> dict[str, object]:
    """Return the settings that decide who reaches a route's tasks, and how.

    Each key is the suffix of the label for that setting. For example, the key `AUTH` stands for the label
    `HAPROXY_n_AUTH`, where n is the index of the route's port.
    """
    return {
        "GROUP": (frozenset(route.groups or [INTERNAL]), route.unlabelled),
        "AUTH": route.auth,
        "BACKEND_NETWORK_ALLOWED_ACL": frozenset(route.networks),
        "VHOST": bool(route.hosts),
        "PATH": (frozenset(route.paths), route.ignores_case),
        "HTTP_BACKEND_PROXYPASS_PATH": route.strip_prefix,
        "REDIRECT_TO_HTTPS": (route.redirects, route.allows_plain_auth),
        "USE_HSTS": route.hsts,
        "MODE": route.mode,
        "BACKEND_PROTOCOL": route.protocol,
    }


def format_differing_labels(route: IngressRoute, other: IngressRoute) -> str:
    """Return the names of the labels that give two routes different access, separated by commas."""
    ours, theirs = get_access_settings(route), get_access_settings(other)
    return ", ".join(f"HAPROXY_{route.index}_{suffix}" for suffix in ours if ours[suffix] != theirs[suffix])


def list_deployment_groups(app: App) -> set[str]:
    """Return the deployment groups that an app's labels name. This is much faster than computing the app's routes."""
    return {value.strip() for name, value in app.labels.items() if name.endswith("_DEPLOYMENT_GROUP")}


def resolve_members(routes: Iterable[IngressRoute]) -> Iterator[GroupMember]:
    """Decide which route serves each claim in each deployment group, and yield a `GroupMember` for each route.

    A route outside any deployment group is yielded unchanged.
    """
    groups: dict[object, list[IngressRoute]] = {}
    for route in routes:
        if route.deployment_group:
            # `route.owner` identifies the deployment group. It combines the Marathon group that contains the app, the
            # label's value, and the index of the port.
            groups.setdefault(route.owner, []).append(route)
        else:
            yield GroupMember(route)

    for group in groups.values():
        yield from _resolve_group(group)


def find_new_claim_conflicts(old: Iterable[App], new: Iterable[App]) -> Iterator[tuple[str, str]]:
    """Yield the id of each running app that would lose a claim to another app of its group, with an explanation.

    `old` and `new` are the apps before and after a change. If the same two apps were already in conflict before the
    change, they are not reported.
    """
    existing_pairs = {frozenset((route.app, rival.app)) for route, _, rival in _find_claim_conflicts(old)}
    for route, claim, rival in _find_claim_conflicts(new):
        if frozenset((route.app, rival.app)) not in existing_pairs:
            labels = format_differing_labels(route, rival)
            fix = "give both the same labels in one change, or scale one to 0"
            yield route.app, f"it shares {claim} with {rival.app}, but they differ in {labels}; {fix}"


def _find_claim_conflicts(apps: Iterable[App]) -> Iterator[tuple[IngressRoute, IngressClaim, IngressRoute]]:
    """Yield a result for each route of a running app that loses a claim to another app.

    The result consists of the losing route, the first claim that it loses, and the route that wins this claim.
    """
    running = (app for app in apps if app.instances and list_deployment_groups(app))
    routes = {(route.app, route.index): route for app in running for route in compute_exposure(app).routes}
    for member in resolve_members(routes.values()):
        if member.lost:
            claim, rival_id = member.lost[0]
            yield member.route, claim, routes[rival_id, member.route.index]


def _resolve_group(group: Sequence[IngressRoute]) -> Iterator[GroupMember]:
    """Yield a `GroupMember` for each route of one deployment group.

    Routes with the same access form a pool, and each route gets the tasks (`upstreams`) of its whole pool. The first
    route that asks for a claim serves it, and that route's app is called the claim's holder. `_split_into_pools`
    determines which route is first.
    """
    holders: dict[IngressClaim, str] = {}
    for pool in _split_into_pools(group):
        pool_apps = {route.app for route in pool}
        upstreams = tuple(upstream for route in pool for upstream in route.upstreams)
        instances = sum(route.instances for route in pool)
        publishes_port = all(route.publishes_port for route in pool)

        for route in pool:
            # This route's app becomes the holder of each claim that has no holder yet.
            claim_holders = {claim: holders.setdefault(claim, route.app) for claim in sorted(route.claims)}
            yield GroupMember(
                route=_replace(route, upstreams=upstreams, instances=instances, publishes_port=publishes_port),
                shared=frozenset(
                    claim for claim, holder in claim_holders.items() if holder in pool_apps and holder != route.app
                ),
                lost=tuple((claim, holder) for claim, holder in claim_holders.items() if holder not in pool_apps),
            )


def _split_into_pools(group: Sequence[IngressRoute]) -> list[list[IngressRoute]]:
    """Split a deployment group into pools of routes with the same access. Each pool is sorted by app id.

    Pools with instances come first, so that an app that is scaled to 0 cannot take a claim from a running app.
    """
    pools: dict[tuple[object, ...], list[IngressRoute]] = {}
    for route in sorted(group, key=lambda route: route.app):
        pools.setdefault(tuple(get_access_settings(route).values()), []).append(route)
    return sorted(pools.values(), key=lambda pool: not any(route.instances for route in pool))
