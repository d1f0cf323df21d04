"""What HAProxy is to serve."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.ingress.certificate_list import CertificateChoice
from mesosctl.runtime.ingress.feed import FedRoutes
from mesosctl.runtime.ingress.settings import IngressSettings
from mesosctl.shared.marathon_model.answers.serving import RouteFault, route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute


class WebPorts(NamedTuple):
    """At which host names are served. None: it is closed."""

    http: int | None = None
    https: int | None = None


class ProxyLayout(NamedTuple):
    """Everything about a configuration that only a reload can change."""

    settings: IngressSettings
    ports: WebPorts
    certificates: CertificateChoice
    routes: frozenset[tuple[IngressRoute, int]]
    """Each with the number of its slots."""


class ProxyPlan(NamedTuple):
    settings: IngressSettings
    fed: FedRoutes
    ports: WebPorts
    certificates: CertificateChoice
    backends: list[ProxyBackend]
    served: list[IngressRoute]
    """Those of `fed` whose tasks get traffic. In a deployment group, that may be through another app's backend."""
    faults: dict[str, list[RouteFault]]
    """Why a route or a part of it is left out, by `route_key`."""
    troubles: list[str]
    """What else is left out: a certificate, or a port of `ports`."""

    @property
    def layout(self) -> ProxyLayout:
        routes = frozenset((backend.route, len(backend.slots)) for backend in self.backends)
        return ProxyLayout(self.settings, self.ports, self.certificates, routes)

    @property
    def listening(self) -> set[int]:
        return {port for port in (*self.ports, *(backend.route.port for backend in self.backends)) if port}

    def route_faults(self) -> Iterator[tuple[IngressRoute, RouteFault]]:
        for route in self.fed.routes if self.faults else ():
            for fault in self.faults.get(route_key(route.app, route.index), ()):
                yield route, fault
