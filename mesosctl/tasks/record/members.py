"""Compares the hosts of an inventory with the members in the cluster record, the list that the servers keep.

A host's *entry* is the name or address under which the inventory lists it. The record identifies a member by its entry.
Despite its name, the field `address` of a `Member` or a `RecordedChange` holds that entry. The address at which the
other hosts reach a host is its *place*, a `ClusterAddress`.

An *unlisted* member is one that the inventory no longer has. `lost_hosts` in the inventory has the addresses of hosts
that were replaced while they were down. `facts` is what each host has reported over SSH, by host name. A host that has
not answered is missing from it. `own_addresses` returns the entries and addresses that a host has stored as its own.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, Ssh
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.model.record import Author, Member, Record, RecordedChange, sort_by_address
from mesosctl.tasks.earlier_releases.named_hosts import collect_configured_peers
from mesosctl.tasks.identity import own_addresses


def plan_members(
    cluster: Cluster, record: Record, facts: Mapping[str, Facts], reached: Collection[str]
) -> tuple[Member, ...]:
    """Return the members that the record will have once the inventory is applied.

    A new host becomes a member only once it was `reached`, because until then its entry may be a typing error. Recorded
    SSH host keys are replaced only by keys that a login to the host has just confirmed.
    """
    recorded_keys = {member.address: member.host_keys for member in record.members}
    known_entries = {*recorded_keys, *find_new_entries(cluster, facts).values()}
    # If the record has never been stored (revision 0), the cluster may already have hosts that only the configuration
    # of its services mentions.
    if not record.revision:
        known_entries.update(
            address for host_facts in facts.values() for address in collect_configured_peers(host_facts)
        )

    def build_member(host: Host) -> Member:
        confirmed_keys = host.host_keys if host.name in facts else ()
        return Member(
            name=host.name,
            address=host.entry,
            roles=_list_recorded_roles(host),
            host_keys=confirmed_keys or recorded_keys.get(host.entry) or host.host_keys,
            settings=_export_settings(host),
        )

    hosts = (host for host in cluster.hosts if host.name in reached or host.entry in known_entries)
    return sort_by_address(build_member(host) for host in hosts if host.roles)


def find_unlisted(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Member]:
    """Return the recorded members that the inventory has neither as hosts nor as lost hosts."""
    members = cluster.record.members if cluster.record else ()
    listed = {*_list_lost_entries(cluster), *(host.entry for host in cluster.hosts), *find_new_entries(cluster, facts)}
    return [member for member in members if member.address not in listed]


def build_host(cluster: Cluster, member: Member) -> Host:
    """Return a `Host` for an unlisted member, with just enough settings to connect to it and gather its facts.

    The SSH credentials are borrowed from a host in the inventory.
    """
    recorded_ssh = member.settings.get("ssh", {})
    peer = find_host_with_same_login(cluster, member)
    if peer:
        ssh = peer.ssh
    else:
        first_host_ssh = cluster.hosts[0].ssh
        ssh = replace(first_host_ssh, user=recorded_ssh.get("user", first_host_ssh.user))
    port = int(recorded_ssh.get("port", Ssh().port))
    place = _map_known_addresses(cluster).get(member.address)

    return Host(
        name=member.name,
        address=place.address if place else member.address,
        place=place,
        roles=frozenset(role for role in Role if role in member.roles),
        ssh=replace(ssh, port=port, address=recorded_ssh.get("address"), jump=recorded_ssh.get("jump")),
        host_keys=member.host_keys,
        work_dir=member.settings.get("work_dir"),
    )


def find_host_with_same_login(cluster: Cluster, member: Member) -> Host | None:
    """Return a host of the inventory whose SSH credentials should also work for an unlisted member, or None.

    A colleague may have written the record, with their own SSH user. In that case, a host that was recorded with the
    same user as the member shows which user the present operator logs in as.
    """
    recorded = cluster.record.members if cluster.record else ()
    same_user_entries = {other.address for other in recorded if other.user == member.user}
    peers = [host for host in cluster.hosts if host.entry in same_user_entries]

    # Prefer a host that still has the member's user. Otherwise any peer shows which user has replaced that user.
    for host in peers or cluster.hosts:
        if host.ssh.user == member.user:
            return host
    return peers[0] if peers else None


def keep_recorded_ssh_users(present: Sequence[Member], recorded: Sequence[Member]) -> tuple[Member, ...]:
    """Return the `present` members with their recorded SSH users, wherever that loses no information.

    Colleagues log in under different names, and that should not cause a new revision of the record each time. For
    example, three hosts were recorded with `alice`, and the inventory now has `bob` for all three. They stay recorded
    with `alice`. If one of them is later deleted from the inventory, `find_host_with_same_login` can tell from the
    other two that `bob` has replaced `alice`.
    """
    before = {member.address: member for member in recorded}

    # For each recorded user, the present user of every host that was recorded with it.
    users_now: dict[str, list[str]] = {}
    for member in present:
        if member.address in before:
            users_now.setdefault(before[member.address].user, []).append(member.user)

    def with_recorded_user(member: Member) -> Member:
        if member.address not in before:
            return member

        recorded_user = before[member.address].user
        present_users = users_now[recorded_user]
        has_peers = len(present_users) > 1
        # A cluster's only host needs no peers. An inventory cannot be empty, so that host never becomes unlisted.
        is_only_host = len(present) == 1
        all_have_same_user = len(set(present_users)) == 1
        return member.with_user(recorded_user) if (has_peers or is_only_host) and all_have_same_user else member

    return tuple(map(with_recorded_user, present))


def find_successors(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[tuple[Member, Host]]:
    """Yield each member whose entry has left the inventory, with the host that has succeeded it.

    That host is the same machine, or a clone of it. It is recognized by the addresses that mesosctl has stored on it,
    or by its name if it has not answered.
    """
    members = cluster.record.members if cluster.record else ()
    present = {host.entry for host in cluster.hosts}
    missing = {member.address: member for member in members if member.address not in present}
    if not missing:
        return

    # Hosts whose name and entry are as recorded are skipped. One of them may be a clone that has joined as a host of
    # its own, and still has the original's addresses stored.
    unchanged = {(member.name, member.address) for member in members}

    for host in cluster.hosts:
        if (host.name, host.entry) in unchanged:
            continue
        if host.name in facts:
            yield from ((missing[entry], host) for entry in sorted(own_addresses(facts[host.name]) & missing.keys()))
        else:
            yield from ((member, host) for member in missing.values() if member.name == host.name)


def find_new_entries(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """Return the present entry of each member whose entry has changed, by its former entry."""
    return {member.address: host.entry for member, host in find_successors(cluster, facts)}


def find_new_names(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """Return the present name of each member that was renamed, by its former name."""
    members = cluster.record.members if cluster.record else ()
    # Leave out reinstalled hosts, on which mesosctl has enabled no service. Such a host has nothing in common with the
    # member that had its entry.
    by_entry = {host.entry: host for host in cluster.hosts if host.name not in facts or facts[host.name].enabled}
    pairs = [(member, by_entry[member.address]) for member in members if member.address in by_entry]
    pairs += find_successors(cluster, facts)
    return {member.name: host.name for member, host in pairs if not cluster.has_host(member.name)}


def find_former_addresses(cluster: Cluster, facts: Mapping[str, Facts]) -> set[str]:
    """Return every name and address by which the servers may still know the inventory's hosts."""
    stored_on_hosts = (own_addresses(facts[host.name]) for host in cluster.hosts if host.name in facts)
    return set(find_new_entries(cluster, facts)).union(*stored_on_hosts)


def plan_changes(cluster: Cluster, record: Record, author: Author) -> Iterator[RecordedChange]:
    """Yield the changes that the inventory would make to the recorded members and their roles.

    The first revision only describes what exists. So if the record has never been stored, only removals are yielded.
    """
    before, after = record.roles, {host.entry: _list_recorded_roles(host) for host in cluster.hosts}
    names = {member.address: member.name for member in record.members}
    names |= {host.entry: host.name for host in cluster.hosts}

    for entry, name in sorted(names.items()):
        old, new = before.get(entry, ()), after.get(entry, ())
        is_removal = not new
        if old != new and (record.revision > 0 or is_removal):
            revision = record.revision + 1
            yield RecordedChange(revision=revision, name=name, address=entry, before=old, after=new, author=author)


def find_undone_changes(
    cluster: Cluster, record: Record, facts: Mapping[str, Facts], machine: str
) -> Iterator[RecordedChange]:
    """Yield the membership changes by other machines that the inventory would revert, as an outdated checkout would.

    `machine` is the random id of the machine that runs mesosctl now. It may revert its own changes, so they are not
    yielded. If `machine` is "", every change counts. At most one change is yielded for each host.
    """
    explained = {*_list_lost_entries(cluster), *find_new_entries(cluster, facts)}
    for planned in plan_changes(cluster, record, Author(user="")):
        if planned.address in explained:
            continue

        past = [change for change in record.changes if change.address == planned.address]

        # The plan reverts a past change if it gives the host the roles that it had before that change. A plan that adds
        # the host reverts any past change, because a removed host must not return unnoticed, even with other roles.
        adds_host = not planned.before
        reverted_indexes = [index for index, change in enumerate(past) if change.before == planned.after or adds_host]
        if not reverted_indexes:
            continue

        # The last such change is undone, and so are all that followed it. Report the first by another machine.
        for change in past[reverted_indexes[-1] :]:
            if not machine or change.author.machine != machine:
                yield change
                break


def _map_known_addresses(cluster: Cluster) -> dict[str, ClusterAddress]:
    """Return the place of each entry. What this machine has learned from the hosts overrides the record."""
    recorded = cluster.record.learned.places if cluster.record else ()
    return {place.entry: place for place in (*recorded, *cluster.origins.learned.places)}


def _list_lost_entries(cluster: Cluster) -> set[str]:
    """Return the addresses in the inventory's `lost_hosts`, and the entries of the hosts that had those addresses."""
    entries = (entry for entry, place in _map_known_addresses(cluster).items() if place.ip in cluster.lost_hosts)
    return {*cluster.lost_hosts, *entries}


def _list_recorded_roles(host: Host) -> tuple[str, ...]:
    """Return a host's roles as the record stores them.

    They include the default roles that the host's OS cannot run (`left_out`). They exclude `Role.NAMES` (service
    discovery), which the inventory does not assign to hosts.
    """
    return tuple(sorted(map(str, (host.roles | host.left_out) - {Role.NAMES})))


def _export_settings(host: Host) -> dict[str, Any]:
    """Return a host's settings as an inventory writes them, without the operator's own keys and passwords."""
    defaults = Ssh()
    ssh = {key: getattr(host.ssh, key) for key in ("address", "user", "port", "jump")}

    settings = {
        "address": host.address if host.place and host.place.kind is AddressKind.GIVEN else "",
        "ssh": {key: str(value) for key, value in ssh.items() if value != getattr(defaults, key)},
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
