"""Keeps a URL with the app that serves it, until the app that takes it over has an available instance.

A URL here is a host name with a path, or a service port (an `IngressClaim`). It *moves* when a change gives its
requests to another app, which may claim the same path, or a shorter or longer one. The old app is the *predecessor*,
and the new app is the *successor*. During the move, the successor's record has a `Handover`, and a temporary route
sends the URL's requests to the predecessor.

The temporary route has the restrictions of both apps, such as a password. If the successor drops a restriction, its old
instances may still rely on it. So the route stays until they have been replaced, even if the predecessor is deleted.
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


class UrlsBeforeChange(NamedTuple):
    """The route that served each URL before a change, and the moves that were under way."""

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
        """Resume the stored moves, after this Marathon has become the leader."""
        self._successors = {app_id for app_id in self.core.specs if self.records.get(app_id).handovers}

    def prepare(self, app_ids: Collection[str], new_specs: Mapping[str, RunSpec]) -> UrlsBeforeChange | None:
        """Return the arguments for `begin`, or None if no URL can move. Call this before these apps change."""
        specs = [*map(self.core.specs.get, app_ids), *map(new_specs.get, app_ids)]
        if not any(isinstance(spec, App) and has_labels(spec) for spec in specs):
            return None
        moves = {move.claim: move for app_id in self._successors for move in self.records.get(app_id).handovers}
        return UrlsBeforeChange(self.core.routes.index_served_urls(), moves)

    def begin(self, served: UrlIndex, earlier_moves: Mapping[IngressClaim, Handover]) -> list[str]:
        """Record the moves that a change has caused. Return the apps whose histories the caller must store."""
        requested = self.core.routes.requested_urls
        urls = served.urls | requested.urls
        routes = {url: (old, new) for url in urls if (old := served.find(url)) and (new := requested.find(url))}
        moved = {url for url, (old, new) in routes.items() if old.app != new.app and old.owner != new.owner}
        moved_names = {url.name for url in moved}

        moves: dict[str, list[Handover]] = {}
        for url, (old, new) in routes.items():
            # The app has added a longer path of its own. Until it serves that, another app's shorter path could match.
            could_be_diverted = old.app == new.app and url not in served.urls and url.name in moved_names
            if old.app == new.app and earlier_moves.get(url) in self.records.get(new.app).handovers:
                moves.setdefault(new.app, []).append(earlier_moves[url])
            # A cancelled move needs a handover too, because instances may rely on the restrictions that it added.
            elif url in moved or url in earlier_moves or could_be_diverted:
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
            elif app_id == successor or any(handover.route.app == app_id for handover in record.handovers):
                remaining = []
                for handover in record.handovers:
                    is_taken = self._can_take_url(successor, handover)
                    # While either app has versions with different routes, it may still switch back to the old ones.
                    if not is_taken or record.routed or self.records.get(handover.route.app).routed:
                        remaining.append(replace(handover, is_taken=is_taken))
                self.records.store(successor, replace(record, handovers=tuple(remaining)))

    def list_routes(self) -> Iterator[IngressRoute]:
        """Yield a route without upstreams for each URL that its predecessor serves."""
        for app_id in sorted(self._successors):
            yield from self._list_awaited_routes(app_id)

    def awaits_urls(self, app_id: str) -> bool:
        """Return whether another app, which may be departing, still serves a URL that this app would get."""
        return any(self._list_awaited_routes(app_id)) or self.core.routes.is_behind_departing_app(app_id)

    def _list_awaited_routes(self, app_id: str) -> Iterator[IngressRoute]:
        """Yield the predecessor's route for each URL that is moving to the app."""
        old_versions = self.switch.held  # the apps for which the ingress still has the routes of an old version
        for handover in self.records.get(app_id).handovers:
            url, predecessor = handover.claim, handover.route.app
            new_route = self.core.routes.requested_urls.find(url)
            if new_route is None:
                continue
            # An old version keeps its path unless another app claims exactly that path.
            predecessor_keeps_url = predecessor in old_versions and url not in new_route.claims
            successor_lacks_url = app_id in old_versions and not UrlIndex(list_routes(old_versions[app_id])).find(url)
            if not handover.is_taken or successor_lacks_url or predecessor_keeps_url:
                yield self._make_temporary_route(handover, new_route)

    def _make_handover(self, old_route: IngressRoute, url: IngressRoute) -> Handover:
        """Return a handover with a copy of the predecessor's route that claims only what `url` claims."""
        version = self._find_routed_version(old_route.app)
        port_name = version.ports[old_route.index].name if version and old_route.index < len(version.ports) else None
        route = replace(old_route, hosts=url.hosts, paths=url.paths, port=url.port, deployment_group=None)
        return Handover(replace(route, ignores_case=old_route.ignores_case or url.ignores_case), port_name)

    def _make_temporary_route(self, handover: Handover, new_route: IngressRoute) -> IngressRoute:
        """Return the route of a moving URL. It leads to the version of the predecessor that gets requests now."""
        route = add_restrictions(handover.route, [new_route, handover.route])
        # With the predecessor's weight alone, the route could lose against a shorter path of a third app.
        route = replace(route, weight=max(route.weight, new_route.weight))
        version, newest = self._find_routed_version(handover.route.app), self.core.specs.get(handover.route.app)
        if not (version and list_routes(version)):
            return route

        # The predecessor's ports may have changed since the move began, so use its most similar current route.
        def rate_similarity(candidate: IngressRoute) -> tuple[bool, bool, bool]:
            has_same_name = bool(handover.port_name) and version.ports[candidate.index].name == handover.port_name
            return has_same_name, bool(candidate.hosts and route.hosts), candidate.index == route.index

        candidates = compute_interim_routes(version, newest if isinstance(newest, App) else version)
        current = max(candidates, key=rate_similarity)
        strip_prefix = current.strip_prefix if UrlIndex([current]).find(handover.claim) else route.strip_prefix
        route = replace(route, index=current.index, protocol=current.protocol, strip_prefix=strip_prefix)
        return add_restrictions(route, [current])

    def _find_routed_version(self, app_id: str) -> App | None:
        version = self.switch.held.get(app_id) or self.core.specs.get(app_id) or self.core.departing.get(app_id)
        return version if isinstance(version, App) else None

    def _can_take_url(self, app_id: str, handover: Handover) -> bool:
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
        has_new_routes = app_id not in self.switch.held
        return has_new_routes and any(self._is_available(instance, route.index) for instance in current)

    def _is_available(self, instance: Instance, index: int) -> bool:
        if self.core.upstream_state(instance) != "ready":
            return False
        # A new app without health checks counts as available before it listens, so its port is tested too.
        is_listening = self.core.ports.query_state(instance, index) in (PortState.OPEN, PortState.UNKNOWN)
        return is_listening and self.assessor.assess(instance).state is Availability.AVAILABLE


def _lifts_restriction(before: IngressRoute, after: IngressRoute) -> bool:
    becomes_public = set(before.groups) <= {INTERNAL} and not set(after.groups) <= {INTERNAL}
    admits_more = becomes_public or (before.unlabelled and not after.unlabelled)
    return bool((before.auth and not after.auth) or (before.networks and not after.networks) or admits_more)
