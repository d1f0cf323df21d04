"""Completes the cluster record with changes that older releases of mesosctl have made without recording them.

Older releases of mesosctl do not know the record. After an upgrade, an operator may still use an older release to add
or remove hosts, until the upgrade is declared final. Such changes appear only in the servers' configuration files. This
module infers the changes from those files, which each server has reported in its `Facts`.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Role
from mesosctl.model.record import Author, Member, Record, RecordedChange, sort_by_address
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import Revocation, agent_principal, drop_revoked, merge_revocations
from mesosctl.security import vault

AUTHOR = Author(user="an earlier release of mesosctl")
"""The author that the record shows for the changes that this module has inferred."""


def add_server_revocations(record: Record, servers: Iterable[Facts]) -> Record:
    """Add the certificate revocations that older releases have stored on the masters, and return the new record.

    If a member's certificate is revoked on the masters but not in the record, an older release has removed that member
    from the cluster. The member is then removed from the record too.
    """
    revoked = merge_revocations(record.revoked, *(_read_revocations(server) for server in servers))
    if revoked == record.revoked:
        return record

    issued = drop_revoked(record.issued, revoked)
    newly_revoked = set(record.issued) - set(issued)
    # A certificate's `holder` is a host's name. In the certificate of a host's agent, that name has a prefix.
    agent_prefix = agent_principal("")
    revoked_names = {certificate.holder.removeprefix(agent_prefix) for certificate in newly_revoked}
    removed = [member for member in record.members if member.name in revoked_names]
    return replace(
        record,
        members=tuple(member for member in record.members if member not in removed),
        changes=(*record.changes, *(_make_change(record, member, before=member.roles) for member in removed)),
        issued=issued,
        revoked=revoked,
    )


def add_configured_members(record: Record, servers: Collection[Facts], listed: Collection[str]) -> Record:
    """Add the hosts that appear only in the servers' configuration files, and return the new record.

    `listed` has the names and addresses in the inventory. A host is not added if it is in `listed`, or if the record
    already mentions the host.

    A server that was down for a while may still list hosts that left long ago. So an agent or a master is added only if
    all masters list it. Likewise, a ZooKeeper server is added only if all ZooKeeper servers list it.
    """
    masters = [server for server in servers if "mesos-master" in server.mesos.installed]
    # Each zoo.cfg lists the whole ZooKeeper ensemble. A zoo.cfg counts only if mesosctl has written it (`ours`).
    # `zookeeper_ids` gets one dict for each such file, such as {"10.0.0.1": "1", "10.0.0.2": "2"}.
    ensembles = [server.zookeeper.peers for server in servers if server.zookeeper.ours]
    zookeeper_ids = [{peer.address.strip("[]"): str(number) for number, peer in peers.items()} for peers in ensembles]
    addresses_by_role = {
        Role.AGENT: _intersect(master.identity.agents for master in masters),
        Role.MASTER: _intersect(master.mesos.masters for master in masters),
        Role.ZOOKEEPER: _intersect(zookeeper_ids),
    }

    # The keys of `record.roles` are the members' addresses. The history in `record.changes` also has the addresses of
    # removed hosts, which must not be added again.
    known = {*listed, *record.roles, *record.other_addresses, *(change.address for change in record.changes)}
    new_members: list[Member] = []
    for address in sorted(set().union(*addresses_by_role.values()) - known):
        roles = tuple(str(role) for role in addresses_by_role if address in addresses_by_role[role])
        settings = {"zookeeper_id": zookeeper_ids[0][address]} if address in addresses_by_role[Role.ZOOKEEPER] else {}
        new_members.append(Member(name=address, address=address, roles=roles, settings=settings))

    # A record that has never been stored has the revision 0. It simply begins with these members, so its history gets
    # no entries for them.
    changes = [_make_change(record, member, after=member.roles) for member in new_members] if record.revision else []
    return replace(
        record, members=sort_by_address((*record.members, *new_members)), changes=(*record.changes, *changes)
    )


def read_certified_servers(state: ClusterState) -> set[str]:
    """Return the addresses of the servers for which the machine that runs mesosctl has stored a certificate.

    The certificates are in the vault in the local folder `state`. Raise MesosctlError if the vault cannot be read.
    """
    stored = vault.read(state)
    if not stored:
        return set()

    addresses: set[str] = set()
    for certificate in stored.hosts.values():
        # mesosctl puts the name "localhost" only into the certificates of servers, directly after the server's address.
        if "localhost" in certificate.names:
            position = certificate.names.index("localhost")
            addresses.add(certificate.names[max(position - 1, 0)])
    return addresses


def _read_revocations(server_facts: Facts) -> tuple[Revocation, ...]:
    """Return the revocations that are stored on a server, or () if they are missing or malformed."""
    # `seeds` is the content of a master's seeds.json, where older releases list the revoked certificates.
    with suppress(ValueError, TypeError, LookupError):
        return vault.parse_revocations(json.loads(server_facts.record.seeds)["revoked"])
    return ()


def _make_change(
    record: Record, member: Member, before: tuple[str, ...] = (), after: tuple[str, ...] = ()
) -> RecordedChange:
    """Return the entry for the record's history that says how a member's roles have changed."""
    return RecordedChange(
        revision=record.revision + 1,
        name=member.name,
        address=member.address,
        before=before,
        after=after,
        author=AUTHOR,
    )


def _intersect(lists: Iterable[Iterable[str]]) -> set[str]:
    """Return the addresses that are in all the lists, or an empty set if there are no lists."""
    sets = [set(addresses) for addresses in lists]
    return set.intersection(*sets) if sets else set()
