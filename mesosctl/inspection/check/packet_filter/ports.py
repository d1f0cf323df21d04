"""Finds the ports of a host that its plain iptables or nftables rules close."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import product

from mesosctl.facts.firewall import FirewallFacts
from mesosctl.inspection.check import HostView
from mesosctl.inspection.check.packet_filter import iptables, nftables
from mesosctl.inspection.check.packet_filter.rules import Action, Field, Packet, Rule, Table
from mesosctl.tasks.firewall.rules import list_caller_addresses
from mesosctl.tasks.ports import Port


@dataclass
class FilteredPorts:
    """What a host's rules do with the ports that it needs."""

    closed: dict[str, list[Port]] = field(default_factory=dict)
    """The ports that are certainly closed, by a description of the chain that closes them."""
    is_uncertain: bool = False
    """Whether further ports may be closed, depending on the client or on rules that cannot be evaluated."""


def find_filtered_ports(view: HostView, needed: list[Port]) -> FilteredPorts:
    """Try connections to the `needed` ports on the host's rules, apart from those of firewalld and ufw."""
    firewall, is_ipv6 = view.facts.firewall, ":" in view.host.ip
    result = FilteredPorts()
    tables = _parse_iptables(firewall, is_ipv6=is_ipv6)
    try:
        tables += _parse_nftables(firewall, is_ipv6=is_ipv6)
    except ValueError, LookupError, TypeError:
        result.is_uncertain = True

    for table in tables:
        if firewall.ufw:
            # Another check judges ufw's own rules. Here, only the rules in front of them matter.
            table.chains["ufw6-before-input" if is_ipv6 else "ufw-before-input"] = [Rule((), Action.ACCEPT)]
        for chain, port in product(table.policies, needed):
            outcomes = [table.find_outcomes(chain, packet) for packet in _make_packets(view, port)]
            if {Action.REJECT} in outcomes:
                result.closed.setdefault(f"the chain {chain} of {table.program}", []).append(port)
            elif {Action.ACCEPT, Action.REJECT} in outcomes:
                result.is_uncertain = True
    return result


def _parse_iptables(firewall: FirewallFacts, *, is_ipv6: bool) -> list[Table]:
    tables = []
    for program, lines in firewall.iptables.items():
        # With its iptables backend, firewalld owns the whole table.
        is_firewallds = any(line.startswith(":INPUT_ZONES ") for line in lines)
        if program.startswith("ip6") == is_ipv6 and not is_firewallds:
            tables.append(iptables.parse_table(program, lines))
    return tables


def _parse_nftables(firewall: FirewallFacts, *, is_ipv6: bool) -> list[Table]:
    family = "ip6" if is_ipv6 else "ip"
    tables = nftables.parse_tables(firewall.nftables, family) if firewall.nftables else {}
    tables.pop("inet firewalld", None)
    # nft also lists the rules of iptables, but without the details of their conditions.
    if f"{family}tables" in firewall.iptables and (shared := tables.get(f"{family} filter")):
        shared.policies.pop("INPUT", None)
    return list(tables.values())


def _make_packets(view: HostView, port: Port) -> Iterator[Packet]:
    """Yield samples of the connections to a port, from users and from other hosts."""
    devices, own_address = view.facts.firewall.devices, view.host.ip
    external = {address: device for address, device in devices.items() if device not in ("lo", "docker0")}
    any_route = {Field.DESTINATION: tuple(external), Field.INTERFACE: tuple(external.values())}
    cluster_route = any_route
    if own_address in external:
        cluster_route = {Field.DESTINATION: (own_address,), Field.INTERFACE: (external[own_address],)}

    # Two callers stand for all, so that the work does not grow with the square of the cluster's size.
    callers = list_caller_addresses(view.cluster, view.host, port)
    for number in {port.number, port.last or port.number}:
        packet = {Field.PROTOCOL: ("tcp",), Field.STATE: ("new",), Field.PORT: (str(number),)}
        if port.for_users:
            yield {**packet, **any_route}
        for caller in {*callers[:1], *callers[-1:]}:
            yield {**packet, **cluster_route, Field.SOURCE: (caller,)}
