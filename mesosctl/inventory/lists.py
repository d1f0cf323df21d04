"""Translates an inventory's lists of hosts, such as `masters: [10.0.0.11]`, into the equivalent `hosts` mapping.

An entry of a list is `[NAME=][USER@]ADDRESS[:PORT]`, where PORT is the SSH port. In the list `zookeepers`, an entry may
also be copied from a zk:// address or from zoo.cfg. The same host may be mentioned in several lists, and the host's
entries are then merged.

The order within the lists has no meaning. This module sorts the hosts, so that reordering a list changes no file on any
host.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from ipaddress import ip_address
from typing import Any, NamedTuple

from mesosctl.errors import Severity
from mesosctl.inventory.gateways import forwarded_name
from mesosctl.inventory.spec_lists import LISTS, ROLES_ON_MASTERS
from mesosctl.model import MarathonSettings, Mesos, Role, Zookeeper
from mesosctl.model.host import SERVER_ROLES
from mesosctl.settings import host_entry
from mesosctl.settings.host_entry import HostEntry
from mesosctl.settings.kinds import Wrong
from mesosctl.settings.nodes import Mark
from mesosctl.settings.reader import ANY, SettingsReader
from mesosctl.support.addresses import is_loopback


class Mention(NamedTuple):
    """One entry of a list, with its line and column in the file (`mark`), and the role that the list stands for."""

    mark: Mark
    role: Role
    entry: HostEntry


@dataclass(slots=True)
class _ListedHost:
    """A host with everything that its entries say about it, and the position of its first entry in the file."""

    entry: HostEntry
    mark: Mark
    roles: set[Role] = field(default_factory=set)


def convert_lists_to_hosts(values: dict[str, Any], reader: SettingsReader) -> dict[str, dict[str, Any]]:
    """Remove the lists from an inventory's values, and return the values that `hosts` would have, by host name."""
    # If the inventory has no list for ZooKeeper or for Marathon, the masters get that role.
    implied = [role for role in ROLES_ON_MASTERS if not reader.has_value((LISTS[role],))]
    return add_mentioned_hosts({}, pop_mentions(values, reader), reader, roles_on_masters=implied)


def pop_mentions(values: dict[str, Any], reader: SettingsReader) -> list[Mention]:
    """Remove the lists from an inventory's values, and return their entries in the order of the file."""
    mentions = [Mention(mark, role, entry) for role, key in LISTS.items() for entry, mark in values.pop(key, ())]
    mentions.sort(key=lambda mention: mention.mark)

    for mention in mentions:
        _apply_zookeeper_parts(mention, values, reader)
    mentions = [_without_service_port(mention, values, reader) for mention in mentions]
    _check_zookeeper_url(mentions, reader)
    # If a list has errors, mark all hosts as unusable, so that later checks report no follow-up errors.
    if any(reader.is_invalid((key,)) for key in LISTS.values()):
        reader.invalidate(("hosts", ANY))
    return mentions


def add_mentioned_hosts(
    declared: Mapping[str, dict[str, Any]],
    mentions: Sequence[Mention],
    reader: SettingsReader,
    *,
    roles_on_masters: Collection[Role],
) -> dict[str, dict[str, Any]]:
    """Return the values of the `declared` hosts, followed by those of the mentioned hosts, by host name.

    The position of each host's first entry is recorded in `reader`, so that later problems with the host point to that
    line.
    """
    hosts = dict(declared)
    gateways = _find_gateways(mentions)
    for listed in sorted(_merge_mentions(mentions, gateways, reader), key=_make_sort_key):
        entry = listed.entry
        is_forwarded = entry.address.lower() in gateways
        name = entry.name or (
            forwarded_name(entry.address, entry.port) if is_forwarded else derive_host_name(entry.address)
        )
        if name in hosts:
            message = f"`{name}` is the name of two hosts, {hosts[name].get('address', name)} and {entry.address}"
            reader.error(listed.mark, message, expected="a different name for each host")
            reader.invalidate(("hosts", ANY))
            continue

        if Role.MASTER in listed.roles:
            listed.roles.update(roles_on_masters)
        ssh = {key: value for key, value in (("user", entry.user), ("port", entry.port)) if value}
        hosts[name] = {"address": entry.address, "roles": tuple(listed.roles), "ssh": ssh}
        reader.record_position(("hosts", name), listed.mark)
        for key in ssh:
            reader.record_position(("hosts", name, "ssh", key), listed.mark)
    return hosts


def derive_host_name(address: str) -> str:
    """Return the default name of a host, which is its address.

    A name cannot contain colons, so the IPv6 address 2001:db8::1 becomes ip-2001-db8--1.
    """
    if ":" not in address:
        return address
    name = "ip-" + address.replace(":", "-")
    # A name must not end in a hyphen. An address that ends in `::` is the same with a 0 appended.
    return f"{name}0" if name.endswith("-") else name


def _find_gateways(mentions: Sequence[Mention]) -> set[str]:
    """Return the addresses of *gateways*. A gateway forwards each of several SSH ports to a different host.

    An address is a gateway if it is listed with several ports.

    A loopback address can be a gateway even with a single port, as in `localhost:2222` for an SSH tunnel. That is
    assumed if the address is always listed with a port, and the inventory has other addresses too. The other hosts
    could not reach a host at a loopback address, so the port must lead to another machine.
    """
    ports: dict[str, set[int]] = {}
    for mention in mentions:
        if mention.entry.port:
            ports.setdefault(mention.entry.address.lower(), set()).add(mention.entry.port)

    # An entry that refers to a host by its name does not count as another address.
    names = {mention.entry.name.lower() for mention in mentions if mention.entry.name}
    addresses = {mention.entry.address.lower() for mention in mentions} - names
    without_port = {mention.entry.address.lower() for mention in mentions if not mention.entry.port}

    loopback_gateways = {address for address in ports if is_loopback(address) and len(addresses) > 1} - without_port
    with_several_ports = {address for address, address_ports in ports.items() if len(address_ports) > 1}
    return loopback_gateways | with_several_ports


def _apply_zookeeper_parts(mention: Mention, values: dict[str, Any], reader: SettingsReader) -> None:
    """Handle the extra parts of an entry that was copied from ZooKeeper's own configuration.

    A line from zoo.cfg has a peer port and an election port. These two ports are stored in `values`, and then apply to
    all ZooKeeper servers. A zk:// address may have a path, which must be the path that Mesos or Marathon uses.
    """
    entry, zookeeper = mention.entry, values.get("zookeeper", Zookeeper())
    if entry.is_for_zookeeper and mention.role is not Role.ZOOKEEPER:
        reader.error(mention.mark, "an address of ZooKeeper belongs in `zookeepers`")
        return

    mesos_path = values.get("mesos", Mesos()).zk_path
    marathon_path = values.get("marathon", MarathonSettings()).zk_path
    if entry.zk_path and entry.zk_path not in (mesos_path, marathon_path):
        expected = f"{mesos_path}, or `mesos.zk_path: {entry.zk_path}`"
        reader.error(mention.mark, f"the masters do not use the path {entry.zk_path}", expected=expected)

    for key, port in zip(("peer_port", "election_port"), entry.peer_ports, strict=False):
        if not reader.has_value(("zookeeper", key)):
            reader.record_position(("zookeeper", key), mention.mark)
            zookeeper = values["zookeeper"] = replace(zookeeper, **{key: port})
        elif getattr(zookeeper, key) != port:
            message = f"the ensemble's {key} is {getattr(zookeeper, key)}, not {port}"
            reader.error(mention.mark, message, expected="the same ports on all servers")


def _without_service_port(mention: Mention, values: dict[str, Any], reader: SettingsReader) -> Mention:
    """Remove the port from an entry if it is the port of the listed service, and so cannot be the SSH port.

    For example, people often write a master as HOST:5050. Any other port is kept as the SSH port. If that port is the
    usual port of a different service, there is a warning.
    """
    port, service_ports = mention.entry.port, _get_service_ports(values)
    if port == service_ports.get(mention.role):
        return mention._replace(entry=mention.entry._replace(port=None))

    default_ports = _get_service_ports({})
    roles_by_port = {number: role for ports in (default_ports, service_ports) for role, number in ports.items()}
    if port in roles_by_port:
        message = (
            f"mesosctl will connect to port {port} with SSH, but that is a usual port of {LISTS[roles_by_port[port]]}"
        )
        reader.warning(mention.mark, message, expected="no port, or that of sshd")
    return mention


def _get_service_ports(values: dict[str, Any]) -> dict[Role, int]:
    mesos = values.get("mesos", Mesos())
    return {
        Role.ZOOKEEPER: values.get("zookeeper", Zookeeper()).client_port,
        Role.MASTER: mesos.master.port,
        Role.AGENT: mesos.agent.port,
        Role.MARATHON: values.get("marathon", MarathonSettings()).port,
    }


def _check_zookeeper_url(mentions: Sequence[Mention], reader: SettingsReader) -> None:
    """If `zookeepers` is a zk:// address, report each port in it that is not ZooKeeper's client port.

    Also warn, because such an address reads as if the cluster would only connect to that ensemble.
    """
    servers = [mention for mention in mentions if mention.role is Role.ZOOKEEPER]
    if not any(server.entry.scheme for server in servers):
        return

    # `_without_service_port` has removed the client port. Any port that is left would be mistaken for the SSH port.
    for server in servers:
        if port := server.entry.port:
            message = f"ZooKeeper does not listen on port {port}"
            reader.error(server.mark, message, expected=f"its port, or `zookeeper.client_port: {port}`")

    reader.report_at_path(
        (LISTS[Role.ZOOKEEPER],),
        "mesosctl installs and configures ZooKeeper on these hosts; it cannot just connect to an existing ensemble",
        severity=Severity.WARNING,
        expected="the hosts without zk:// if you want that, or no `zookeepers` for a new ensemble on the masters",
    )


def _merge_mentions(
    mentions: Sequence[Mention], gateways: Collection[str], reader: SettingsReader
) -> list[_ListedHost]:
    """Merge the entries into hosts.

    Entries belong to the same host if they have the same address or, behind a gateway, the same address and port.
    """
    hosts: dict[tuple[str, int | None], _ListedHost] = {}
    entries = host_entry.resolve_named_entries([mention.entry for mention in mentions])
    for (mark, role, _), entry in zip(mentions, entries, strict=True):
        address = entry.address.lower()
        if address in gateways and not entry.port:
            reader.error(mark, f"{entry.address} leads to several hosts", expected="its SSH port too")
            continue

        listed = hosts.setdefault((address, entry.port if address in gateways else None), _ListedHost(entry, mark))
        if role in listed.roles:
            reader.warning(mark, f"{entry.address} is listed twice in `{LISTS[role]}`")
        listed.roles.add(role)
        try:
            listed.entry = host_entry.merge_entries(listed.entry, entry)
        except Wrong as wrong:
            reader.error(mark, wrong.message, expected=wrong.expected)
    return list(hosts.values())


def _make_sort_key(listed: _ListedHost) -> tuple[bool, int, int, str, int]:
    """Return a key that sorts the servers (masters, ZooKeeper and Marathon) first, and then by address and port.

    An address that is a host name counts as IP version 0, so names come before IP addresses.
    """
    is_server, port = bool(listed.roles & SERVER_ROLES), listed.entry.port or 0
    try:
        address = ip_address(listed.entry.address)
    except ValueError:
        return not is_server, 0, 0, listed.entry.address.lower(), port
    return not is_server, address.version, int(address), "", port
