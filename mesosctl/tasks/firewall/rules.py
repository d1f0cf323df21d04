"""The rules that a host's firewall needs for the cluster, and how they differ from those that it has."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Iterator

from mesosctl.facts import Facts
from mesosctl.facts.firewall import ANY_IPV4, ANY_IPV6, PERMANENT, RUNTIME, UFW, FirewallFacts, FirewallRule, Zone
from mesosctl.model import Cluster, FirewallMode, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.support.addresses import is_address
from mesosctl.tasks import components, ports
from mesosctl.tasks.ports import Port

_SHOWN = 4


def is_managed(cluster: Cluster) -> bool:
    return cluster.firewall is FirewallMode.MANAGED


def is_public(cluster: Cluster, host: Host, port: Port) -> bool:
    """Whether everybody may connect. A service that accepts changes without a password is left to the cluster."""
    services = (component for component in components.of(host) if component.service == port.program)
    return port.for_users and not any(component.open_to_all(cluster, host) for component in services)


@once_per_cluster
def _hosts_with(cluster: Cluster, roles: frozenset[Role]) -> tuple[Host, ...]:
    return tuple(host for host in cluster.hosts if host.roles & roles)


def _callers(cluster: Cluster, host: Host, port: Port) -> list[Host]:
    return [other for other in _hosts_with(cluster, port.callers) if other.name != host.name]


def variables(cluster: Cluster) -> dict[str, str]:
    """The shell variables that `facts/firewall.sh` reads."""
    return {"firewall": "1" if is_managed(cluster) else ""}


def unresolved(cluster: Cluster, host: Host) -> list[str]:
    """The callers whose IP addresses nobody knows. Firewalls take no names."""
    roles = frozenset(role for port in ports.incoming(cluster, host) for role in port.callers)
    return [other.ip for other in _hosts_with(cluster, roles) if other.name != host.name and not is_address(other.ip)]


def addresses(cluster: Cluster, caller: Host) -> list[str]:
    """The IP addresses of another host, spelled as the firewalls list them."""
    texts = (caller.ip, *(caller.place.further_ips if caller.place else ()))
    lost = {ipaddress.ip_address(text) for text in cluster.lost_hosts}
    parsed = (ipaddress.ip_address(text.partition("%")[0]) for text in texts if is_address(text))
    return [str(address) for address in parsed if not address.is_loopback and address not in lost]


def needed(cluster: Cluster, host: Host, facts: Facts) -> list[FirewallRule]:
    """The rules for the firewalls that are active on a host."""
    firewall, rules = facts.firewall, list[FirewallRule]()
    if not is_managed(cluster) or not firewall.active:
        return []
    own_zones = zones_of_host(host, facts)
    for port in ports.incoming(cluster, host):
        callers = [text for other in _callers(cluster, host, port) for text in addresses(cluster, other)]
        public = is_public(cluster, host, port)
        if firewall.ufw:
            rules += _for_ufw(port, callers, firewall, public=public)
        rules += _for_firewalld(port, callers, firewall, own_zones, public=public)
    return list(dict.fromkeys(rules))


def _for_ufw(port: Port, callers: list[str], firewall: FirewallFacts, *, public: bool) -> list[FirewallRule]:
    everybody = [ANY_IPV4, ANY_IPV6] if firewall.ufw_ipv6 else [ANY_IPV4]
    sources = everybody if public else callers
    return [FirewallRule(UFW, "-", port.span, source) for source in sources]


def _for_firewalld(
    port: Port, callers: list[str], firewall: FirewallFacts, own_zones: list[Zone], *, public: bool
) -> list[FirewallRule]:
    """A public port is open to everybody in the host's zones, but a caller may belong to another zone."""
    open_zones = own_zones if public else []
    openings = [(zone, source) for zone in open_zones for source in (ANY_IPV4, ANY_IPV6)]
    for source in callers:
        openings += [(zone, source) for zone in _zones_of(source, firewall.zones, own_zones) if zone not in open_zones]
    return [
        FirewallRule(store, zone.name, port.span, source)
        for zone, source in openings
        if not zone.accepts_all
        for store in (RUNTIME, PERMANENT)
    ]


def missing(cluster: Cluster, host: Host, facts: Facts) -> list[FirewallRule]:
    return [rule for rule in needed(cluster, host, facts) if rule not in facts.firewall.present]


def missing_for(caller: Host, cluster: Cluster, host: Host, facts: Facts) -> list[FirewallRule]:
    """The missing rules that keep another host out now."""
    sources = {ANY_IPV4, ANY_IPV6, *addresses(cluster, caller)}
    spans = {port.span for port in ports.incoming(cluster, host) if port.callers & caller.roles}
    rules = (rule for rule in missing(cluster, host, facts) if rule.store != PERMANENT)
    return [rule for rule in rules if rule.source in sources and rule.ports in spans]


def obsolete(cluster: Cluster, host: Host, facts: Facts) -> list[FirewallRule]:
    """Our rules that an active firewall no longer needs. A name that does not resolve now may be any of them."""
    firewall = facts.firewall
    if not is_managed(cluster) or not firewall.added or unresolved(cluster, host):
        return []
    current = set(needed(cluster, host, facts))
    active = (rule for rule in firewall.added if (firewall.ufw if rule.store == UFW else firewall.zones))
    return [rule for rule in active if rule not in current]


def zones_of_host(host: Host, facts: Facts) -> list[Zone]:
    """The zones of the interfaces that have the host's `address`."""
    firewall = facts.firewall
    # A loopback address says nothing about the interface.
    devices = {firewall.devices.get(host.ip, "lo")} - {"lo"} or set(firewall.devices.values()) - {"lo", "docker0"}
    bound = {device: zone.name for zone in firewall.zones for device in zone.interfaces}
    zone_names = {bound.get(device, firewall.default_zone) for device in devices} or {firewall.default_zone}
    return [zone for zone in firewall.zones if zone.name in zone_names]


def _zones_of(address: str, zones: Iterable[Zone], own_zones: list[Zone]) -> Iterator[Zone]:
    """The zones that may decide on a connection from an address: a zone's sources take precedence over interfaces."""
    is_bound = False
    for zone in zones:
        matches = [_contains(source, address) for source in zone.sources]
        is_bound = is_bound or True in matches
        if True in matches or None in matches:
            yield zone
    if not is_bound:
        yield from own_zones


def _contains(source: str, address: str) -> bool | None:
    """None for an ipset or a MAC address, which may or may not match."""
    try:
        return ipaddress.ip_address(address) in ipaddress.ip_network(source, strict=False)
    except ValueError:
        return None


def summary(rules: Iterable[FirewallRule]) -> str:
    """`5050, 8080 for everybody; 2181 for 10.0.0.2, 10.0.0.3`."""
    sources: dict[str, dict[str, None]] = {}
    for rule in rules:
        sources.setdefault(rule.ports, {})["everybody" if rule.source in (ANY_IPV4, ANY_IPV6) else rule.source] = None
    groups: dict[tuple[str, ...], list[str]] = {}
    for span, admitted in sources.items():
        groups.setdefault(("everybody",) if "everybody" in admitted else tuple(admitted), []).append(span)
    return "; ".join(
        f"{', '.join(spans)} for {', '.join(admitted[:_SHOWN])}"
        + (f" and {len(admitted) - _SHOWN} more" if len(admitted) > _SHOWN else "")
        for admitted, spans in groups.items()
    )
