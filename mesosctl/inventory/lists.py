"""The form of an inventory that lists its hosts by role. It is translated into the values of `hosts`.

The order of the lists means nothing: the hosts are sorted, so reordering changes no file on any host.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from typing import Any

from mesosctl.inventory.spec_lists import LISTS, ON_THE_MASTERS
from mesosctl.model import Role
from mesosctl.settings.host_entry import HostEntry
from mesosctl.settings.nodes import Mark
from mesosctl.settings.reader import ANY, SettingsReader


@dataclass(slots=True)
class _Listed:
    """A host, as far as its entries have described it."""

    entry: HostEntry
    mark: Mark
    roles: set[Role] = field(default_factory=set)


def is_used(reader: SettingsReader) -> bool:
    return any(reader.given((key,)) or reader.broken((key,)) for key in LISTS.values())


def as_hosts(
    lists: Mapping[Role, Sequence[tuple[HostEntry, Mark]]], reader: SettingsReader
) -> dict[str, dict[str, Any]]:
    """The values that `hosts` would have. Later problems with a host point to its first entry."""
    if any(reader.broken((key,)) for key in LISTS.values()):
        reader.invalidate(("hosts", ANY))
    hosts: dict[str, dict[str, Any]] = {}
    for listed in sorted(_merged(lists, reader), key=_order):
        entry = listed.entry
        name = entry.name or name_of(entry.address)
        if name in hosts:
            message = f"`{name}` is the name of two hosts, {hosts[name]['address']} and {entry.address}"
            reader.error(listed.mark, message, expected="a different name for each host")
            reader.invalidate(("hosts", ANY))
            continue
        ssh = _ssh(entry, reader)
        hosts[name] = {"address": entry.address, "roles": tuple(listed.roles), "ssh": ssh}
        reader.place(("hosts", name), listed.mark)
        for key in ssh:
            reader.place(("hosts", name, "ssh", key), listed.mark)
    return hosts


def name_of(address: str) -> str:
    """The name of a host that is given none. Colons cannot be part of a name, so 2001:db8::1 becomes ip-2001-db8--1."""
    if ":" not in address:
        return address
    name = "ip-" + address.replace(":", "-")
    return f"{name}0" if name.endswith("-") else name


def _merged(lists: Mapping[Role, Sequence[tuple[HostEntry, Mark]]], reader: SettingsReader) -> list[_Listed]:
    """One host for all entries with the same address. An entry may also be the name that another one gives."""
    entries = sorted(((mark, role, entry) for role in lists for entry, mark in lists[role]), key=lambda item: item[0])
    addresses = {entry.name.lower(): entry.address for _, _, entry in entries if entry.name}
    hosts: dict[str, _Listed] = {}
    for mark, role, entry in entries:
        if not entry.name:
            entry = entry._replace(address=addresses.get(entry.address.lower(), entry.address))
        listed = hosts.setdefault(entry.address.lower(), _Listed(entry, mark))
        if role in listed.roles:
            reader.warning(mark, f"{entry.address} is listed twice in `{LISTS[role]}`")
        listed.roles.add(role)
        _complete(listed, entry, mark, reader)
    implied = [role for role in ON_THE_MASTERS if not reader.given((LISTS[role],))]
    for listed in hosts.values():
        if Role.MASTER in listed.roles:
            listed.roles.update(implied)
    return list(hosts.values())


def _complete(listed: _Listed, entry: HostEntry, mark: Mark, reader: SettingsReader) -> None:
    for part in ("name", "user", "port"):
        known, given = getattr(listed.entry, part), getattr(entry, part)
        if known is None:
            listed.entry = listed.entry._replace(**{part: given})
        elif given not in (None, known):
            message = f"{entry.address} has the {part} {given} here, but {known} in an earlier entry"
            reader.error(mark, message, expected=f"one {part} for each host; it is enough to give it once")


def _order(listed: _Listed) -> tuple[bool, int, int, str]:
    """Servers first, then by address."""
    is_server = bool(listed.roles & {Role.MASTER, Role.ZOOKEEPER, Role.MARATHON})
    try:
        address = ip_address(listed.entry.address)
    except ValueError:
        return not is_server, 0, 0, listed.entry.address.lower()
    return not is_server, address.version, int(address), ""


def _ssh(entry: HostEntry, reader: SettingsReader) -> dict[str, Any]:
    ssh: dict[str, Any] = {}
    if entry.user:
        ssh["user"] = entry.user
        if not reader.given(("ssh", "sudo")):
            ssh["sudo"] = entry.user != "root"
    if entry.port:
        ssh["port"] = entry.port
    return ssh
