"""Facts about a host's firewall: whether it is active, and which TCP ports it opens to whom.

`facts/firewall.sh` collects them on the host, and `mesosctl.engine.gather` calls `read` to parse its output.
"""

import base64
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.network import Interface, parse_interface
from mesosctl.facts.site_listeners import SiteListener
from mesosctl.support.frozen import frozen

RUNTIME, PERMANENT, UFW = "runtime", "permanent", "ufw"
"""The "stores" in which rules are kept. firewalld has a runtime and a permanent configuration, and ufw has one
store.
"""
ANY_IPV4, ANY_IPV6 = "0.0.0.0/0", "::/0"

_RICH_RULE = re.compile(r'rule family="ipv[46]" source address="([^"]+)" port port="([\d-]+)" protocol="tcp" accept')
"""Matches a firewalld "rich rule" that admits one source address to a TCP port or range. It captures both."""


class FirewallRule(NamedTuple):
    """A firewall rule for incoming TCP connections.

    A rule admits the connections, unless the rule is listed in `FirewallFacts.denied`.

    mesosctl records the rules that it has added in a file on the host. Each line of that file has the fields of this
    class, separated by spaces.
    """

    store: str
    """RUNTIME, PERMANENT or UFW."""
    zone: str
    """The zone of firewalld, or `-` for ufw."""
    ports: str
    """`2181` or `31000-32000`."""
    source: str
    """An IP address, ANY_IPV4 or ANY_IPV6."""


class Zone(NamedTuple):
    """A zone of the running firewalld."""

    name: str
    accepts_all: bool
    interfaces: tuple[str, ...]
    sources: tuple[str, ...]
    services: tuple[str, ...] = ()
    ports: tuple[str, ...] = ()
    """The ports that are open to everybody in the zone, such as `9090/tcp` or `5000-5100/udp`."""


@frozen(kw_only=True)
class FirewallFacts:
    """The state of a host's firewalls.

    `added` and the task port rules are always collected. The other fields are collected only if mesosctl manages the
    firewall, or for `mesosctl check`.
    """

    added: tuple[FirewallRule, ...] = ()
    """The rules that mesosctl has added, whether or not their firewall is active now."""
    present: frozenset[FirewallRule] = frozenset()
    """All rules in the active firewalls that can be expressed as a `FirewallRule`, whoever has added them."""
    denied: frozenset[FirewallRule] = frozenset()
    """The rules in `present` that make ufw deny or reject connections, instead of admitting them.

    mesosctl must know these rules because ufw keeps only one rule for the same ports and source. Adding an allowing
    rule would silently replace the operator's denial.
    """
    zones: tuple[Zone, ...] = ()
    """Empty unless firewalld runs."""
    default_zone: str = "public"
    service_ports: tuple[tuple[str, str], ...] = ()
    """A pair (service, TCP port or range) for each port of the zones' services."""
    devices: Mapping[str, str] = field(default_factory=dict)
    """The network interface of each of the host's addresses."""
    interfaces: tuple[Interface, ...] = ()
    """All of the host's addresses. Collected on agents whose task ports may be private, and for `mesosctl check`."""
    has_task_port_rules: bool = False
    """Whether the host has the file with the rules for private task ports."""
    task_port_rules: str = ""
    """The content of that file."""
    site_listeners: tuple[SiteListener, ...] = ()
    """The site's own services at the task ports. Collected with `Extra.OCCUPANTS`, if rules apply to those ports."""
    firewalld_error: str = ""
    """The error if firewalld is running but could not be queried."""
    ufw: bool = False
    """Whether ufw is active."""
    ufw_ipv6: bool = False
    ufw_site_ports: tuple[str, ...] = ()
    """The TCP ports and ranges that the site has opened or closed for everybody."""
    iptables: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The lines of the table `filter`, by program, such as `ip6tables`. Collected only for `mesosctl check`."""
    nftables: str = ""
    """The ruleset as JSON, which is cut off if it is very long. Collected only for `mesosctl check`."""

    @property
    def active(self) -> str:
        """The names of the active firewalls: `firewalld`, `ufw`, `firewalld and ufw`, or ""."""
        names = []
        if self.zones or self.firewalld_error:
            names.append("firewalld")
        if self.ufw:
            names.append("ufw")
        return " and ".join(names)


def read(answer: PrintedValues) -> FirewallFacts:
    """Parse the output of `facts/firewall.sh`."""
    zones, rich_rules = _parse_firewalld_zones(answer.all("firewalld"))
    ufw_rules = dict(_parse_ufw_rules(answer.all("ufw_rule")))
    records = (line.split() for line in answer.all("firewall_added"))
    iptables: dict[str, list[str]] = {}
    for program, line in answer.pairs("iptables"):
        iptables.setdefault(program, []).append(line)

    return FirewallFacts(
        added=tuple(dict.fromkeys(FirewallRule(*words) for words in records if len(words) == 4)),
        present=frozenset((*rich_rules, *ufw_rules)),
        denied=frozenset(rule for rule, action in ufw_rules.items() if action.startswith(("deny", "reject"))),
        zones=zones,
        default_zone=answer.first("firewalld_default") or "public",
        service_ports=tuple(answer.pairs("firewalld_service")),
        devices=dict(answer.pairs("device")),
        interfaces=tuple(map(parse_interface, answer.all("interface"))),
        has_task_port_rules=bool(answer.all("task_port_rules")),
        task_port_rules=base64.b64decode(answer.first("task_port_rules")).decode(errors="replace"),
        firewalld_error=answer.first("firewalld_error"),
        ufw=bool(answer.first("ufw")),
        ufw_ipv6=bool(answer.first("ufw_ipv6")),
        ufw_site_ports=tuple(_parse_ufw_site_ports(answer)),
        iptables=iptables,
        nftables=answer.first("nftables"),
    )


def _parse_firewalld_zones(lines: list[str]) -> tuple[tuple[Zone, ...], list[FirewallRule]]:
    """Return the zones of the running firewalld, and the rules in both of its configurations.

    `lines` is the output of `firewall-cmd --list-all-zones` for the runtime configuration. Then comes the line
    `%permanent`, and the same command's output for the permanent configuration.
    """
    settings: dict[str, dict[str, tuple[str, ...]]] = {}
    rules: list[FirewallRule] = []
    store, zone = RUNTIME, ""
    for line in lines:
        if line == "%permanent":
            store = PERMANENT
        elif not line[:1].isspace():  # a zone's heading; its settings are indented
            zone = line.partition(" ")[0]
        elif match := _RICH_RULE.fullmatch(line.strip()):
            rules.append(FirewallRule(store, zone, ports=match[2], source=match[1]))
        elif store == RUNTIME:
            key, _, value = line.strip().partition(":")
            settings.setdefault(zone, {})[key] = tuple(value.split())

    zones = tuple(
        Zone(
            name=name,
            accepts_all=zone_settings.get("target") == ("ACCEPT",),
            interfaces=zone_settings.get("interfaces", ()),
            sources=zone_settings.get("sources", ()),
            services=zone_settings.get("services", ()),
            ports=zone_settings.get("ports", ()),
        )
        for name, zone_settings in settings.items()
    )
    return zones, rules


def _parse_ufw_site_ports(answer: PrintedValues) -> Iterator[str]:
    if answer.first("ufw_accepts_all"):
        yield "1-65535"
    for line in answer.all("ufw_rule"):
        rule, _, comment = line.partition(" comment=")
        if comment == b"mesosctl".hex() or rule.startswith("route:"):
            continue
        # The rule of an application profile has further words before its direction.
        match rule.split():
            case [_, "tcp" | "any", ports, "0.0.0.0/0", "any", "0.0.0.0/0", *_, "in"]:
                yield from ports.replace("any", "1:65535").replace(":", "-").split(",")


def _parse_ufw_rules(lines: list[str]) -> Iterator[tuple[FirewallRule, str]]:
    """Yield each incoming TCP rule in ufw's files, with its action.

    The lines have the form `ACTION PROTOCOL PORT DESTINATION SOURCE_PORT SOURCE DIRECTION`.
    """
    for line in lines:
        # Accept only rules for any destination address and any source port. A `route:` rule is for forwarded traffic.
        match line.partition(" comment=")[0].split():
            case [action, "tcp", ports, "0.0.0.0/0" | "::/0", "any", source, "in"] if not action.startswith("route:"):
                yield FirewallRule(UFW, "-", ports.replace(":", "-"), source), action
