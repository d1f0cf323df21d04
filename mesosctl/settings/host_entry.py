"""Parses and formats host entries, which describe a host in one word: `[NAME=][USER@]ADDRESS[:PORT]`.

The lists of hosts in the inventory consist of such entries, and so do the arguments of `mesosctl init`. Two more forms
are accepted for ZooKeeper hosts. One is `HOST:2888:3888`, as in zoo.cfg. The other is what results from splitting a
zk:// URL at its commas: `zk://HOST:2181` or `HOST:2181/mesos`.

A range such as `10.0.0.21-40` stands for several hosts, and `host_range.py` expands it.
"""

import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from mesosctl.settings import formats as form
from mesosctl.settings import host_range
from mesosctl.settings.kinds import ScalarKind, Text, Wrong
from mesosctl.support.text import bracket_ipv6
lazy from mesosctl.support.addresses import is_address

SYNTAX = "[NAME=][USER@]ADDRESS[:PORT]"
_ENTRY = (
    r"(?:(?P<name>[^=@]*)=)?(?P<scheme>zk://)?(?:(?P<user>.+)@)?"
    r"(?P<address>\[[^\]]+\]|[^:@/=]+)"
    r"(?::(?P<peer>[0-9]{4,5}):(?P<election>[0-9]{4,5})|:(?P<port>[0-9]{1,5}))?(?P<path>/[A-Za-z][\w./-]*)?"
)


class HostEntry(NamedTuple):
    """The parts of a host entry. A part that the entry leaves out is None or empty."""

    address: str
    name: str | None = None
    user: str | None = None
    port: int | None = None
    scheme: str = ""
    """Either "zk://" or "".

    The URL `zk://HOST:2181,HOST:2181/mesos` is read as two entries. The first entry has the `scheme`, and the last
    entry has the `zk_path`.
    """
    zk_path: str = ""
    peer_ports: tuple[int, ...] = ()
    """ZooKeeper's peer port and election port, if the entry is written as in zoo.cfg: `HOST:2888:3888`."""

    @property
    def has_ip_address(self) -> bool:
        return ":" in self.address or bool(re.fullmatch(r"[0-9.]+", self.address))

    @property
    def destination(self) -> str:
        """The entry as `ADDRESS[:PORT]`, without its name and user."""
        return format_entry(HostEntry(self.address, port=self.port))

    @property
    def is_for_zookeeper(self) -> bool:
        return bool(self.scheme or self.zk_path or self.peer_ports)


def parse(text: str) -> HostEntry:
    """Parse the entry of a single host. Raises `Wrong` for invalid text, and for a range of hosts."""
    # A range such as 10.0.0.21-40 would otherwise be accepted as a host name.
    if host_range.expand(text) != [text]:
        raise Wrong("this is a range; give a single host")
    if zoo_cfg_line := re.fullmatch(r"#?server\.[0-9]+=(.+:[0-9]+:[0-9]+)", text):
        raise Wrong("a list has no ZooKeeper ids: the hosts record them", suggestion=zoo_cfg_line[1])

    # Put a bare IPv6 address in brackets, so that its last groups are not read as ports.
    without_name_and_user = text.rpartition("=")[2].rpartition("@")[2]
    if without_name_and_user.count(":") > 1 and is_address(without_name_and_user):
        text = re.sub(r"[^=@]+$", r"[\g<0>]", text)

    match = re.fullmatch(_ENTRY, text)
    if not match:
        raise Wrong
    # An entry has either one port, or ZooKeeper's peer and election ports, or none.
    ports = [int(match[part]) for part in ("port", "peer", "election") if match[part]]
    if not all(1 <= port <= 65535 for port in ports):
        raise Wrong

    return HostEntry(
        address=_parse_part(form.ADDRESS, match["address"]),
        name=_parse_name(match["name"]) if match["name"] else None,
        user=_parse_user(match["user"]) if match["user"] else None,
        port=ports[0] if match["port"] else None,
        scheme=match["scheme"] or "",
        zk_path=match["path"] or "",
        peer_ports=tuple(ports) if match["peer"] else (),
    )


def format_entry(entry: HostEntry) -> str:
    """Return an entry as text that `parse` accepts."""
    name = f"{entry.name}=" if entry.name else ""
    user = f"{entry.user}@" if entry.user else ""
    ports = "".join(f":{port}" for port in (entry.port, *entry.peer_ports) if port)
    # The colon of a range such as `node[01:20]` does not make it an IPv6 address.
    address = bracket_ipv6(entry.address) if ports and "[" not in entry.address else entry.address
    return f"{name}{entry.scheme}{user}{address}{ports}{entry.zk_path}"


def resolve_named_entries(entries: Sequence[HostEntry]) -> list[HostEntry]:
    """Return the entries, with each reference to a host's name replaced by that host's address.

    For example, if one entry is `m1=10.0.0.1:2222`, then the entry `m1` gets the address 10.0.0.1 and the port 2222.
    The entry `m1:22` gets that address too, but keeps its own port.
    """
    named = {entry.name.lower(): entry for entry in entries if entry.name}

    def resolve_entry(entry: HostEntry) -> HostEntry:
        target = None if entry.name else named.get(entry.address.lower())
        return entry._replace(address=target.address, port=entry.port or target.port) if target else entry

    return list(map(resolve_entry, entries))


def merge_entries(first: HostEntry, second: HostEntry) -> HostEntry:
    """Combine two entries for the same host. A name, user or port that `first` lacks is taken from `second`.

    Raises `Wrong` if the entries contradict each other.
    """
    for part in ("name", "user", "port"):
        first_value, second_value = getattr(first, part), getattr(second, part)
        if first_value is None:
            first = first._replace(**{part: second_value})
        elif second_value not in (None, first_value):
            raise Wrong(
                f"{second.address} has the {part} {second_value} here, but {first_value} in an earlier entry",
                expected=f"one {part} for each host; it is enough to give it once",
            )
    return first


def _parse_name(text: str) -> str:
    """Parse the NAME of an entry, which is a host name or an IPv4 address.

    An address is accepted because it may be the name of an existing host: a host that is first listed without a name
    gets its address as its name.
    """
    return _parse_part(form.IP_ADDRESS if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", text) else form.HOST_NAME, text)


def _parse_user(text: str) -> str:
    if ":" in text:
        expected = "ssh.password or --ask-password; for ZooKeeper's login, zookeeper.credentials"
        raise Wrong("a password does not belong in the address of a host", expected=expected)
    return _parse_part(form.LOGIN, text)


def _parse_part(kind: Text, text: str) -> str:
    """Parse one part of an entry with the validator `kind`. An error describes that part, not the whole entry."""
    try:
        value: str = kind.parse(text)
    except Wrong as wrong:
        raise Wrong(wrong.message or f"`{text}` is not {kind.expected}", wrong.suggestion) from None
    return value


class HostEntryKind(ScalarKind):
    """Reads an item of a list of hosts. The result is a list of entries, because the item may be a range."""

    expected = f"a host as {SYNTAX}"

    def parse(self, text: str) -> list[HostEntry]:
        return [parse(word) for word in host_range.expand(text)]

    def schema(self) -> dict[str, Any]:
        return {"type": "string", "minLength": 1}
