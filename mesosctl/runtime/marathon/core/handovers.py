"""Keeps a URL with the app that serves it, until the app that takes it over has an available instance.

A URL here is one claim: a host name with a path, or a service port. It *moves* when a change makes another app answer
it, by an equal claim or by a shorter or longer path. That app is the *successor*, and its record has a `Handover` for
as long as the move lasts. Meanwhile the URL has a route of its own, to whichever instances the *predecessor* has.

That route has the restrictions of both apps. If the successor has fewer, the move lasts until all its old instances
have been replaced, because those may rely on the protection. The route then outlives even its app.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.port_checks import PortChecks
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords
from mesosctl.runtime.marathon.core.route_switch import RouteSwitch
from mesosctl.runtime.marathon.core.routes import RouteSource, RouteTable
from mesosctl.runtime.marathon.core.structs import Goal, Handover, Instance
from mesosctl.runtime.marathon.core.url_index import UrlIndex
from mesosctl.shared.marathon_model import App, RunSpec, config_version
from mesosctl.shared.marathon_model.answers.ports import Availability, PortState
from mesosctl.shared.marathon_model.ingress import INTERNAL, IngressClaim, IngressRoute, has_labels
from mesosctl.shared.marathon_model.succession import add_restrictions, compute_interim_routes, list_routes


class Core(RouteSource, Protocol):
    """What handovers need of the class `Marathon`."""

    ports: PortChecks
    routes: RouteTable


class Before(NamedTuple):
    """Who has served each URL before a change, and the moves that were under way."""

    served: UrlIndex
    moves: dict[IngressClaim, Handover]


@dataclass
class Handovers:
    core: Core
    records: ReleaseRecords
    assessor: Assessor
    switch: RouteSwitch
    _successors: set[str] = field(default_factory=set)
    """The ids of the apps whose records may have handovers."""

    def take_over(self) -> None:
        self._successors = {app_id for app_id in self.core.specs if self.records.get(app_id).handovers}

    def prepare(self, app_ids: Collection[str], new_specs: Mapping[str, RunSpec]) -> Before | None:
        """Return what `begin` needs once these apps have changed, or None if the change cannot move any URL."""
        specs = (one.get(app_id) for app_id in app_ids for one in (self.core.specs, new_specs))
        if not any(isinstance(spec, App) and has_labels(spec) for spec in specs):
            return None
        moves = {one.claim: one for app_id in self._successors for one in self.records.get(app_id).handovers}
        return Before(self.core.routes.index_served_urls(), moves)

    def begin(self, served: UrlIndex, earlier: Mapping[IngressClaim, Handover]) -> list[str]:
        """Record the moves that a change has caused. Return the apps whose histories the caller must store."""
        requested, moves = self.core.routes.requested_urls, dict[str, list[Handover]]()
        urls = served.urls | requested.urls
        pairs = {url: (old, new) for url in urls if (old := served.find(url)) and (new := requested.find(url))}
        moved = {url for url, (old, new) in pairs.items() if old.app != new.app and old.owner != new.owner}
        moved_names = {url.name for url in moved}

        for url, (old, new) in pairs.items():
            # An app's new path stays with that app, but a shorter path of another app could get its requests meanwhile.
            is_exposed = old.app == new.app and url not in served.urls and url.name in moved_names
            if old.app == new.app and earlier.get(url) in self.records.get(new.app).handovers:
                moves.setdefault(new.app, []).append(earlier[url])
            # A move that is called off ends like any other, because the URL may have been protected for its sake.
            elif url in moved or url in earlier or is_exposed:
                moves.setdefault(new.app, []).append(self._make_handover(old, urls[url]))

        changed = []
        for app_id in sorted((self._successors | moves.keys()) & self.core.specs.keys()):
            record, handovers = self.records.get(app_id), tuple(moves.get(app_id, ()))
            if record.handovers != handovers:
                self.records.set_unsaved(app_id, replace(record, handovers=handovers))
                changed.append(app_id)
        self._successors = set(moves)
        return changed

    def review(self, app_id: str) -> None:
        """End those moves from or to the app that are complete. Call this after each change of its instances."""
        for successor in sorted(self._successors):
            record = self.records.get(successor)
            if not record.handovers:
                self._successors.discard(successor)
            elif app_id == successor or any(one.route.app == app_id for one in record.handovers):
                reviewed = (replace(one, is_taken=self._is_taken(successor, one)) for one in record.handovers)
                # While either app has versions with different routes, it may still switch back to the old ones.
                remaining = tuple(
                    one
                    for one in reviewed
                    if not one.is_taken or record.routed or self.records.get(one.route.app).routed
                )
                self.records.store(successor, replace(record, handovers=remaining))

    def list_routes(self) -> Iterator[IngressRoute]:
        """Yield a route without upstreams for each URL that its predecessor serves."""
        for app_id in sorted(self._successors):
            yield from self._list_awaited_routes(app_id)

    def awaits_urls(self, app_id: str) -> bool:
        """Return whether another app, which may be departing, still serves a URL that this app would get."""
        return any(self._list_awaited_routes(app_id)) or self.core.routes.is_behind_departing_app(app_id)

    def _list_awaited_routes(self, app_id: str) -> Iterator[IngressRoute]:
        """Yield the predecessor's route for each URL that is moving to the app."""
        held = self.switch.held
        for handover in self.records.get(app_id).handovers:
            successor = self.core.routes.requested_urls.find(handover.claim)
            if successor is None:
                continue
            # Only an equal claim takes a path out of the old routes that the predecessor may still have.
            is_held_back = handover.route.app in held and handover.claim not in successor.claims
            has_lost_it = app_id in held and not UrlIndex(list_routes(held[app_id])).find(handover.claim)
            if not handover.is_taken or has_lost_it or is_held_back:
                yield self._make_route(handover, successor)

    def _make_handover(self, before: IngressRoute, url: IngressRoute) -> Handover:
        version = self._find_routed_version(before.app)
        name = version.ports[before.index].name if version and before.index < len(version.ports) else None
        route = replace(before, hosts=url.hosts, paths=url.paths, port=url.port, deployment_group=None)
        return Handover(replace(route, ignores_case=before.ignores_case or url.ignores_case), name)

    def _make_route(self, handover: Handover, successor: IngressRoute) -> IngressRoute:
        """Return the route of a moving URL, for the version to which its predecessor's requests go now."""
        route, app_id = add_restrictions(handover.route, [successor, handover.route]), handover.route.app
        # With the predecessor's weight alone, the route could lose against a shorter path of a third app.
        route = replace(route, weight=max(route.weight, successor.weight))
        version, newest = self._find_routed_version(app_id), self.core.specs.get(app_id)
        if not (version and list_routes(version)):
            return route
        own_routes = compute_interim_routes(version, newest if isinstance(newest, App) else version)

        def rank(own: IngressRoute) -> tuple[bool, bool, bool]:
            has_same_name = bool(handover.port_name) and version.ports[own.index].name == handover.port_name
            return has_same_name, bool(own.hosts and route.hosts), own.index == route.index

        own = max(own_routes, key=rank)
        rules = own if UrlIndex([own]).find(handover.claim) else route
        route = replace(route, index=own.index, protocol=own.protocol, strip_prefix=rules.strip_prefix)
        return add_restrictions(route, [own])

    def _find_routed_version(self, app_id: str) -> App | None:
        version = self.switch.held.get(app_id) or self.core.specs.get(app_id) or self.core.departing.get(app_id)
        return version if isinstance(version, App) else None

    def _is_taken(self, app_id: str, handover: Handover) -> bool:
        """Return whether the successor `app_id` can have the URL."""
        app, route = self.core.specs.get(app_id), self.core.routes.requested_urls.find(handover.claim)
        if handover.is_taken or not (app and app.instances and route and route.app == app_id):
            return True

        instances = [instance for instance in self.core.instances(app_id) if instance.goal is Goal.RUNNING]
        current = [instance for instance in instances if config_version(instance.app) == config_version(app)]
        if len(current) < len(instances) and _lifts_restriction(handover.route, route):
            return False
        predecessors = self.core.instances(handover.route.app) if self._find_routed_version(handover.route.app) else ()
        if not any(instance.goal is Goal.RUNNING for instance in predecessors):
            return True
        return app_id not in self.switch.held and any(self._is_available(one, route.index) for one in current)

    def _is_available(self, instance: Instance, index: int) -> bool:
        if self.core.upstream_state(instance) != "ready":
            return False
        # No port is required of a new app, so without checks it counts as available before it listens.
        is_listening = self.core.ports.query_state(instance, index) in (PortState.OPEN, PortState.UNKNOWN)
        return is_listening and self.assessor.assess(instance).state is Availability.AVAILABLE


def _lifts_restriction(before: IngressRoute, after: IngressRoute) -> bool:
    becomes_public = set(before.groups) <= {INTERNAL} and not set(after.groups) <= {INTERNAL}
    admits_more = becomes_public or (before.unlabelled and not after.unlabelled)
    return bool((before.auth and not after.auth) or (before.networks and not after.networks) or admits_more)
