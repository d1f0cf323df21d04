"""The data types that describe what the ingress's HAProxy should serve.

The module `planner` makes a `ProxyPlan` from Marathon's routes and the settings. The module `controller` applies the
plan. HAProxy must reload only if the new plan's `layout` differs from the previous layout.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.ingress.certificate_list import CertificateChoice
from mesosctl.runtime.ingress.feed import MarathonRoutes
from mesosctl.runtime.ingress.settings import IngressSettings
from mesosctl.shared.marathon_model.answers.serving import RouteFault, route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute


class WebPorts(NamedTuple):
    """The ports at which host names are served. None means that the port is closed."""

    http: int | None = None
    https: int | None = None


class ProxyLayout(NamedTuple):
    """Everything about a configuration that only a reload can change."""

    settings: IngressSettings
    ports: WebPorts
    certificates: CertificateChoice
    routes: frozenset[tuple[IngressRoute, int]]
    """The routes, each with the number of `server` lines in its backend."""


class ProxyPlan(NamedTuple):
    """Everything that HAProxy should serve, and the reasons for whatever it cannot serve."""

    settings: IngressSettings
    from_marathon: MarathonRoutes
    """The routes from Marathon that the plan was made from."""
    ports: WebPorts
    certificates: CertificateChoice
    backends: list[ProxyBackend]
    served: list[IngressRoute]
    """The routes whose tasks get traffic.

    This can be more routes than there are backends. In a blue-green deployment, two apps have a route each, but the
    tasks of both are in one backend.
    """
    faults: dict[str, list[RouteFault]]
    """Why a route or a part of it cannot be served, by `route_key`."""
    troubles: list[str]
    """Messages about problems that concern no single route, such as a bad certificate or an occupied HTTPS port."""

    @property
    def layout(self) -> ProxyLayout:
        routes = frozenset((backend.route, len(backend.slots)) for backend in self.backends)
        return ProxyLayout(self.settings, self.ports, self.certificates, routes)

    @property
    def listening(self) -> set[int]:
        """All ports on which HAProxy listens under this plan."""
        return {port for port in (*self.ports, *(backend.route.port for backend in self.backends)) if port}

    def route_faults(self) -> Iterator[tuple[IngressRoute, RouteFault]]:
        """Yield each entry of `faults` together with its route."""
        if not self.faults:
            return
        for route in self.from_marathon.routes:
            for fault in self.faults.get(route_key(route.app, route.index), ()):
                yield route, fault
