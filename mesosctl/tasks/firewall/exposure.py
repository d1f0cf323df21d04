"""Ports that are meant for the cluster only, but that a firewall's other rules open to everybody.

The stock zone of the RHEL family is one case: its service `cockpit` has Prometheus' port.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.firewall import ANY_IPV4, ANY_IPV6, RUNTIME, UFW, FirewallFacts, Zone
from mesosctl.model import Cluster, Host
from mesosctl.tasks import ports
from mesosctl.tasks.firewall import rules
from mesosctl.tasks.ports import Port


class FirewallGap(NamedTuple):
    """TCP ports that everybody may connect to."""

    span: str
    """`9090` or `9000-9099`."""
    description: str
    remedy: str

    def includes(self, port: Port) -> bool:
        first, _, last = self.span.partition("-")
        if not f"{first}{last}".isdigit():
            return False
        return int(first) <= max(port.number, port.last) and port.number <= int(last or first)


class ExposedPort(NamedTuple):
    port: Port
    gap: FirewallGap


def exposures(cluster: Cluster, host: Host, facts: Facts) -> Iterator[ExposedPort]:
    """sshd's port is the operator's matter, and so is a zone that accepts everything."""
    zones = rules.zones_of_host(host, facts)
    gaps = [gap for zone in zones for gap in _gaps_of_zone(zone, facts.firewall)]
    gaps += _gaps_of_rules(facts.firewall, zones)
    for port in ports.incoming(cluster, host):
        if port.number == host.sshd_port or rules.is_public(cluster, host, port):
            continue
        if gap := next((gap for gap in gaps if gap.includes(port)), None):
            yield ExposedPort(port, gap)


def _gaps_of_zone(zone: Zone, firewall: FirewallFacts) -> Iterator[FirewallGap]:
    place = f"in firewalld's zone {zone.name}"
    remove = f"run `firewall-cmd --zone={zone.name} --remove-{{}}` with and without --permanent"
    for service, span in firewall.service_ports:
        if service in zone.services:
            yield FirewallGap(span, f"the service {service} {place}", remove.format(f"service={service}"))
    for entry in zone.ports:
        if entry.endswith("/tcp"):
            yield FirewallGap(entry.removesuffix("/tcp"), f"{entry} {place}", remove.format(f"port={entry}"))


def _gaps_of_rules(firewall: FirewallFacts, zones: list[Zone]) -> Iterator[FirewallGap]:
    """Without our own rules, which `bootstrap` removes once they are no longer needed."""
    zone_names = {zone.name for zone in zones}
    for rule in sorted(firewall.present - firewall.denied - set(firewall.added)):
        if rule.source not in (ANY_IPV4, ANY_IPV6):
            continue
        if rule.store == UFW:
            yield FirewallGap(rule.ports, f"a rule of ufw for {rule.ports}", "delete that rule")
        elif rule.store == RUNTIME and rule.zone in zone_names:
            yield FirewallGap(rule.ports, f"a rich rule in firewalld's zone {rule.zone}", "remove that rule")
