"""Computes the routes for the ingress, the HAProxy that sends outside requests to Marathon's apps.

Through its labels, an app asks for a *route* to one of its ports. Each route *claims* host names and a service port (a
port on which the ingress listens). If several apps make the same claim, only one app wins, and is the claim's *holder*:
see `_rank_by_seniority`. `RouteTable` decides these conflicts, and adds to each route its *upstreams*, the tasks that
can take requests. The ingress fetches the routes from Marathon, and reports back what it serves. `serving.py` compares
that report with the routes. During a release, an app may still have the routes of its old version (`route_switch.py`).
A URL that is moving to another app has a route of its own (`handovers.py`).
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Literal, NamedTuple, Protocol

import msgspec

from mesosctl.runtime.marathon.core.route_switch import RouteSwitch
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.runtime.marathon.core.url_index import UrlIndex, split_route
from mesosctl.shared.marathon_model import App, Group, PortMapping, RunSpec, config_version
from mesosctl.shared.marathon_model.answers.serving import RouteRevision
from mesosctl.shared.marathon_model.deployment_groups import resolve_members
from mesosctl.shared.marathon_model.ingress import (
    Exposure,
    IngressClaim,
    IngressRoute,
    Upstream,
    compute_exposure,
    has_labels,
)
from mesosctl.shared.marathon_model.succession import compute_interim_routes, list_routes

UpstreamState = Literal["ready", "unknown", "unreachable"]
_FIRST_EXTRA_INDEX = 10_000
"""The ingress tells an app's routes apart by the port's index. Further routes to a port get indexes from here on."""
_replace = msgspec.structs.replace


class RouteSource(Protocol):
    """The state from which routes are derived. The class `Marathon` implements this.

    `root` is the tree of all definitions. `specs` has the definitions of all apps and pods, by id. `departing`
    has those that a rollback has taken out of the tree, but is not stopping yet.
    """

    @property
    def root(self) -> Group: ...
    @property
    def specs(self) -> Mapping[str, RunSpec]: ...
    @property
    def departing(self) -> Mapping[str, RunSpec]: ...
    @property
    def has_ingress(self) -> bool: ...
    def instances(self, app_id: str | None = None) -> list[Instance]: ...
    def upstream_state(self, instance: Instance) -> UpstreamState | None: ...


class AppRoutes(NamedTuple):
    """The routes that an app asks for, and the host names and ports that the app does not get."""

    app: App
    exposure: Exposure
    """The routes that the app's labels ask for."""
    lost: dict[IngressClaim, str]
    """The app's claims that another app has won. The value is the holder's id."""
    private_ports: set[int]
    """The indexes of the app's ports whose service port must not be public.

    Either the app's own labels do not ask for a public service port, or the labels of another app with the same
    `HAPROXY_DEPLOYMENT_GROUP` label prevent that. The ingress gets these routes with `publishes_port` turned off.
    """

    @property
    def claims(self) -> set[IngressClaim]:
        return {claim for route in (*self.exposure.routes, *self.exposure.refused) for claim in route.claims}

    @property
    def problems(self) -> list[str]:
        lost = (f"{claim} is not served: it belongs to {holder}" for claim, holder in self.lost.items())
        return [*self.exposure.problems, *lost]

    def find_holder(self, route: IngressRoute, name: str) -> str | None:
        """Return the id of the other app that has won a claim of this route, or None.

        `name` identifies the claim, as in `host name a.example` or `port 10000`.
        """
        if not self.lost:
            return None
        lost_claims = (claim for claim in route.claims if claim.name == name and claim in self.lost)
        return next((self.lost[claim] for claim in lost_claims), None)


class LiveRoute(NamedTuple):
    """A route as it is sent to the ingress.

    `revision` has hashes of the route. The ingress reports the hashes back to confirm that it serves this version of
    the route.
    """

    route: IngressRoute
    revision: RouteRevision


class RouteTable:
    """The routes of all apps. Conflicting claims are decided again whenever any app's definition changes."""

    def __init__(
        self, workloads: RouteSource, switch: RouteSwitch, list_moving: Callable[[], Iterable[IngressRoute]]
    ) -> None:
        """`list_moving` returns the routes of the URLs that are moving to another app."""
        self._list_moving = list_moving
        self._requested_urls: tuple[Group, UrlIndex] | None = None
        self._workloads = workloads
        self._switch = switch
        self._root: Group | None = None
        self._apps: dict[str, AppRoutes] = {}
        self._held: dict[str, App] = {}
        self._served: dict[str, AppRoutes] = {}

    @property
    def apps(self) -> Mapping[str, AppRoutes]:
        """The routes that the newest definition of each app asks for, by app id."""
        if self._root is not self._workloads.root:
            self._root, self._apps = self._workloads.root, _settle_claims(self._list_requested())
            self._held, self._served = {}, self._apps
        return self._apps

    @property
    def served(self) -> Mapping[str, AppRoutes]:
        """The routes that the ingress gets, by app id."""
        requested = self.apps
        if self._held != self._switch.held:
            self._held = dict(self._switch.held)
            self._served = _settle_claims(_list_served(requested, self._held))
        return self._served

    @property
    def requested_urls(self) -> UrlIndex:
        """Who is to serve each URL according to the newest definitions."""
        if self._requested_urls is None or self._requested_urls[0] is not self._workloads.root:
            self._requested_urls = self._workloads.root, UrlIndex(_list_won_routes(self.apps))
        return self._requested_urls[1]

    def index_served_urls(self) -> UrlIndex:
        """Return who serves each URL now."""
        extra = self._list_extra_routes(moving := self.list_moving_claims())
        return UrlIndex([*(_remove_claims(route, moving) for route in _list_won_routes(self.served)), *extra])

    def list_moving_claims(self) -> set[IngressClaim]:
        return {claim for route in self._list_moving() for claim in route.claims}

    def is_behind_departing_app(self, app_id: str) -> bool:
        """Return whether a departing app keeps a URL from the app's old instances, which may rely on its password."""
        if (old_version := self._switch.held.get(app_id)) is None:
            return False
        old_urls = UrlIndex(list_routes(old_version))
        return any(old_urls.find(claim) for route in self._list_departing_routes() for claim in route.claims)

    def list_live_routes(self, only_id: str | None = None) -> Iterator[LiveRoute]:
        """Yield the routes that the ingress gets, for all apps or only for one."""
        moving, served = self.list_moving_claims(), self.served
        for app_id in sorted(served if only_id is None else served.keys() & {only_id}):
            yield from (self.make_live_route(served[app_id], route, moving) for route in served[app_id].exposure.routes)

        for index, route in enumerate(self._list_extra_routes(moving), _FIRST_EXTRA_INDEX):
            if only_id in (None, route.app):
                yield self._add_upstreams(route, index, is_probed=False)

    def make_live_route(
        self, app_routes: AppRoutes, requested: IngressRoute, moving: set[IngressClaim] | None = None
    ) -> LiveRoute:
        """Return a requested route as the ingress gets it: with its upstreams, and without lost or moving claims."""
        route = _remove_lost_claims(app_routes, requested)
        if moving := self.list_moving_claims() if moving is None else moving:
            route = _remove_claims(route, moving)
        return self._add_upstreams(route, route.index, is_probed=is_known_to_listen(app_routes.app, route))

    def _add_upstreams(self, route: IngressRoute, index: int, *, is_probed: bool) -> LiveRoute:
        """Return the route with its tasks, under the index by which the ingress is to know it."""
        app = self._workloads.specs.get(route.app) or self._workloads.departing.get(route.app)
        upstreams = self._list_upstreams(app, route) if isinstance(app, App) else ()
        # The layout is the route without its upstreams and the number of instances. So scaling the app does not change
        # the layout's hash.
        layout = _replace(route, index=index, instances=0)
        revision = RouteRevision(layout=_compute_digest(layout), tasks=_compute_digest(upstreams), probed=is_probed)
        return LiveRoute(_replace(route, index=index, upstreams=upstreams), revision)

    def _list_extra_routes(self, moving: set[IngressClaim]) -> Iterator[IngressRoute]:
        """Yield the routes that no app of the tree has as its own. Each has a single claim."""
        yield from self._list_moving()

        # A route has each of its paths under each of its host names, so it may lose more than the claims that move.
        for route in _list_won_routes(self.served) if moving else ():
            if not moving.isdisjoint(route.claims):
                covered = moving | _remove_claims(route, moving).claims
                yield from (part for claim, part in split_route(route) if claim not in covered)

        yield from self._list_departing_routes()

    def _list_departing_routes(self) -> Iterator[IngressRoute]:
        """Yield a route for each URL of a departing app that no app of the tree asks for."""
        for spec in self._workloads.departing.values():
            for route in list_routes(spec):
                yield from (part for claim, part in split_route(route) if not self.requested_urls.find(claim))

    def _list_requested(self) -> Iterator[tuple[App, Exposure]]:
        """Yield each app with the routes that it asks for, the highest-ranking app first."""
        apps = (spec for spec in self._workloads.specs.values() if isinstance(spec, App))
        for app in sorted(apps, key=_rank_by_seniority):
            cached = self._apps.get(app.id)
            yield app, cached.exposure if cached and cached.app is app else compute_exposure(app)

    def _list_upstreams(self, app: App, route: IngressRoute) -> tuple[Upstream, ...]:
        """Return the route's tasks that may get requests, each with its address and state."""
        workloads, upstreams = self._workloads, []
        for instance in workloads.instances(route.app):
            address = _find_task_address(instance, route.index)
            if address and self._switch.is_routed(instance, app) and (state := workloads.upstream_state(instance)):
                upstreams.append(Upstream(instance.task_id, *address, state))
        return tuple(sorted(upstreams, key=lambda upstream: upstream.task))


def _list_won_routes(apps: Mapping[str, AppRoutes]) -> Iterator[IngressRoute]:
    return (_remove_lost_claims(one, route) for one in apps.values() for route in one.exposure.routes)


def _remove_lost_claims(app_routes: AppRoutes, route: IngressRoute) -> IngressRoute:
    hosts = tuple(host for host in route.hosts if not app_routes.find_holder(route, f"host name {host}"))
    port = None if app_routes.find_holder(route, f"port {route.port}") else route.port
    publishes_port = route.publishes_port and route.index not in app_routes.private_ports
    return _replace(route, hosts=hosts, port=port, publishes_port=publishes_port, instances=app_routes.app.instances)


def _list_served(requested: Mapping[str, AppRoutes], held: Mapping[str, App]) -> Iterator[tuple[App, Exposure]]:
    """Yield the routed version of each app with its routes. `held` has the versions that are not the newest."""
    claimed = {claim for app_routes in requested.values() for claim in app_routes.claims}
    for id, app_routes in requested.items():
        if id in held:
            taken, routes = claimed - app_routes.claims, compute_interim_routes(held[id], app_routes.app)
            yield held[id], Exposure(tuple(_remove_claims(route, taken) for route in routes))
        else:
            yield app_routes.app, app_routes.exposure


def _remove_claims(route: IngressRoute, taken: set[IngressClaim]) -> IngressRoute:
    """Return a route without the paths, host names and service port that have one of these claims."""
    named = _replace(route, port=None)
    paths = tuple(path for path in route.paths if _replace(named, paths=(path,)).claims - taken) or route.paths
    hosts = tuple(host for host in route.hosts if taken.isdisjoint(_replace(named, hosts=(host,), paths=paths).claims))
    port = route.port if taken.isdisjoint(_replace(route, hosts=()).claims) else None
    return _replace(route, hosts=hosts, paths=paths, port=port)


def _settle_claims(apps: Iterable[tuple[App, Exposure]]) -> dict[str, AppRoutes]:
    """Give each host name and port to the first app that claims it, and return the routes by app id."""
    holders: dict[IngressClaim, IngressRoute] = {}
    settled = {}
    for app, exposure in apps:
        lost = {}
        # A refused route still wins its claims, so that no other app can take them.
        for route in (*exposure.refused, *exposure.routes):
            for claim in sorted(route.claims):
                holder = holders.setdefault(claim, route)
                if holder.owner != route.owner:
                    lost[claim] = holder.app
        settled[app.id] = AppRoutes(app, exposure, lost, private_ports=set())

    _settle_deployment_groups(settled)
    return settled


def _settle_deployment_groups(apps: Mapping[str, AppRoutes]) -> None:
    """Add the lost claims and private ports of apps that have the same `HAPROXY_DEPLOYMENT_GROUP` label.

    The ingress serves the apps of such a deployment group together, as in a blue-green release. `resolve_members`
    decides which claims each app of the group gets.
    """
    routes = (route for app_routes in apps.values() for route in app_routes.exposure.routes)
    for member in resolve_members(routes):
        app_routes = apps[member.route.app]
        for claim, holder in member.lost:
            app_routes.lost.setdefault(claim, holder)
        if not member.route.publishes_port:
            app_routes.private_ports.add(member.route.index)


def _rank_by_seniority(app: App) -> tuple[bool, str, str]:
    """Return the sort key for apps that make the same claim. The first app wins.

    Apps with ingress labels come first. Among equals, the app whose definition has been unchanged the longest comes
    first, where scaling does not count as a change.

    In a cluster with an ingress, the API refuses a definition with a conflicting claim. So conflicts only exist between
    apps that were defined before the ingress was added.
    """
    return not has_labels(app), config_version(app), app.id


def is_known_to_listen(app: App, route: IngressRoute) -> bool:
    """Return whether the ingress should test the route's port, because the app is known to listen there.

    Evidence for that is a health check of the port (`route.checked`), an ingress label, or a container port. Merely
    having a port is no evidence, because apps get a port by default, and many never use it.
    """
    if route.checked or has_labels(app):
        return True
    port = app.ports[route.index]
    return isinstance(port, PortMapping) and port.containerPort != 0


def _find_task_address(instance: Instance, index: int) -> tuple[str, int] | None:
    """Return the host and port where the instance's port with this index can be reached, or None.

    Normally these are the agent's host name and the host port. A port without a host port is reached at the container's
    own IP address.
    """
    app, task = instance.app, instance.task
    if not (task and instance.agent and isinstance(app, App) and index < len(app.ports)):
        return None

    port = app.ports[index]
    if isinstance(port, PortMapping) and port.hostPort is None:
        return (task.addresses[0], port.containerPort) if task.addresses and port.containerPort else None
    host_port = task.ports[index] if index < len(task.ports) else None
    return None if host_port is None else (instance.agent.host, host_port)


def _compute_digest(value: object) -> str:
    """Return a short hash of the value.

    The ingress never computes this hash, but only reports it back. So a later release of mesosctl may change the
    algorithm. Hosts in FIPS mode forbid some algorithms, such as MD5, so those must not be chosen.
    """
    return hashlib.sha256(msgspec.json.encode(value)).hexdigest()[:12]
