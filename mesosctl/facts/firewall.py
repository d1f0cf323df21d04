"""Facts about firewalld and ufw. `facts/firewall.sh` collects them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import field
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.support.frozen import frozen

RUNTIME, PERMANENT, UFW = "runtime", "permanent", "ufw"
"""Where rules are kept: firewalld's two configurations, and ufw's only one."""
ANY_IPV4, ANY_IPV6 = "0.0.0.0/0", "::/0"

_RICH_RULE = re.compile(r'rule family="ipv[46]" source address="([^"]+)" port port="([\d-]+)" protocol="tcp" accept')


class FirewallRule(NamedTuple):
    """Lets TCP connections in. Its fields, with blanks between them, are a line of the host's record."""

    store: str
    zone: str
    """firewalld's; `-` for ufw."""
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
    """Like the services, open to everybody in the zone: `9090/tcp`, `5000-5100/udp`."""


@frozen(kw_only=True)
class FirewallFacts:
    """Except for `added`, they are only collected if mesosctl manages the firewall, and in the preflight check."""

    added: tuple[FirewallRule, ...] = ()
    """The rules that mesosctl has added, whether or not their firewall is active now."""
    present: frozenset[FirewallRule] = frozenset()
    """The rules of this form in the active firewalls, whoever has added them."""
    denied: frozenset[FirewallRule] = frozenset()
    """Those of the present ones that ufw has with the opposite action. Adding them would replace the operator's."""
    zones: tuple[Zone, ...] = ()
    """Empty unless firewalld runs."""
    default_zone: str = "public"
    service_ports: tuple[tuple[str, str], ...] = ()
    """The zones' services, with each of their TCP ports or ranges. Only in the preflight check."""
    devices: Mapping[str, str] = field(default_factory=dict)
    """The network interface of each of the host's addresses."""
    firewalld_error: str = ""
    """Why a running firewalld could not be asked."""
    ufw: bool = False
    """It is active."""
    ufw_ipv6: bool = False

    @property
    def active(self) -> str:
        """`firewalld`, `ufw`, both, or ""."""
        names = []
        if self.zones or self.firewalld_error:
            names.append("firewalld")
        if self.ufw:
            names.append("ufw")
        return " and ".join(names)


def read(answer: PrintedValues) -> FirewallFacts:
    """The facts in a host's answer."""
    zones, rich_rules = _firewalld(answer.all("firewalld"))
    ufw_rules = dict(_ufw(answer.all("ufw_rule")))
    records = (line.split() for line in answer.all("firewall_added"))
    return FirewallFacts(
        added=tuple(dict.fromkeys(FirewallRule(*words) for words in records if len(words) == 4)),
        present=frozenset((*rich_rules, *ufw_rules)),
        denied=frozenset(rule for rule, action in ufw_rules.items() if action.startswith(("deny", "reject"))),
        zones=zones,
        default_zone=answer.first("firewalld_default") or "public",
        service_ports=tuple(answer.pairs("firewalld_service")),
        devices=dict(answer.pairs("device")),
        firewalld_error=answer.first("firewalld_error"),
        ufw=bool(answer.first("ufw")),
        ufw_ipv6=bool(answer.first("ufw_ipv6")),
    )


def _firewalld(lines: list[str]) -> tuple[tuple[Zone, ...], list[FirewallRule]]:
    """Reads `firewall-cmd --list-all-zones`, first of the runtime and then of the permanent configuration."""
    settings: dict[str, dict[str, tuple[str, ...]]] = {}
    rules, store, zone = [], RUNTIME, ""
    for line in lines:
        if line == "%permanent":
            store = PERMANENT
        elif not line[:1].isspace():
            zone = line.partition(" ")[0]
        elif match := _RICH_RULE.fullmatch(line.strip()):
            rules.append(FirewallRule(store, zone, match[2], match[1]))
        elif store == RUNTIME:
            key, _, value = line.strip().partition(":")
            settings.setdefault(zone, {})[key] = tuple(value.split())
    zones = tuple(
        Zone(
            name=name,
            accepts_all=keys.get("target") == ("ACCEPT",),
            interfaces=keys.get("interfaces", ()),
            sources=keys.get("sources", ()),
            services=keys.get("services", ()),
            ports=keys.get("ports", ()),
        )
        for name, keys in settings.items()
    )
    return zones, rules


def _ufw(lines: list[str]) -> Iterator[tuple[FirewallRule, str]]:
    """Reads the lines `ACTION PROTOCOL PORT DESTINATION SOURCE_PORT SOURCE DIRECTION` of ufw's files."""
    for line in lines:
        match line.partition(" comment=")[0].split():
            case [action, "tcp", ports, "0.0.0.0/0" | "::/0", "any", source, "in"] if not action.startswith("route:"):
                yield FirewallRule(UFW, "-", ports.replace(":", "-"), source), action
