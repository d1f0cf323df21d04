"""Facts about what Docker's first start could take from a host: forwarded traffic, and firewalld's unsaved rules."""

from __future__ import annotations

import base64
from collections.abc import Iterable
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.support.frozen import frozen


class ZoneSetting(NamedTuple):
    """One entry of a zone of firewalld, such as the port 2222/tcp. `kind` is its heading, such as `ports`."""

    zone: str
    kind: str
    value: str


@frozen(kw_only=True)
class DockerStartFacts:
    """Except for `drop_in`, these are collected only on a new agent whose Docker engine does not run."""

    drop_in: str | None = None
    """The content of the drop-in with which mesosctl protects the host's bridges, or None if there is none."""
    bridges: tuple[str, ...] = ()
    busy_bridges: tuple[str, ...] = ()
    """The bridges with at least two ports."""
    filters_bridges: bool = False
    """Whether bridged packets pass through the packet filter, as they do once the module br_netfilter is loaded."""
    routes: bool = False
    """Whether forwarding is on for some interface, and the host has routed IPv4 packets since it booted."""
    always_forwards: bool = False
    """Whether forwarding is on now, and a sysctl file switches it on at every boot."""
    forward_rules: tuple[str, ...] = ()
    """The output of `iptables -S FORWARD`, which ends with `unreadable` if the command has failed."""
    has_firewalld: bool = False
    is_firewalld_unreadable: bool = False
    unsaved: tuple[ZoneSetting, ...] = ()
    """The settings that firewalld would lose. Empty if Docker already has its zone, and so causes no reload."""


def read(answer: PrintedValues) -> DockerStartFacts:
    """Parse the output of `facts/docker_start.sh`."""
    drop_ins = [base64.b64decode(text).decode(errors="replace") for text in answer.all("bridges_drop_in")]
    running, _, saved = "\n".join(answer.all("reloaded_zone")).partition("%permanent")
    unsaved = sorted(set(_parse_zones(running)) - set(_parse_zones(saved)))

    return DockerStartFacts(
        drop_in=drop_ins[0] if drop_ins else None,
        bridges=tuple(name for name, _ in answer.pairs("bridge")),
        busy_bridges=tuple(name for name, ports in answer.pairs("bridge") if int(ports) > 1),
        filters_bridges=bool(answer.first("filters_bridges")),
        routes=bool(answer.first("routes")),
        always_forwards=answer.all("forwarding_at_boot")[-1:] == ["1"],
        forward_rules=tuple(answer.all("forward_rule")),
        has_firewalld=bool(answer.first("firewalld_runs")),
        is_firewalld_unreadable=bool(answer.first("firewalld_unreadable")),
        unsaved=(*unsaved, *(ZoneSetting("", "direct rules", rule) for rule in answer.all("unsaved_direct_rule"))),
    )


def _parse_zones(listing: str) -> Iterable[ZoneSetting]:
    """Yield the settings that `firewall-cmd --list-all-zones` prints, except interfaces, which survive a reload."""
    zone = kind = ""
    for line in listing.splitlines():
        if line.startswith("\t"):  # a rich rule or a forwarded port, below its heading
            yield ZoneSetting(zone, kind, line.strip())
        elif line.startswith(" "):
            kind, _, values = line.strip().partition(":")
            yield from (ZoneSetting(zone, kind, value) for value in values.split() if kind != "interfaces")
        else:
            zone = line.partition(" ")[0]
