"""Finds ports that are meant only for the cluster, but that a host's firewall opens to everybody.

The cause is always a rule that mesosctl did not add. For example, the default firewalld zone of the RHEL family allows
the service `cockpit` on port 9090, and Prometheus uses the same port. `mesosctl check` reports such ports.
"""

from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.facts.firewall import ANY_IPV4, ANY_IPV6, RUNTIME, UFW, FirewallFacts, Zone
from mesosctl.model import Cluster, Host
from mesosctl.tasks import ports
from mesosctl.tasks.firewall import rules
from mesosctl.tasks.ports import Port


class FirewallGap(NamedTuple):
    """A firewall setting that lets everybody connect to a TCP port, or to a range of ports."""

    span: str
    """The port or range, such as `9090` or `9000-9099`."""
    description: str
    """The setting, in words for the operator."""
    remedy: str
    """How the operator can remove the setting."""

    def includes(self, port: Port) -> bool:
        """Return whether this gap opens `port`. If `port` is a range, any overlap counts."""
        return overlaps(self.span, port.number, max(port.number, port.last))  # `port.last` is 0 for a single port


def overlaps(span: str, first: int, last: int) -> bool:
    """Return whether a firewall's port or range, such as `9000-9099`, has any of the ports from `first` to `last`."""
    start, _, end = span.partition("-")
    return f"{start}{end}".isdecimal() and int(start) <= last and first <= int(end or start)


class ExposedPort(NamedTuple):
    """A port of the cluster, and the firewall setting that opens it to everybody."""

    port: Port
    gap: FirewallGap


def find_exposed_ports(cluster: Cluster, host: Host, facts: Facts) -> Iterator[ExposedPort]:
    """Yield each port of the host that is open to everybody, but is meant only for the cluster's hosts.

    The SSH port is not reported. A firewalld zone that accepts all traffic is not reported either. In both cases, the
    operator is assumed to have opened the firewall on purpose.
    """
    zones = rules.find_host_zones(host, facts)
    gaps = [gap for zone in zones for gap in _find_gaps_in_zone(zone, facts.firewall)]
    gaps += _find_gaps_in_rules(facts.firewall, zones)

    for port in ports.list_incoming_ports(cluster, host):
        if port.number == host.sshd_port or rules.is_public(cluster, host, port):
            continue
        if gap := next((gap for gap in gaps if gap.includes(port)), None):
            yield ExposedPort(port, gap)


def is_closed_by_default(port: int, host: Host, facts: Facts) -> bool:
    """Return whether firewalld or ufw blocks a TCP port only because none of the site's rules covers all clients."""
    firewall = facts.firewall
    if firewall.ufw and not any(overlaps(span, port, port) for span in firewall.ufw_site_ports):
        return True

    for zone in rules.find_host_zones(host, facts):
        gaps = (*_find_gaps_in_zone(zone, firewall), *_find_gaps_in_rules(firewall, [zone]))
        if not (zone.accepts_all or any(overlaps(gap.span, port, port) for gap in gaps)):
            return True
    return False


def _find_gaps_in_zone(zone: Zone, firewall: FirewallFacts) -> Iterator[FirewallGap]:
    """Yield a gap for each TCP port that a firewalld zone opens, by a service or directly."""
    in_zone = f"in firewalld's zone {zone.name}"
    remedy_template = f"run `firewall-cmd --zone={zone.name} --remove-{{}}` with and without --permanent"
    for service, span in firewall.service_ports:
        if service in zone.services:
            yield FirewallGap(span, f"the service {service} {in_zone}", remedy_template.format(f"service={service}"))
    for port_and_protocol in zone.ports:
        if port_and_protocol.endswith("/tcp"):
            yield FirewallGap(
                port_and_protocol.removesuffix("/tcp"),
                f"{port_and_protocol} {in_zone}",
                remedy_template.format(f"port={port_and_protocol}"),
            )


def _find_gaps_in_rules(firewall: FirewallFacts, zones: list[Zone]) -> Iterator[FirewallGap]:
    """Yield a gap for each firewall rule that admits any source address.

    This checks ufw's rules, and the rich rules that are currently in effect in firewalld's `zones`. The rules that
    mesosctl has added are left out, because `mesosctl bootstrap` removes them once they are no longer needed.
    """
    zone_names = {zone.name for zone in zones}
    allowing_rules = firewall.present - firewall.denied
    for rule in sorted(allowing_rules - set(firewall.added)):
        if rule.source not in (ANY_IPV4, ANY_IPV6):
            continue
        if rule.store == UFW:
            yield FirewallGap(rule.ports, f"a rule of ufw for {rule.ports}", "delete that rule")
        elif rule.store == RUNTIME and rule.zone in zone_names:
            yield FirewallGap(rule.ports, f"a rich rule in firewalld's zone {rule.zone}", "remove that rule")
