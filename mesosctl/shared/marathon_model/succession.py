"""Relates the ports and routes of an app's earlier version to those of its newest definition."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from mesosctl.shared.marathon_model.answers.ports import AppPort, PortState, find_successor_port
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.ingress import INTERNAL, IngressRoute, compute_exposure
from mesosctl.shared.marathon_model.names import list_valid_vips, ports_of


class Routing(NamedTuple):
    """How requests reach a version. Two versions can share their traffic only if this is equal."""

    port_names: tuple[str | None, ...]
    routes: tuple[IngressRoute, ...]


def list_routes(spec: RunSpec) -> tuple[IngressRoute, ...]:
    return compute_exposure(spec).routes if isinstance(spec, App) else ()


def list_port_identities(spec: RunSpec) -> list[AppPort]:
    """Return the app's ports without their state, for `find_successor_port`."""
    return [
        AppPort(
            index=index,
            name=port.name or "",
            container_port=getattr(port, "containerPort", None) or 0,
            state=PortState.UNKNOWN,
        )
        for index, port in enumerate(ports_of(spec))
    ]


def match_ports(old: RunSpec, new: RunSpec) -> list[list[int]]:
    """Return for each port of `old` the indexes of the ports of `new` that take over its clients.

    Clients follow their URL or VIP. Otherwise `find_successor_port` decides.
    """
    before, after = list_port_identities(old), list_port_identities(new)
    old_addresses, new_addresses = _collect_addresses(old), _collect_addresses(new)
    labelled = {label.split("_")[1] for label in new.labels if label.startswith("HAPROXY_")}
    main_ports = {port.index for port in after if new_addresses[port.index] or str(port.index) in labelled} or {0}

    matches = []
    for port in before:
        heirs = [index for index, addresses in enumerate(new_addresses) if addresses & old_addresses[port.index]]
        successor = find_successor_port(port, before, after)
        if successor and not heirs and (successor.index in main_ports or not _are_unrelated(port, successor)):
            heirs = [successor.index]
        matches.append(heirs)
    return matches


def _are_unrelated(old: AppPort, new: AppPort) -> bool:
    """Return whether two ports have different names, and at most their position in common."""
    has_same_number = old.container_port and old.container_port == new.container_port
    return bool(old.name and new.name and old.name != new.name and not has_same_number)


def _collect_addresses(spec: RunSpec) -> list[set[object]]:
    """Return the URLs and VIPs of each port. Service ports are left out, because Marathon assigns them by position."""
    addresses: list[set[object]] = [set() for _ in ports_of(spec)]
    for route in list_routes(spec):
        addresses[route.index].update(replace(route, port=None).claims)
    for vip in list_valid_vips(spec):
        addresses[vip.port_index].add((vip.name, vip.port))
    return addresses


def compute_interim_routes(old: App, new: App) -> tuple[IngressRoute, ...]:
    """Return the routes for the instances of `old` while `new` is the app's definition.

    They keep their own port and path rules, but get the restrictions that `new` adds or changes.
    """
    heirs, new_routes = match_ports(old, new), {route.index: route for route in list_routes(new)}
    routes = []
    for route in list_routes(old):
        successors = [new_routes[index] for index in heirs[route.index] if index in new_routes]
        routes.append(add_restrictions(route, successors))
    return tuple(routes)


def add_restrictions(route: IngressRoute, successors: Sequence[IngressRoute]) -> IngressRoute:
    """Return the route with the passwords, networks and narrower groups of other routes. The last one decides."""
    for new in successors:
        is_narrower = set(new.groups) <= {*route.groups, INTERNAL}
        route = replace(
            route,
            groups=new.groups if is_narrower else route.groups,
            unlabelled=new.unlabelled or route.unlabelled,
            networks=new.networks or route.networks,
            auth=new.auth or route.auth,
            allows_plain_auth=(new if new.auth else route).allows_plain_auth,
            # HAProxy would ignore a password in the mode tcp.
            mode="http" if new.auth else route.mode,
        )
    return route


def pair_routes(old: RunSpec, new: RunSpec) -> Iterator[tuple[IngressRoute, IngressRoute]]:
    """Yield each route of `old` with each route of `new` that takes over its clients."""
    heirs, new_routes = match_ports(old, new), list_routes(new)
    for route in list_routes(old):
        yield from ((route, successor) for successor in new_routes if successor.index in heirs[route.index])


def find_own_routing(old: App, new: App) -> Routing | None:
    """Return the routing that the instances of `old` need, or None if the routes of `new` suit them too."""
    if (old.labels, old.ports, old.healthChecks) == (new.labels, new.ports, new.healthChecks):
        return None

    own, newest = _make_routing(old, compute_interim_routes(old, new)), _make_routing(new, list_routes(new))
    has_same_ports = own.port_names == newest.port_names and len(own.routes) == len(newest.routes)
    return None if has_same_ports and all(map(_only_adds_names, own.routes, newest.routes)) else own


def _make_routing(app: App, routes: Sequence[IngressRoute]) -> Routing:
    rules = (replace(route, instances=0, checked=False) for route in routes)
    return Routing(tuple(port.name for port in app.ports), tuple(rules))


def _only_adds_names(old: IngressRoute, new: IngressRoute) -> bool:
    """Return whether two routes are equal but for further host names, such as one that another app has given up."""
    return old.claims <= new.claims and replace(old, hosts=new.hosts) == new
