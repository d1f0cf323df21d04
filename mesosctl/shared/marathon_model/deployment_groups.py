"""Decides how the ingress serves apps that have the same label `HAPROXY_DEPLOYMENT_GROUP`, as in a blue-green release.

The ingress is the HAProxy in front of the apps. A "route" is what an app's labels ask it to serve for one of the app's
ports, and a "claim" is a host name or a service port that a route asks for.

The apps of a deployment group may make the same claim. But a task must never be reachable with less protection than its
own labels ask for. So each app keeps its own route, and apps pool their tasks only if their labels give the same
"access", such as the same authentication and allowed networks. If their access differs, one app gets the claim and the
other loses it. Marathon and the ingress both use this module, so that they agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec

from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.ingress import INTERNAL, IngressClaim, IngressRoute, compute_exposure

_replace = msgspec.structs.replace


class GroupMember(NamedTuple):
    """One route of a deployment group, and what has become of its claims."""

    route: IngressRoute
    """The route, with the tasks of all apps in the group that give the same access."""
    shared: frozenset[IngressClaim] = frozenset()
    """Its claims that are served by the route of another app with the same access."""
    lost: tuple[tuple[IngressClaim, str], ...] = ()
    """Its claims that went to an app with different access, each with that app's id."""

    @property
    def own_part(self) -> IngressRoute:
        """The route without the host names and the port that another member serves."""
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

    Each key is the end of the name of the label that sets it: `AUTH` stands for `HAPROXY_0_AUTH`, if the route is for
    the app's first port.
    """
    return {
        "GROUP": frozenset(route.groups or [INTERNAL]),
        "AUTH": route.auth,
        "BACKEND_NETWORK_ALLOWED_ACL": frozenset(route.networks),
        "VHOST": bool(route.hosts),
        "PATH": (frozenset(route.paths), route.ignores_case),
        "HTTP_BACKEND_PROXYPASS_PATH": route.strip_prefix,
        "REDIRECT_TO_HTTPS": route.redirects,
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
    """Yield a `GroupMember` for each route, with the claims within each deployment group decided.

    A route outside any deployment group is yielded unchanged.
    """
    groups: dict[object, list[IngressRoute]] = {}
    for route in routes:
        if route.deployment_group:
            # `owner` consists of the app's parent group in Marathon, the deployment group, and the index of the port.
            groups.setdefault(route.owner, []).append(route)
        else:
            yield GroupMember(route)

    for group in groups.values():
        yield from _resolve_group(group)


def find_new_rivalries(old: Iterable[App], new: Iterable[App]) -> Iterator[tuple[str, str]]:
    """Yield the id of each running app that would lose a claim to another app of its group, with an explanation.

    `old` and `new` are the apps before and after a change. If the same two apps were already in conflict before the
    change, they are not reported.
    """
    existing_pairs = {frozenset((route.app, rival.app)) for route, _, rival in _find_rivalries(old)}
    for route, claim, rival in _find_rivalries(new):
        if frozenset((route.app, rival.app)) not in existing_pairs:
            labels = format_differing_labels(route, rival)
            fix = "give both the same labels in one change, or scale one to 0"
            yield route.app, f"it shares {claim} with {rival.app}, but they differ in {labels}; {fix}"


def _find_rivalries(apps: Iterable[App]) -> Iterator[tuple[IngressRoute, IngressClaim, IngressRoute]]:
    """Yield each route of a running app that loses a claim, with its first such claim and the route that gets it."""
    running = (app for app in apps if app.instances and list_deployment_groups(app))
    routes = {(route.app, route.index): route for app in running for route in compute_exposure(app).routes}
    for member in resolve_members(routes.values()):
        if member.lost:
            claim, rival_id = member.lost[0]
            yield member.route, claim, routes[rival_id, member.route.index]


def _resolve_group(group: Sequence[IngressRoute]) -> Iterator[GroupMember]:
    """Yield a `GroupMember` for each route of one deployment group.

    Routes with the same access form a pool, and each gets the tasks of the whole pool. A claim goes to the first route
    that asks for it, in the order of `_split_into_pools`.
    """
    holders: dict[IngressClaim, str] = {}
    for pool in _split_into_pools(group):
        pool_apps = {route.app for route in pool}
        upstreams = tuple(upstream for route in pool for upstream in route.upstreams)
        instances = sum(route.instances for route in pool)
        publishes_port = all(route.publishes_port for route in pool)

        for route in pool:
            # The route becomes the holder of each of its claims that has none yet.
            claim_holders = {claim: holders.setdefault(claim, route.app) for claim in sorted(route.claims)}
            yield GroupMember(
                route=_replace(route, upstreams=upstreams, instances=instances, publishes_port=publishes_port),
                shared=frozenset(
                    claim for claim, holder in claim_holders.items() if holder in pool_apps and holder != route.app
                ),
                lost=tuple((claim, holder) for claim, holder in claim_holders.items() if holder not in pool_apps),
            )


def _split_into_pools(group: Sequence[IngressRoute]) -> list[list[IngressRoute]]:
    """Split a deployment group into pools of routes that give the same access, each sorted by app id.

    Pools with instances come first, so that an app that is scaled to 0 cannot take a claim from a running one.
    """
    pools: dict[tuple[object, ...], list[IngressRoute]] = {}
    for route in sorted(group, key=lambda route: route.app):
        pools.setdefault(tuple(get_access_settings(route).values()), []).append(route)
    return sorted(pools.values(), key=lambda pool: not any(route.instances for route in pool))
