"""The cluster's record, which every ZooKeeper server and master keeps, and how its copies are merged.

Copies differ, because a server may be down during a run, and a control machine caches the last one that it saw.

- Revocations, revoked keys, retired ids and other addresses only accumulate, so any two copies can be merged.
- Members come and go, so each copy lists all `changes` of them. A copy is behind another if that one has all its
  changes. If each has a change that the other lacks, they have diverged, and only the operator can say what is right.
"""

from __future__ import annotations

import functools
from collections.abc import Collection, Iterable, Mapping
from dataclasses import field, replace
from pathlib import Path
from typing import Any

from mesosctl.model.origins import Learned
from mesosctl.model.state import ClusterState, is_noted, lines_of, namesakes, route
from mesosctl.model.vault import Issued, Revocation, merge_revocations, unrevoked
from mesosctl.support.frozen import frozen

SERVER_ROLES = frozenset({"zookeeper", "master", "marathon"})
_DEFAULT_USER = "root"


@frozen(kw_only=True)
class Member:
    """A host of the cluster. It is known by `address`, which is its entry in the inventory."""

    name: str
    address: str
    roles: tuple[str, ...]
    host_keys: tuple[str, ...] = ()
    settings: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """Its own keys of the inventory, so that it can still be reached and removed after they were deleted there."""

    @property
    def is_server(self) -> bool:
        return not SERVER_ROLES.isdisjoint(self.roles)

    @property
    def route(self) -> str:
        ssh = self.settings.get("ssh", {})
        return route(self.address, ssh.get("address"), ssh.get("jump"))

    @property
    def user(self) -> str:
        """The account of the operator who stored this revision."""
        return str(self.settings.get("ssh", {}).get("user", _DEFAULT_USER))

    def with_user(self, user: str) -> Member:
        """Defaults and empty sections are not recorded."""
        ssh = {**self.settings.get("ssh", {}), "user": user}
        if user == _DEFAULT_USER:
            del ssh["user"]
        return replace(self, settings={key: value for key, value in {**self.settings, "ssh": ssh}.items() if value})


@frozen(kw_only=True)
class Author:
    """Who changes the record, and when."""

    user: str
    machine: str = ""
    """A random token of the state folder. Jobs of a CI share user and host name, but not what they have seen."""
    time: str = ""


@frozen(kw_only=True)
class RecordedChange:
    """A host has joined, left, or got other roles."""

    revision: int
    name: str
    address: str
    before: tuple[str, ...]
    """Its roles; none if it has joined."""
    after: tuple[str, ...]
    """Its roles; none if it has left."""
    author: Author

    def __str__(self) -> str:
        if not self.before:
            deed = f"added {self.name}"
        elif not self.after:
            deed = f"removed {self.name}"
        else:
            deed = f"gave {self.name} the roles {', '.join(self.after)}"
        return f"{self.author.user} {deed}" + (f" on {self.author.time}" if self.author.time else "")


@frozen(kw_only=True)
class Record:
    id: str
    name: str
    revision: int = 0
    """0 until a server has it."""
    members: tuple[Member, ...] = ()
    changes: tuple[RecordedChange, ...] = ()
    """Since the first revision, the oldest first."""
    learned: Learned = Learned()
    edition: int = 1
    """The edition of the defaults, for inventories that name none. A cluster without any also has 1 here."""
    issued: tuple[Issued, ...] = ()
    revoked: tuple[Revocation, ...] = ()
    revoked_keys: tuple[str, ...] = ()
    """Public SSH keys that no host may accept any more."""
    other_addresses: tuple[str, ...] = ()
    """What else the servers have been configured with: the addresses behind entries, and hosts that were listed but
    never reached. They are not members that an earlier release has added."""

    @property
    def routes(self) -> set[str]:
        """Those of its servers."""
        return {member.route for member in self.members if member.is_server}

    @property
    def roles(self) -> dict[str, tuple[str, ...]]:
        """The roles of each member, by entry."""
        return {member.address: member.roles for member in self.members}


def merge_records(copies: Collection[Record]) -> Record:
    """One record from at least one copy. If they have diverged, it has the members of all sides."""
    ranked = _newest_first(copies)
    newest, heads = ranked[0], _heads(ranked)
    members = {member.address: member for head in reversed(heads) for member in head.members}
    changes = dict.fromkeys(change for head in heads for change in head.changes)
    revoked = merge_revocations(*(copy.revoked for copy in ranked))
    issued = {entry.fingerprint: entry for copy in reversed(ranked) for entry in copy.issued}
    retired = sorted({number for copy in ranked for number in copy.learned.zookeeper.retired})
    return replace(
        newest,
        revision=max(copy.revision for copy in ranked),
        members=by_address(members.values()),
        changes=tuple(sorted(changes, key=lambda change: change.revision)),
        learned=replace(newest.learned, zookeeper=replace(newest.learned.zookeeper, retired=tuple(retired))),
        issued=unrevoked(issued.values(), revoked),
        revoked=revoked,
        revoked_keys=tuple(sorted({key for copy in ranked for key in copy.revoked_keys})),
        other_addresses=tuple(sorted({address for copy in ranked for address in copy.other_addresses})),
    )


def diverged(copies: Collection[Record]) -> list[Record]:
    """The copies that disagree about the members although none is behind another; empty if there are none."""
    heads = _heads(_newest_first(copies))
    return heads if any(head.roles != heads[0].roles for head in heads) else []


def by_address(members: Iterable[Member]) -> tuple[Member, ...]:
    return tuple(sorted(members, key=lambda member: member.address))


def _newest_first(copies: Collection[Record]) -> list[Record]:
    """The text decides between equals, so that every control machine chooses the same."""
    return sorted(set(copies), key=lambda copy: (len(copy.changes), copy.revision, format_record(copy)), reverse=True)


def _heads(ranked: Iterable[Record]) -> list[Record]:
    """The copies that are behind no other."""
    heads: list[Record] = []
    for copy in ranked:
        if not any(set(copy.changes) <= set(head.changes) for head in heads):
            heads.append(copy)
    return heads


def format_record(record: Record) -> str:
    """A single line of JSON."""
    import msgspec  # only here: `validate` does not need it

    return msgspec.json.encode(record, order="deterministic").decode()


@functools.lru_cache(maxsize=16)  # all servers have the same
def parse_record(text: str | bytes) -> Record | None:
    """None if the text is empty or damaged: the other copies then replace it."""
    if not text:
        return None
    import msgspec

    try:
        return msgspec.json.decode(text, type=Record)
    except (msgspec.MsgspecError, ValueError):
        return None


def read_cached(state: ClusterState) -> Record | None:
    """The control machine's copy."""
    return parse_record("".join(lines_of(state.record)))


def known_routes(state: ClusterState) -> set[str]:
    """The routes to the hosts of the cluster that a folder belongs to."""
    record = read_cached(state)
    return {*lines_of(state.members), *(member.route for member in (record.members if record else ()))}


def likeliest_folder(name: str, routes: set[str], inventory: Path) -> ClusterState:
    """The folder of this name that knows most of these hosts. Among equals, the one that the inventory has used."""

    def evidence(state: ClusterState) -> tuple[int, bool, bool]:
        is_imported, is_used = (is_noted(inventory, note) for note in (state.imported, state.inventories))
        return len(known_routes(state) & routes), is_imported, is_used

    return max(namesakes(name), key=evidence)


def folder_with_id(name: str, ids: Collection[str]) -> ClusterState | None:
    """The folder of this name that belongs to one of these clusters."""
    return next((state for state in namesakes(name) if (own := read_cached(state)) and own.id in ids), None)
