"""Stores and applies the values that mesosctl learns from a cluster's hosts, rather than from the inventory.

These values are addresses, SSH ports, ZooKeeper ids, and the roles that a host cannot run. A command that contacts the
hosts collects the values in a `Learned`, and stores a copy in this machine's state folder for the cluster. That copy is
applied whenever the inventory is loaded. So commands that do not examine the hosts, such as `status` and `render`, have
the values too.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any
lazy import json

from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.model.origins import Learned, LeftOut, Unsupported, ZooKeeperIds
from mesosctl.model.state import ClusterState


def apply_learned[AnyCluster: DeclaredCluster](cluster: AnyCluster, learned: Learned) -> AnyCluster:
    """Return the cluster with these learned values, which replace any values that were applied before.

    Each host gets its address, SSH port and ZooKeeper id, and loses the optional roles that it cannot run. A new
    ZooKeeper server gets an unused id.
    """
    nothing_learned = Learned()
    if learned == nothing_learned and cluster.origins.learned == nothing_learned:
        return cluster

    cluster = replace(cluster, hosts=apply_addresses(cluster.hosts, learned.places))
    # An inventory that lists its hosts by role cannot state ZooKeeper ids, so the learned ids are used. Any other
    # inventory states the ids itself.
    ids = _assign_ids_by_address(cluster, learned.zookeeper) if cluster.origins.has_role_lists else {}
    reasons = {(item.address, item.role): item.reason for item in learned.unsupported}
    ssh_ports = dict(learned.ssh_ports)

    hosts = []
    host_names_by_role_and_reason: dict[tuple[Role, str], list[str]] = {}
    for host in cluster.hosts:
        if host.learned_ssh_port != ssh_ports.get(host.name):
            host = replace(host, learned_ssh_port=ssh_ports.get(host.name))
        unsupported_roles = [role for role in list_optional_roles(cluster, host) if (host.entry, role) in reasons]
        for role in unsupported_roles:
            host_names_by_role_and_reason.setdefault((role, reasons[host.entry, role]), []).append(host.name)
        hosts.append(_set_roles_and_id(host, frozenset(unsupported_roles), ids.get(host.address, host.zookeeper_id)))

    # `origins.left_out` tells the operator which defaults and optional roles were not applied, and why. Replace its
    # items about particular hosts, and keep the items about the whole cluster.
    cluster_wide = (default for default in cluster.origins.left_out if not default.hosts)
    on_hosts = (
        LeftOut(key=describe_role_setting(role), reason=reason, hosts=tuple(names))
        for (role, reason), names in host_names_by_role_and_reason.items()
    )
    origins = replace(cluster.origins, learned=learned, left_out=(*cluster_wide, *on_hosts))
    return replace(cluster, hosts=tuple(hosts), origins=origins)


def apply_addresses(hosts: Sequence[Host], places: Sequence[ClusterAddress]) -> tuple[Host, ...]:
    """Return the hosts with these learned addresses, which replace the addresses that were learned before.

    An address that the inventory gives explicitly (`AddressKind.GIVEN`) is kept.
    """
    by_entry = {place.entry: place for place in places}

    def apply_address(host: Host) -> Host:
        place = by_entry.get(host.entry)
        if host.place and host.place.kind is AddressKind.GIVEN:
            # The inventory's `host_settings` gives the address, so keep that address. But the inventory does not say
            # whether the agent listens on all addresses, so take `agent_listens_on_all` from the learned place.
            place = replace(host.place, agent_listens_on_all=bool(place and place.agent_listens_on_all))
        elif place and place.kind is AddressKind.GIVEN:
            # The inventory used to give this address, but no longer does.
            place = None

        if place == host.place:
            return host
        return replace(host, place=place, address=place.address if place else host.entry)

    return tuple(map(apply_address, hosts))


def list_optional_roles(cluster: DeclaredCluster, host: Host) -> Iterator[Role]:
    """Yield the roles that a host would lose if its operating system could not run them.

    A host never loses its only role.
    """
    # The role for DNS names is optional only if a default has turned the feature on. If the operator has turned it on
    # in the inventory, the role is required.
    if host.with_names and host.has(Role.AGENT) and describe_role_setting(Role.NAMES) in cluster.origins.defaulted:
        yield Role.NAMES
    declared = _declared_roles(host)
    yield from (role for role in cluster.optional_roles if role in declared and len(declared) > 1)


def describe_role_setting(role: Role) -> str:
    """Return the setting that gives hosts this role, in the words of a message such as "left out: the role ingress"."""
    return "names.enabled" if role is Role.NAMES else f"the role {role}"


def next_zookeeper_id(cluster: DeclaredCluster) -> int:
    """Return a ZooKeeper id that is higher than the id of any present or former server."""
    present = (host.zookeeper_id or 0 for host in cluster.hosts)
    return max((0, *present, *cluster.origins.learned.zookeeper.retired)) + 1


def _declared_roles(host: Host) -> frozenset[Role]:
    """Return the roles that the inventory gives a host, including optional roles that the host cannot run."""
    return host.roles | (host.left_out - {Role.NAMES})


def _set_roles_and_id(host: Host, left_out: frozenset[Role], zookeeper_id: int | None) -> Host:
    """Return the host with this ZooKeeper id, and with its declared roles except for those in `left_out`."""
    if (left_out, zookeeper_id) == (host.left_out, host.zookeeper_id):
        return host
    return replace(host, roles=_declared_roles(host) - left_out, left_out=left_out, zookeeper_id=zookeeper_id)


def _assign_ids_by_address(cluster: DeclaredCluster, known: ZooKeeperIds) -> Mapping[str, int]:
    """Return the id of each ZooKeeper server, by its address. A new server gets an id above all other ids.

    Unused lower ids are not handed out, because ZooKeeper 3.4 lets a new server join only if it has the highest id.
    """
    recorded = {address: number for number, address in known.servers}
    highest = max((0, *recorded.values(), *known.retired))
    ids = {}
    for host in cluster.with_role(Role.ZOOKEEPER):
        if host.address not in recorded:
            highest += 1
        ids[host.address] = recorded.get(host.address, highest)
    return ids


def read(state: ClusterState) -> Learned:
    """Return the learned values that are stored in the state folder.

    A missing or damaged file gives an empty result. The next command that changes the cluster writes the file again.
    """
    try:
        text = state.learned.read_bytes()
    except OSError:
        return Learned()

    try:
        stored = json.loads(text)
        servers = tuple((int(number), str(address)) for number, address in stored["zookeeper_ids"].items())
        return Learned(
            zookeeper=ZooKeeperIds(servers=servers, retired=tuple(map(int, stored["retired_ids"]))),
            unsupported=tuple(Unsupported(*map(str, item)) for item in stored["unsupported"]),
            places=tuple(map(_parse_address, stored.get("places", ()))),
            ssh_ports=tuple((str(name), int(port)) for name, port in stored.get("ssh_ports", ())),
        )
    except ValueError, KeyError, TypeError, AttributeError:
        return Learned()


def _parse_address(stored: Mapping[str, Any]) -> ClusterAddress:
    return ClusterAddress(
        entry=str(stored["entry"]),
        ip=str(stored["ip"]),
        kind=AddressKind(stored["kind"]),
        further_ips=tuple(map(str, stored["further_ips"])),
        agent_listens_on_all=bool(stored["agent_listens_on_all"]),
    )


def format_learned(learned: Learned) -> str:
    """Return the learned values as the JSON text that is stored in the state folder."""
    ids = learned.zookeeper
    stored = {"zookeeper_ids": dict(ids.servers), "retired_ids": ids.retired, "unsupported": learned.unsupported}
    if learned.places:
        stored["places"] = [asdict(place) for place in learned.places]
    if learned.ssh_ports:
        stored["ssh_ports"] = learned.ssh_ports
    return json.dumps(stored, indent=2) + "\n"
