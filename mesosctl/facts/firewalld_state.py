"""Parses firewalld's whole running and saved state, which `facts/docker_start.sh` prints before Docker reloads it."""

from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues


class Setting(NamedTuple):
    """One entry of firewalld's state, such as the port 2222/tcp of a zone."""

    owner: str
    """The option with which `firewall-cmd` selects its place, such as `--zone=public` or `--direct`."""
    kind: str
    """Its heading in the listing, such as `ports`."""
    value: str


class FirewalldState(NamedTuple):
    running: frozenset[Setting] = frozenset()
    saved: frozenset[Setting] = frozenset()
    default_zone: str = "public"
    profile_zones: tuple[tuple[str, str], ...] = ()
    """NetworkManager's interfaces, each with the zone of its profile or ""."""
    flushes_all: bool = True
    """Whether a reload also forgets interfaces, direct rules and the entries of ipsets."""
    flushed_rules: tuple[str, ...] = ()
    """The rules of iptables, if a reload deletes them."""
    is_unreadable: bool = False


def read(answer: PrintedValues) -> FirewalldState:
    running, _, saved = "\n".join(answer.all("firewalld_state")).partition("%permanent")
    return FirewalldState(
        running=frozenset(_parse_listing(running)),
        saved=frozenset(_parse_listing(saved)),
        default_zone=answer.first("firewalld_DefaultZone") or "public",
        profile_zones=tuple(answer.pairs("profile_zone")),
        flushes_all=answer.first("firewalld_FlushAllOnReload").lower() not in ("no", "false"),
        flushed_rules=tuple(answer.all("flushed_rule")),
        is_unreadable=bool(answer.first("firewalld_unreadable")),
    )


def _parse_listing(listing: str) -> Iterator[Setting]:
    """Yield the settings of a listing in the layout of `firewall-cmd --list-all-zones`."""
    owner = kind = ""
    for line in filter(str.strip, listing.splitlines()):
        if line.startswith("\t"):  # a whole rule, below its heading
            yield Setting(owner, kind, line.strip())
        elif line.startswith(" "):
            kind, _, values = line.strip().partition(":")
            yield from (Setting(owner, kind, value) for value in values.split())
        else:
            name = line.partition(" ")[0]
            owner = name if name.startswith("--") else f"--zone={name}"
