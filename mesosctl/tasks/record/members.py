"""Compares the hosts of an inventory with the recorded members."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, Ssh
from mesosctl.model.record import Author, Member, Record, RecordedChange, by_address
from mesosctl.tasks.identity import own_addresses


def declared(cluster: Cluster, record: Record, facts: Mapping[str, Facts]) -> tuple[Member, ...]:
    """The members once the inventory is applied. Recorded host keys only give way to those that a login has proved."""
    keys = {member.address: member.host_keys for member in record.members}

    def member(host: Host) -> Member:
        proved = host.host_keys if host.name in facts else ()
        return Member(
            name=host.name,
            address=host.address,
            roles=_roles(host),
            host_keys=proved or keys.get(host.address) or host.host_keys,
            settings=_settings(host),
        )

    return by_address(member(host) for host in cluster.hosts if host.roles)


def unlisted(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Member]:
    """The recorded members that the inventory has neither as hosts nor as lost hosts."""
    members = cluster.record.members if cluster.record else ()
    listed = {*cluster.lost_hosts, *(host.address for host in cluster.hosts), *moved(cluster, facts)}
    return [member for member in members if member.address not in listed]


def as_host(cluster: Cluster, member: Member) -> Host:
    """Enough of an unlisted member to ask it for its facts. It is opened like the inventory's hosts."""
    way = member.settings.get("ssh", {})
    user = way.get("user", Ssh().user)
    ssh = next((host.ssh for host in cluster.hosts if host.ssh.user == user), cluster.hosts[0].ssh)
    port = int(way.get("port", Ssh().port))
    return Host(
        name=member.name,
        address=member.address,
        roles=frozenset(role for role in Role if role in member.roles),
        ssh=replace(ssh, user=way.get("user", ssh.user), port=port, address=way.get("address"), jump=way.get("jump")),
        host_keys=member.host_keys,
        work_dir=member.settings.get("work_dir"),
    )


def moved(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """The present addresses of hosts, by their former ones. A host that was not asked is recognized by its name."""
    recorded = {member.name: {member.address} for member in cluster.record.members} if cluster.record else {}
    present = {host.address for host in cluster.hosts}
    return {
        former: host.address
        for host in cluster.hosts
        for former in (own_addresses(facts[host.name]) if host.name in facts else recorded.get(host.name, ()))
        if former not in present
    }


def changes(cluster: Cluster, record: Record, author: Author) -> Iterator[RecordedChange]:
    """How the inventory would change the recorded members and their roles. The first revision changes none."""
    before, after = record.roles, {host.address: _roles(host) for host in cluster.hosts}
    names = {member.address: member.name for member in record.members}
    names |= {host.address: host.name for host in cluster.hosts}
    for address, name in sorted(names.items()):
        old, new = before.get(address, ()), after.get(address, ())
        if old != new and (record.revision or not new):
            revision = record.revision + 1
            yield RecordedChange(revision=revision, name=name, address=address, before=old, after=new, author=author)


def undone(cluster: Cluster, record: Record, facts: Mapping[str, Facts], machine: str) -> Iterator[RecordedChange]:
    """The changes of other control machines that the inventory would revert, as an old checkout does."""
    explained = {*cluster.lost_hosts, *moved(cluster, facts)}
    for planned in changes(cluster, record, Author(user="")):
        if planned.address in explained:
            continue
        past = [change for change in record.changes if change.address == planned.address]
        # A host that was removed must not return unnoticed with other roles either.
        starts = [index for index, change in enumerate(past) if change.before == planned.after or not planned.before]
        since = past[starts[-1] :] if starts else []
        yield from [change for change in since if not machine or change.author.machine != machine][:1]


def _roles(host: Host) -> tuple[str, ...]:
    return tuple(sorted(map(str, (host.roles | host.left_out) - {Role.NAMES})))


def _settings(host: Host) -> dict[str, Any]:
    """As the inventory writes them. Keys and passwords are each operator's own."""
    usual = Ssh()
    ssh = {key: getattr(host.ssh, key) for key in ("address", "user", "port", "jump")}
    settings = {
        "ssh": {key: str(value) for key, value in ssh.items() if value != getattr(usual, key)},
        "zookeeper_id": str(host.zookeeper_id or ""),
        "attributes": dict(host.attributes),
        "resources": dict(host.resources),
        "flags": dict(host.flags),
        "work_dir": host.work_dir,
        "containerizers": list(host.containerizers or ()),
        "disks": [
            {"path": disk.path, "type": str(disk.type), **({"size": f"{disk.size}MB"} if disk.size else {})}
            for disk in host.disks or ()
        ],
        "zone": host.zone,
        "region": host.region,
    }
    return {key: value for key, value in settings.items() if value}
