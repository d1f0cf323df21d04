"""A host in one word, `[NAME=][USER@]ADDRESS[:PORT]`: an argument of `init`, or an entry in a list of hosts."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from mesosctl.settings import formats as form
from mesosctl.settings import host_range
from mesosctl.settings.kinds import ScalarKind, Text, Wrong
from mesosctl.support.text import bracketed

SYNTAX = "[NAME=][USER@]ADDRESS[:PORT]"
_ENTRY = (
    r"(?:(?P<name>[^=@]*)=)?(?P<scheme>zk://)?(?:(?P<user>.+)@)?"
    r"(?P<address>\[[^\]]+\]|[^:@/=]+)"
    r"(?::(?P<peer>[0-9]{4,5}):(?P<election>[0-9]{4,5})|:(?P<port>[0-9]{1,5}))?(?P<path>/[A-Za-z][\w./-]*)?"
)


class HostEntry(NamedTuple):
    """The parts that are not given are None or empty."""

    address: str
    name: str | None = None
    user: str | None = None
    port: int | None = None
    scheme: str = ""
    """`zk://HOST:2181,HOST:2181/mesos` is a list of two entries, one with the scheme and one with the path."""
    zk_path: str = ""
    peer_ports: tuple[int, ...] = ()
    """Those of a line of zoo.cfg, `HOST:2888:3888`."""

    @property
    def has_ip_address(self) -> bool:
        return ":" in self.address or bool(re.fullmatch(r"[0-9.]+", self.address))

    @property
    def destination(self) -> str:
        """`ADDRESS[:PORT]`."""
        return text(HostEntry(self.address, port=self.port))

    @property
    def is_for_zookeeper(self) -> bool:
        return bool(self.scheme or self.zk_path or self.peer_ports)


def parse(text: str) -> HostEntry:
    """The entry of a single host. Raises Wrong."""
    if host_range.expand(text) != [text]:  # 10.0.0.21-40 has the syntax of a host name
        raise Wrong("this is a range; give a single host")
    if line := re.fullmatch(r"#?server\.[0-9]+=(.+:[0-9]+:[0-9]+)", text):
        raise Wrong("a list has no ZooKeeper ids: the hosts record them", line[1])
    if _is_ipv6(text.rpartition("=")[2].rpartition("@")[2]):  # its last groups are not ports
        text = re.sub(r"[^=@]+$", r"[\g<0>]", text)
    match = re.fullmatch(_ENTRY, text)
    ports = [int(match[part]) for part in ("port", "peer", "election") if match[part]] if match else []
    if not match or not all(1 <= port <= 65535 for port in ports):
        raise Wrong
    return HostEntry(
        address=_part(form.ADDRESS, match["address"]),
        name=_name(match["name"]) if match["name"] else None,
        user=_user(match["user"]) if match["user"] else None,
        port=ports[0] if match["port"] else None,
        scheme=match["scheme"] or "",
        zk_path=match["path"] or "",
        peer_ports=tuple(ports) if match["peer"] else (),
    )


def text(entry: HostEntry) -> str:
    """The opposite of `parse`."""
    name = f"{entry.name}=" if entry.name else ""
    user = f"{entry.user}@" if entry.user else ""
    ports = "".join(f":{port}" for port in (entry.port, *entry.peer_ports) if port)
    address = bracketed(entry.address) if ports else entry.address
    return f"{name}{entry.scheme}{user}{address}{ports}{entry.zk_path}"


def with_addresses(entries: Sequence[HostEntry]) -> list[HostEntry]:
    """An entry may be just the name that another one gives a host. This puts the way to the host in its place."""
    named = {entry.name.lower(): entry for entry in entries if entry.name}

    def with_address(entry: HostEntry) -> HostEntry:
        meant = None if entry.name else named.get(entry.address.lower())
        return entry._replace(address=meant.address, port=entry.port or meant.port) if meant else entry

    return list(map(with_address, entries))


def merged(first: HostEntry, second: HostEntry) -> HostEntry:
    """One entry with the name, user and port that either of two entries for a host has. Raises Wrong."""
    for part in ("name", "user", "port"):
        known, given = getattr(first, part), getattr(second, part)
        if known is None:
            first = first._replace(**{part: given})
        elif given not in (None, known):
            raise Wrong(
                f"{second.address} has the {part} {given} here, but {known} in an earlier entry",
                expected=f"one {part} for each host; it is enough to give it once",
            )
    return first


def _is_ipv6(text: str) -> bool:
    try:
        return text.count(":") > 1 and bool(form.parse_ip_address(text))
    except Wrong:
        return False


def _name(text: str) -> str:
    """A host that was listed by its IPv4 address has that as its name, and may keep it."""
    return _part(form.IP_ADDRESS if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", text) else form.HOST_NAME, text)


def _user(text: str) -> str:
    if ":" in text:
        expected = "ssh.password or --ask-password; for ZooKeeper's login, zookeeper.credentials"
        raise Wrong("a password does not belong in the address of a host", expected=expected)
    return _part(form.LOGIN, text)


def _part(kind: Text, text: str) -> str:
    try:
        value: str = kind.parse(text)
    except Wrong as wrong:
        raise Wrong(wrong.message or f"`{text}` is not {kind.expected}", wrong.suggestion) from None
    return value


class HostEntryKind(ScalarKind):
    """An item of a list, read into the entries of the hosts that it stands for."""

    expected = f"a host as {SYNTAX}"

    def parse(self, text: str) -> list[HostEntry]:
        return [parse(word) for word in host_range.expand(text)]

    def schema(self) -> dict[str, Any]:
        return {"type": "string", "minLength": 1}
