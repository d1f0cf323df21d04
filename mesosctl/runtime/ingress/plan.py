"""What HAProxy is to serve, and the report for Marathon once it does."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from mesosctl.marathon_model.answers.serving import IngressReport, RouteFault, UrlReason, route_key
from mesosctl.marathon_model.ingress import IngressRoute
from mesosctl.runtime.ingress.acme import pem
from mesosctl.runtime.ingress.configuration import ProxyBackend
from mesosctl.runtime.ingress.feed import FedRoutes
from mesosctl.runtime.ingress.reachability import Reachability, TaskAddress
from mesosctl.runtime.ingress.settings import IngressIdentity, IngressSettings

_LONGEST_MESSAGE = 400


class ProxyPlan(NamedTuple):
    settings: IngressSettings
    fed: FedRoutes
    backends: list[ProxyBackend]
    faults: dict[object, list[RouteFault]]
    """Why a route or its service port is left out, by the route's `owner`."""

    def route_faults(self) -> Iterator[tuple[IngressRoute, RouteFault]]:
        for route in self.fed.routes:
            for fault in self.faults.get(route.owner, ()):
                yield route, fault


def probed_addresses(plan: ProxyPlan) -> set[TaskAddress]:
    return {(upstream.host, upstream.port) for route in _probed_routes(plan) for upstream in route.upstreams}


def report_of(plan: ProxyPlan, identity: IngressIdentity, reachability: Reachability, refusal: str) -> IngressReport:
    """`plan` is the last one that HAProxy has taken, `refusal` the reason why it takes no newer one."""
    settings = plan.settings
    keys = {route_key(route.app, route.index) for route in plan.fed.routes}
    revisions = {key: revision for key, revision in (plan.fed.revisions or {}).items() if key in keys}
    faults: dict[str, list[RouteFault]] = {}
    for route, fault in plan.route_faults():
        faults.setdefault(route_key(route.app, route.index), []).append(fault)
    for key, upstreams in plan.fed.unresolved.items():
        for upstream in upstreams:
            faults.setdefault(key, []).append(_unreachable(upstream.task, f"cannot resolve {upstream.host}"))
    for route in _probed_routes(plan):
        key = route_key(route.app, route.index)
        for upstream in route.upstreams:
            error = reachability.error((upstream.host, upstream.port))
            if error is None:
                revisions[key] = msgspec.structs.replace(revisions[key], tasks="")
            elif error:
                message = f"{error} at {upstream.host}:{upstream.port}"
                faults.setdefault(key, []).append(_unreachable(upstream.task, message))
    return IngressReport(
        host=identity.name,
        address=identity.address,
        hosts=identity.hosts,
        http_port=settings.http_port,
        https_port=settings.https_port if settings.has_https else None,
        groups=settings.groups,
        service_ports=settings.service_ports,
        revisions=revisions,
        faults={key: tuple(of_route) for key, of_route in faults.items()},
        uncertified=frozenset(_uncertified(plan)),
        refusal=refusal[:_LONGEST_MESSAGE],
    )


def _probed_routes(plan: ProxyPlan) -> Iterator[IngressRoute]:
    served, revisions = {backend.route.owner for backend in plan.backends}, plan.fed.revisions or {}
    for route in plan.fed.routes:
        revision = revisions.get(route_key(route.app, route.index))
        if revision and revision.probed and route.owner in served:
            yield route


def _unreachable(task: str, message: str) -> RouteFault:
    return RouteFault(reason=UrlReason.TASKS_UNREACHABLE, message=message[:_LONGEST_MESSAGE], task=task)


def _uncertified(plan: ProxyPlan) -> Iterator[str]:
    settings = plan.settings
    if not settings.has_https:
        return
    certified: set[str] = set()
    for path in settings.certificates:
        with suppress(OSError):  # the next reload reports it
            certified |= pem.names(Path(path).read_text(errors="replace"))
    for name in (host for backend in plan.backends for host in backend.route.hosts):
        is_ordered = settings.acme and settings.acme.allows(name)
        is_address = name.replace(".", "").isdigit()
        if not (is_ordered or is_address) and certified.isdisjoint({name, f"*.{name.partition('.')[2]}"}):
            yield name
