"""Compares the hosts of an inventory with the members in the cluster record.

A member is *unlisted* if the inventory no longer has it.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role, Ssh
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.model.record import Author, Member, Record, RecordedChange, sort_by_address
from mesosctl.tasks.identity import own_addresses
from mesosctl.tasks.network.named_hosts import collect_configured_peers


def plan_members(
    cluster: Cluster, record: Record, facts: Mapping[str, Facts], reached: Collection[str]
) -> tuple[Member, ...]:
    """Return the members that the record will have once the inventory is applied.

    `reached` names the hosts that count as having answered, normally the keys of `facts`. A new host becomes a member
    only after it has answered, because until then its entry may be a typing error. A member's recorded SSH host keys
    are replaced only by keys that a login to the host has just confirmed.
    """
    recorded_keys = {member.address: member.host_keys for member in record.members}
    known_entries = {*recorded_keys, *find_new_entries(cluster, facts).values()}
    # If the record has never been stored (revision 0), it has no members, although the cluster may already exist. The
    # hosts that the services' configuration files mention then count as known.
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
    """Return the recorded members that the inventory no longer lists.

    A member still counts as listed if only its entry has changed. It also counts as listed if it is in `lost_hosts`,
    the inventory's list of hosts that were replaced while they were down.
    """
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
    cluster_address = _map_known_addresses(cluster).get(member.address)

    return Host(
        name=member.name,
        address=cluster_address.address if cluster_address else member.address,
        place=cluster_address,
        roles=frozenset(role for role in Role if role in member.roles),
        ssh=replace(ssh, port=port, address=recorded_ssh.get("address"), jump=recorded_ssh.get("jump")),
        host_keys=member.host_keys,
        work_dir=member.settings.get("work_dir"),
    )


def find_host_with_same_login(cluster: Cluster, member: Member) -> Host | None:
    """Return a host of the inventory whose SSH credentials should also work for an unlisted member, or None.

    The member's recorded SSH user may belong to a colleague. Suppose that the member and another host were both
    recorded with `alice`, and the inventory now has `bob` for that other host. Then `bob` should work for the member
    too, so that host is returned.
    """
    recorded = cluster.record.members if cluster.record else ()
    same_user_entries = {other.address for other in recorded if other.user == member.user}
    peers = [host for host in cluster.hosts if host.entry in same_user_entries]

    # The peers are the hosts that were recorded with the same user as the member. Prefer a host that still has that
    # user. If no peer has it, the operator has changed, so the first peer's present user should work for the member.
    for host in peers or cluster.hosts:
        if host.ssh.user == member.user:
            return host
    return peers[0] if peers else None


def keep_recorded_ssh_users(planned: Sequence[Member], recorded: Sequence[Member]) -> tuple[Member, ...]:
    """Return the `planned` members, but keep their `recorded` SSH users if merely another person runs mesosctl.

    Colleagues log in under different names, and that should not cause a new revision of the record each time. For
    example, three hosts were recorded with `alice`, and the inventory now has `bob` for all three. They stay recorded
    with `alice`.

    The recorded user is needed to log in to a host that is later deleted from the inventory. An outdated user does no
    harm then, because `find_host_with_same_login` sees from the other two hosts that `bob` has replaced `alice`. That
    works only if the host has *peers*, which are other hosts with the same recorded user. So a host without peers is
    recorded with its new user.
    """
    before = {member.address: member for member in recorded}

    # Maps each recorded user to the present users of the hosts that have that recorded user.
    users_now: dict[str, list[str]] = {}
    for member in planned:
        if member.address in before:
            users_now.setdefault(before[member.address].user, []).append(member.user)

    def with_recorded_user(member: Member) -> Member:
        if member.address not in before:
            return member

        recorded_user = before[member.address].user
        present_users = users_now[recorded_user]
        has_peers = len(present_users) > 1
        # A cluster's only host needs no peers. An inventory cannot be empty, so that host never becomes unlisted.
        is_only_host = len(planned) == 1
        all_have_same_user = len(set(present_users)) == 1
        return member.with_user(recorded_user) if (has_peers or is_only_host) and all_have_same_user else member

    return tuple(map(with_recorded_user, planned))


def find_successors(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[tuple[Member, Host]]:
    """Yield each member whose entry is no longer in the inventory, with the host that has replaced the member.

    That host is the same machine under a new entry, or a clone of the machine. mesosctl stores a host's past entries
    and addresses on the host itself (`own_addresses`), so the member's entry can be found there. A host that has not
    answered is matched by its name instead.
    """
    members = cluster.record.members if cluster.record else ()
    present = {host.entry for host in cluster.hosts}
    missing = {member.address: member for member in members if member.address not in present}
    if not missing:
        return

    # Skip hosts that are already recorded with their present name and entry. Such a host may be a clone that has joined
    # as an additional host. It still stores the original's addresses, but has not replaced the original.
    unchanged = {(member.name, member.address) for member in members}

    for host in cluster.hosts:
        if (host.name, host.entry) in unchanged:
            continue
        if host.name in facts:
            yield from ((missing[entry], host) for entry in sorted(own_addresses(facts[host.name]) & missing.keys()))
        else:
            yield from ((member, host) for member in missing.values() if member.name == host.name)


def find_new_entries(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """Return a mapping from old entry to new entry, for each member whose entry has changed."""
    return {member.address: host.entry for member, host in find_successors(cluster, facts)}


def find_new_names(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """Return a mapping from old name to new name, for each member that was renamed."""
    members = cluster.record.members if cluster.record else ()
    # Leave out hosts that have no service enabled by mesosctl. Such a host was reinstalled, and only shares its entry
    # with the recorded member.
    by_entry = {
        host.entry: host for host in cluster.hosts if host.name not in facts or not facts[host.name].is_new_host
    }
    pairs = [(member, by_entry[member.address]) for member in members if member.address in by_entry]
    pairs += find_successors(cluster, facts)
    return {member.name: host.name for member, host in pairs if not cluster.has_host(member.name)}


def plan_changes(cluster: Cluster, record: Record, author: Author) -> Iterator[RecordedChange]:
    """Yield the changes that the inventory would make to the recorded members and their roles.

    If the record has never been stored (revision 0), only removals are yielded. The first revision merely describes the
    existing cluster, so its members do not count as additions.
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
    """Yield the recorded membership changes that applying the inventory would undo.

    This detects an outdated copy of the inventory. For example, a colleague has added a host, and this inventory still
    lacks the host. At most one change is yielded for each host.

    `machine` is the random id of the machine that runs mesosctl now. An operator may undo changes made from the same
    machine, so those changes are not yielded. If `machine` is "", every change counts.
    """
    lost_or_moved_entries = {*_list_lost_entries(cluster), *find_new_entries(cluster, facts)}
    for planned in plan_changes(cluster, record, Author(user="")):
        if planned.address in lost_or_moved_entries:
            continue

        past = [change for change in record.changes if change.address == planned.address]

        # The planned change undoes a past change if the host gets back the roles that it had before that change. A host
        # that is added again matches whatever its roles are. For example, a removed agent must not return unnoticed as
        # a master.
        adds_host = not planned.before
        reverted_indexes = [index for index, change in enumerate(past) if change.before == planned.after or adds_host]
        if not reverted_indexes:
            continue

        # Going back to an earlier state also undoes every later change. If a host's roles went from A to B to C, a plan
        # with A undoes both changes. Report the first that another machine has made.
        for change in past[reverted_indexes[-1] :]:
            if not machine or change.author.machine != machine:
                yield change
                break


def _map_known_addresses(cluster: Cluster) -> dict[str, ClusterAddress]:
    """Return the address that the other hosts use to reach each host, by the host's entry.

    An address that this machine has learned from the hosts overrides the address in the record.
    """
    recorded = cluster.record.learned.places if cluster.record else ()
    return {place.entry: place for place in (*recorded, *cluster.origins.learned.places)}


def _list_lost_entries(cluster: Cluster) -> set[str]:
    """Return the addresses in the inventory's `lost_hosts`, and the entries of the hosts that had those addresses."""
    entries = (entry for entry, place in _map_known_addresses(cluster).items() if place.ip in cluster.lost_hosts)
    return {*cluster.lost_hosts, *entries}


def _list_recorded_roles(host: Host) -> tuple[str, ...]:
    """Return a host's roles as the record stores them.

    The result includes `left_out`, the roles that the host would have by default but that its OS cannot run. It
    excludes `Role.NAMES` (service discovery), because the inventory does not assign that role to hosts.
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
        "docker_settings": dict(host.docker_settings),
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
