"""What releases without a record know about a cluster. They may keep changing it until an upgrade is finalized."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Role
from mesosctl.model.record import Author, Member, Record, RecordedChange, by_address
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import Revocation, agent_principal, merge_revocations, unrevoked
from mesosctl.security import vault

AUTHOR = Author(user="an earlier release of mesosctl")


def with_revocations(record: Record, servers: Iterable[Facts]) -> Record:
    """The record with the revocations on the masters. A member that is revoked only there has been removed."""
    revoked = merge_revocations(record.revoked, *(_revocations(server) for server in servers))
    if revoked == record.revoked:
        return record
    issued = unrevoked(record.issued, revoked)
    ended = {entry.holder.removeprefix(agent_principal("")) for entry in set(record.issued) - set(issued)}
    removed = [member for member in record.members if member.name in ended]
    return replace(
        record,
        members=tuple(member for member in record.members if member not in removed),
        changes=(*record.changes, *(_change(record, member, before=member.roles) for member in removed)),
        issued=issued,
        revoked=revoked,
    )


def with_members(record: Record, servers: Collection[Facts], listed: Collection[str]) -> Record:
    """The record with the hosts that the servers are configured for, and that neither it nor the inventory knows.

    `listed` has the inventory's names and addresses. A server that was down may name hosts that have left long ago, so
    only those count that all of them name.
    """
    masters = [server for server in servers if "mesos-master" in server.mesos.installed]
    ensembles = [server.zookeeper.peers for server in servers if server.zookeeper.ours]
    ids = [{peer.address.strip("[]"): str(number) for number, peer in peers.items()} for peers in ensembles]
    configured = {
        Role.AGENT: _common(master.identity.agents for master in masters),
        Role.MASTER: _common(master.mesos.masters for master in masters),
        Role.ZOOKEEPER: _common(ids),
    }
    known = {*listed, *record.roles, *record.other_addresses, *(change.address for change in record.changes)}
    found = [
        Member(
            name=address,
            address=address,
            roles=tuple(str(role) for role in configured if address in configured[role]),
            settings={"zookeeper_id": ids[0][address]} if address in configured[Role.ZOOKEEPER] else {},
        )
        for address in sorted(set().union(*configured.values()) - known)
    ]
    changes = [_change(record, member, after=member.roles) for member in found if record.revision]
    return replace(record, members=by_address((*record.members, *found)), changes=(*record.changes, *changes))


def certified_servers(state: ClusterState) -> set[str]:
    """The addresses of the servers that a state folder has certificates for. Raises MesosctlError."""
    stored = vault.read(state)
    names = (certified.names for certified in stored.hosts.values()) if stored else ()
    return {own[max(own.index("localhost") - 1, 0)] for own in names if "localhost" in own}


def _revocations(server: Facts) -> tuple[Revocation, ...]:
    with suppress(ValueError, TypeError, LookupError):
        return vault.revocations(json.loads(server.record.seeds)["revoked"])
    return ()


def _change(
    record: Record, member: Member, before: tuple[str, ...] = (), after: tuple[str, ...] = ()
) -> RecordedChange:
    return RecordedChange(
        revision=record.revision + 1,
        name=member.name,
        address=member.address,
        before=before,
        after=after,
        author=AUTHOR,
    )


def _common(lists: Iterable[Iterable[str]]) -> set[str]:
    sets = [set(addresses) for addresses in lists]
    return set.intersection(*sets) if sets else set()
