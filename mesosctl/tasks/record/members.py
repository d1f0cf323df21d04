"""Compares the hosts of an inventory with the recorded members."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, Ssh
from mesosctl.model.places import Place, PlaceKind
from mesosctl.model.record import Author, Member, Record, RecordedChange, by_address
from mesosctl.tasks.earlier_releases.named_hosts import configured_peers
from mesosctl.tasks.identity import own_addresses


def declared(
    cluster: Cluster, record: Record, facts: Mapping[str, Facts], reached: Collection[str]
) -> tuple[Member, ...]:
    """The members once the inventory is applied. Recorded host keys only give way to those that a login has proved.

    A new host becomes one only once it was `reached`: until then its entry may be a typing error.
    """
    keys = {member.address: member.host_keys for member in record.members}
    known = {*record.roles, *moved(cluster, facts).values()}
    if not record.revision:  # the hosts may be older than the record
        known.update(address for of_host in facts.values() for address in configured_peers(of_host))

    def member(host: Host) -> Member:
        proved = host.host_keys if host.name in facts else ()
        return Member(
            name=host.name,
            address=host.entry,
            roles=_roles(host),
            host_keys=proved or keys.get(host.entry) or host.host_keys,
            settings=_settings(host),
        )

    hosts = (host for host in cluster.hosts if host.name in reached or host.entry in known)
    return by_address(member(host) for host in hosts if host.roles)


def unlisted(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Member]:
    """The recorded members that the inventory has neither as hosts nor as lost hosts."""
    members = cluster.record.members if cluster.record else ()
    listed = {*_lost(cluster), *(host.entry for host in cluster.hosts), *moved(cluster, facts)}
    return [member for member in members if member.address not in listed]


def as_host(cluster: Cluster, member: Member) -> Host:
    """Enough of an unlisted member to ask it for its facts. It is opened like the inventory's hosts."""
    way = member.settings.get("ssh", {})
    peer = with_same_login(cluster, member)
    ssh = peer.ssh if peer else replace(cluster.hosts[0].ssh, user=way.get("user", cluster.hosts[0].ssh.user))
    port = int(way.get("port", Ssh().port))
    place = _places(cluster).get(member.address)
    return Host(
        name=member.name,
        address=place.address if place else member.address,
        place=place,
        roles=frozenset(role for role in Role if role in member.roles),
        ssh=replace(ssh, port=port, address=way.get("address"), jump=way.get("jump")),
        host_keys=member.host_keys,
        work_dir=member.settings.get("work_dir"),
    )


def with_same_login(cluster: Cluster, member: Member) -> Host | None:
    """A host of the inventory at which this operator logs in as at the unlisted member.

    The record may have a colleague's account. Then it is a host that was recorded with the same one.
    """
    recorded = cluster.record.members if cluster.record else ()
    alike = {other.address for other in recorded if other.user == member.user}
    peers = [host for host in cluster.hosts if host.entry in alike]
    with_that_user = [host for host in peers or cluster.hosts if host.ssh.user == member.user]
    return next(iter(with_that_user or peers), None)


def with_recorded_accounts(present: Sequence[Member], recorded: Sequence[Member]) -> tuple[Member, ...]:
    """The `present` members with the recorded users, where `with_same_login` finds the present ones from those.

    That holds if all hosts of one account now have the same other one, as they do for a colleague.
    """
    before = {member.address: member for member in recorded}
    users_now: dict[str, list[str]] = {}
    for member in present:
        if member.address in before:
            users_now.setdefault(before[member.address].user, []).append(member.user)

    def as_recorded(member: Member) -> Member:
        if member.address not in before:
            return member
        user = before[member.address].user
        has_peers = len(users_now[user]) > 1 or len(present) == 1  # the only host cannot become unlisted
        return member.with_user(user) if has_peers and len(set(users_now[user])) == 1 else member

    return tuple(map(as_recorded, present))


def successors(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[tuple[Member, Host]]:
    """The members whose entry has left the inventory, each with the host that has its mark, or else its name.

    That host is the same machine, or a clone of it.
    """
    members = cluster.record.members if cluster.record else ()
    present = {host.entry for host in cluster.hosts}
    missing = {member.address: member for member in members if member.address not in present}
    # A clone that has joined as a host of its own still has the original's addresses in its mark.
    unchanged = {(member.name, member.address) for member in members}

    for host in cluster.hosts if missing else ():
        if (host.name, host.entry) in unchanged:
            continue
        if host.name in facts:
            yield from ((missing[entry], host) for entry in sorted(own_addresses(facts[host.name]) & missing.keys()))
        else:
            yield from ((member, host) for member in missing.values() if member.name == host.name)


def moved(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """The present entries of members, by their former ones."""
    return {member.address: host.entry for member, host in successors(cluster, facts)}


def find_new_names(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """The present names of members, by their former ones."""
    members = cluster.record.members if cluster.record else ()
    # A host that was reinstalled has nothing of its predecessor's.
    by_entry = {host.entry: host for host in cluster.hosts if host.name not in facts or facts[host.name].enabled}
    pairs = [(member, by_entry[member.address]) for member in members if member.address in by_entry]
    pairs += successors(cluster, facts)
    return {member.name: host.name for member, host in pairs if not cluster.has_host(member.name)}


def find_former_addresses(cluster: Cluster, facts: Mapping[str, Facts]) -> set[str]:
    """Everything by which the servers may still know the inventory's hosts."""
    marked = (own_addresses(facts[host.name]) for host in cluster.hosts if host.name in facts)
    return set(moved(cluster, facts)).union(*marked)


def changes(cluster: Cluster, record: Record, author: Author) -> Iterator[RecordedChange]:
    """How the inventory would change the recorded members and their roles. The first revision changes none."""
    before, after = record.roles, {host.entry: _roles(host) for host in cluster.hosts}
    names = {member.address: member.name for member in record.members}
    names |= {host.entry: host.name for host in cluster.hosts}
    for address, name in sorted(names.items()):
        old, new = before.get(address, ()), after.get(address, ())
        if old != new and (record.revision or not new):
            revision = record.revision + 1
            yield RecordedChange(revision=revision, name=name, address=address, before=old, after=new, author=author)


def undone(cluster: Cluster, record: Record, facts: Mapping[str, Facts], machine: str) -> Iterator[RecordedChange]:
    """The changes of other control machines that the inventory would revert, as an old checkout does."""
    explained = {*_lost(cluster), *moved(cluster, facts)}
    for planned in changes(cluster, record, Author(user="")):
        if planned.address in explained:
            continue
        past = [change for change in record.changes if change.address == planned.address]
        # A host that was removed must not return unnoticed with other roles either.
        starts = [index for index, change in enumerate(past) if change.before == planned.after or not planned.before]
        since = past[starts[-1] :] if starts else []
        yield from [change for change in since if not machine or change.author.machine != machine][:1]


def _places(cluster: Cluster) -> dict[str, Place]:
    recorded = cluster.record.learned.places if cluster.record else ()
    return {place.entry: place for place in (*recorded, *cluster.origins.learned.places)}


def _lost(cluster: Cluster) -> set[str]:
    """The entries of the hosts in `lost_hosts`, which has their IP addresses."""
    behind = (entry for entry, place in _places(cluster).items() if place.ip in cluster.lost_hosts)
    return {*cluster.lost_hosts, *behind}


def _roles(host: Host) -> tuple[str, ...]:
    return tuple(sorted(map(str, (host.roles | host.left_out) - {Role.NAMES})))


def _settings(host: Host) -> dict[str, Any]:
    """As the inventory writes them. Keys and passwords are each operator's own."""
    usual = Ssh()
    ssh = {key: getattr(host.ssh, key) for key in ("address", "user", "port", "jump")}
    settings = {
        "address": host.address if host.place and host.place.kind is PlaceKind.GIVEN else "",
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
