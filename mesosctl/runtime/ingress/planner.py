"""Decides what the ingress's HAProxy serves, from Marathon's routes and the host's settings.

Some things cannot be served: a port that is in use or not allowed, or a route or certificate that HAProxy refuses.
These are left out of the plan and reported, so that everything else still works.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path

import msgspec

from mesosctl.runtime.balancing.backends import ProxyBackend, ServerSlot, backend_name
from mesosctl.runtime.balancing.slots import assign_slots
from mesosctl.runtime.ingress import certificate_list, listeners
from mesosctl.runtime.ingress.certificate_list import CertificateChoice, ServerCertificate
from mesosctl.runtime.ingress.feed import MarathonRoutes
from mesosctl.runtime.ingress.plan import ProxyPlan, WebPorts
from mesosctl.runtime.ingress.settings import AcmeSettings, IngressSettings
from mesosctl.shared.marathon_model.answers.serving import RouteFault, UrlReason, route_key
from mesosctl.shared.marathon_model.deployment_groups import GroupMember, resolve_members
from mesosctl.shared.marathon_model.ingress import IngressRoute

_replace = msgspec.structs.replace

GetAcmeChains = Callable[[Iterable[str], AcmeSettings | None], dict[str, str]]
"""A function that takes the served host names, and returns the certificate chains from ACME by host name."""


class Planner:
    """Makes plans. From one plan to the next, it remembers what HAProxy has refused and which ports are occupied."""

    def __init__(self, issued_chains: GetAcmeChains) -> None:
        self._get_acme_chains = issued_chains
        self.refused: dict[IngressRoute | ServerCertificate, str] = {}
        """The routes (without their tasks) and certificates that HAProxy refuses to load, each with its reason."""
        self.port_holders: dict[int, str] = {}
        """For each port that the ingress needs but cannot open, a description of the program that occupies it."""
        self._inherited_ports: set[int] = set()
        self._inherited_slots: Mapping[str, Sequence[ServerSlot]] = {}

    def inherit(self, ports: set[int], slots: Mapping[str, Sequence[ServerSlot]]) -> None:
        """Base the first plan on the ports and slots of an HAProxy that an earlier controller has configured."""
        self._inherited_ports, self._inherited_slots = ports, slots

    def make_plan(
        self, settings: IngressSettings, from_marathon: MarathonRoutes, running: ProxyPlan | None
    ) -> ProxyPlan:
        """Return the plan for the given routes from Marathon.

        `running` is the plan that HAProxy serves now. The ports that HAProxy itself has open do not count as occupied,
        and tasks that are already served keep their slots.
        """
        own_ports = running.listening if running else self._inherited_ports
        ports, port_troubles = self._choose_web_ports(settings, running.ports if running else WebPorts(), own_ports)
        current_slots = (
            {backend.name: backend.slots for backend in running.backends} if running else self._inherited_slots
        )
        # These rules say which routes this ingress serves, and which of them are public.
        access_rules = settings.facts
        original_routes = {(route.app, route.index): route for route in from_marathon.routes}

        backends, served, faults = [], [], {}
        # Several apps may form a "deployment group", such as a blue and a green version, and use the same host names
        # and ports. For each shared name or port, only one app gets a backend, and that backend has the tasks of all
        # the apps. `resolve_members` works this out, and returns a `GroupMember` for every route, even for a route
        # outside any group.
        for member in resolve_members(filter(access_rules.serves, from_marathon.routes)):
            route = member.route
            servable, route_faults = self._find_servable_part(member, settings, own_ports)
            route_faults += _make_host_name_faults(route, port_troubles)
            if servable:
                needs_backend = bool(servable.port or servable.hosts)
                if needs_backend:
                    slots = assign_slots(route, current_slots.get(backend_name(route), ()))
                    backends.append(ProxyBackend(servable, access_rules.is_public(route), slots))
                # If `member.shared` is set, another app's backend serves this route's names, and sends traffic to this
                # route's tasks too.
                if needs_backend or member.shared:
                    served.append(original_routes[route.app, route.index])
            if route_faults:
                faults[route_key(route.app, route.index)] = route_faults

        certificates, certificate_troubles = self._choose_certificates(settings, backends)
        return ProxyPlan(
            settings=settings,
            from_marathon=from_marathon,
            ports=ports,
            certificates=certificates,
            backends=backends,
            served=served,
            faults=faults,
            troubles=[*port_troubles, *certificate_troubles],
        )

    def _find_servable_part(
        self, member: GroupMember, settings: IngressSettings, own_ports: set[int]
    ) -> tuple[IngressRoute | None, list[RouteFault]]:
        """Return the part of a route that can be served, and a fault for each part that cannot.

        The returned route is a copy without tasks. If the service port is unavailable, the copy has no service port
        either. If HAProxy refuses the route altogether, None is returned in place of the route.
        """
        servable = _replace(member.route_with_own_claims, instances=0, upstreams=())
        faults = []
        if member.route.port and (fault := self._find_port_fault(settings, member.route.port, own_ports)):
            servable = _replace(servable, port=None)
            faults.append(fault)

        if self.refused and servable in self.refused:
            message = f"HAProxy refuses the port with the index {servable.index} ({self.refused[servable]})"
            return None, [*faults, RouteFault(reason=UrlReason.REFUSED, message=message)]
        return servable, faults

    def _find_port_fault(self, settings: IngressSettings, port: int, own_ports: set[int]) -> RouteFault | None:
        """Return why a service port cannot be opened, or None if it can."""
        if not settings.allows(port):
            message = f"port {port} is not a free one of ingress.service_ports"
            return RouteFault(reason=UrlReason.PORT_NOT_ALLOWED, message=message, port=port)
        if conflict := self._describe_port_conflict(settings, port, own_ports):
            return RouteFault(reason=UrlReason.PORT_IN_USE, message=conflict, port=port)
        return None

    def _choose_web_ports(
        self, settings: IngressSettings, current: WebPorts, own_ports: set[int]
    ) -> tuple[WebPorts, list[str]]:
        """Return the HTTP and HTTPS ports to listen on, and a message for each configured port that is occupied.

        `current` has the ports that are open now. If the settings move HTTP from port 80 to an occupied port, for
        example, port 80 stays open instead.
        """
        configured = WebPorts(settings.http_port, settings.https_port if settings.has_https else None)
        ports, troubles = [], []
        for port, previous in zip(configured, current, strict=True):
            if port and (conflict := self._describe_port_conflict(settings, port, own_ports)):
                # The previous port cannot stay open if the settings now assign it to the other protocol.
                ports.append(None if previous in configured else previous)
                troubles.append(conflict)
            else:
                ports.append(port)
        return WebPorts(*ports), troubles

    def _describe_port_conflict(self, settings: IngressSettings, port: int, own_ports: set[int]) -> str:
        """Return a message that names the program which occupies a port, or "" if the ingress can use the port.

        `own_ports` are the ports on which HAProxy itself already listens.
        """
        if port in own_ports or not listeners.is_port_in_use(settings.addresses, port):
            self.port_holders.pop(port, None)
            return ""
        if port not in self.port_holders:
            self.port_holders[port] = listeners.describe_listener(port)
        return f"port {port} is in use by {self.port_holders[port]}"

    def _choose_certificates(
        self, settings: IngressSettings, backends: list[ProxyBackend]
    ) -> tuple[CertificateChoice, list[str]]:
        """Return the certificate for each host name, and messages about the certificates that cannot be used."""
        troubles: list[str] = []

        def is_loadable(certificate: ServerCertificate) -> bool:
            if certificate in self.refused:
                troubles.append(f"HAProxy refuses {certificate.source} ({self.refused[certificate]})")
            return certificate not in self.refused

        files = list(filter(is_loadable, read_certificates(settings.certificates, troubles)))

        # `acme.own_certificates` lists the user's certificate files, and no ACME certificate is ordered for the names
        # in those files. Remove the unusable files from that list, so that their names get ACME certificates instead.
        acme = settings.acme
        if acme:
            usable = {certificate.source for certificate in files}
            acme = _replace(acme, own_certificates=tuple(path for path in acme.own_certificates if path in usable))

        chains = self._get_acme_chains((host for backend in backends for host in backend.route.hosts), acme)
        from_acme = {name: certificate_list.from_acme(name, chain) for name, chain in chains.items()}
        issued = {name: certificate for name, certificate in from_acme.items() if is_loadable(certificate)}
        return certificate_list.choose(files, issued, time.time()), troubles


def _make_host_name_faults(route: IngressRoute, port_troubles: list[str]) -> list[RouteFault]:
    """Return a fault for every combination of a route's host name and an occupied web port."""
    return [
        RouteFault(reason=UrlReason.PORT_IN_USE, message=trouble, host_name=host)
        for trouble in port_troubles
        for host in route.hosts
    ]


def read_certificates(paths: Iterable[str], troubles: list[str]) -> list[ServerCertificate]:
    """Return the certificates in the given files. For each file that fails, append a message to `troubles`."""
    certificates = []
    for path in paths:
        try:
            certificates.append(certificate_list.parse(path, Path(path).read_text(encoding="utf-8")))
        except OSError as error:
            troubles.append(f"cannot read {path}: {error.strerror}")
        except ValueError:
            troubles.append(f"{path} is not a certificate")
    return certificates
