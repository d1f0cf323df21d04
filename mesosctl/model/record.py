"""The cluster record: what a cluster remembers about itself, and how the record's copies are merged.

The record lists the cluster's hosts (its *members*), their roles, and which certificates and SSH keys are revoked. The
hosts with ZooKeeper or a master keep copies of the record. Each machine on which an operator runs mesosctl also caches
a copy, in its state folder for the cluster. Copies can differ, because a cache gets old, and a server may miss an
update.

Most parts of the record, such as the revocations, only ever grow. These parts are merged by taking the union of all
copies.

Members, however, come and go. So each copy also has the history of the membership, `changes`, and copies are compared
like branches in git. A copy is a *head* unless another copy has all of its changes. Two copies have *diverged* if each
has a change that the other lacks. Only the operator can then say which copy is right.

A host's *route* is its address together with the way that SSH takes to the host, such as "10.0.0.1 via bastion".
"""

import functools
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import field, replace
from pathlib import Path
from typing import Any

lazy import msgspec

from mesosctl.model.host import SERVER_ROLES
from mesosctl.model.origins import Learned
from mesosctl.model.state import (
    ClusterState,
    format_route,
    is_inventory_listed,
    list_folders_named,
    read_lines_or_empty,
    state_home,
)
from mesosctl.model.vault import IssuedCertificate, Revocation, drop_revoked, merge_revocations
from mesosctl.support.frozen import frozen

_DEFAULT_USER = "root"


@frozen(kw_only=True)
class Member:
    """A host of the cluster.

    A member is identified by `address`. That field has whatever the inventory lists the host by, which may be an IP
    address, a DNS name or an SSH alias.
    """

    name: str
    address: str
    roles: tuple[str, ...]
    host_keys: tuple[str, ...] = ()
    settings: Mapping[str, Any] = field(default_factory=dict, hash=False)
    """The host's settings from the inventory.

    With these settings, mesosctl can reach and remove the host even after the host has been deleted from the inventory.
    """

    @property
    def is_server(self) -> bool:
        return not SERVER_ROLES.isdisjoint(self.roles)

    @property
    def route(self) -> str:
        ssh = self.settings.get("ssh", {})
        return format_route(self.address, ssh.get("address"), ssh.get("jump"))

    @property
    def user(self) -> str:
        """The SSH user for the host. It comes from the inventory of whichever operator last stored the record."""
        return str(self.settings.get("ssh", {}).get("user", _DEFAULT_USER))

    def with_user(self, user: str) -> Member:
        """Return a copy with another SSH user. The default user and empty sections are left out of `settings`."""
        ssh = {**self.settings.get("ssh", {}), "user": user}
        if user == _DEFAULT_USER:
            del ssh["user"]
        settings = {**self.settings, "ssh": ssh}
        return replace(self, settings={key: value for key, value in settings.items() if value})


@frozen(kw_only=True)
class Author:
    """Who changes the record, and when."""

    user: str
    machine: str = ""
    """A random token that identifies the author's cache of the record.

    The user's name and the machine's name would not identify the cache. CI jobs share both names, but each job has its
    own cache.
    """
    time: str = ""


@frozen(kw_only=True)
class RecordedChange:
    """A change of the membership: a host has joined, left, or got other roles."""

    revision: int
    name: str
    address: str
    before: tuple[str, ...]
    """The host's roles before the change. Empty if the host has joined."""
    after: tuple[str, ...]
    """The host's roles after the change. Empty if the host has left."""
    author: Author

    def __str__(self) -> str:
        if not self.before:
            description = f"added {self.name}"
        elif not self.after:
            description = f"removed {self.name}"
        else:
            description = f"gave {self.name} the roles {', '.join(self.after)}"
        return f"{self.author.user} {description}" + (f" on {self.author.time}" if self.author.time else "")


@frozen(kw_only=True)
class Record:
    """One copy of the cluster record, which is what a cluster remembers about itself, such as its members."""

    id: str
    name: str
    revision: int = 0
    """The version number of the record. It is 0 until the record has been stored on a server."""
    members: tuple[Member, ...] = ()
    changes: tuple[RecordedChange, ...] = ()
    """All changes of the membership since the first revision, the oldest first."""
    learned: Learned = Learned()
    """What was learned from the hosts and is not in the inventory, such as the ZooKeeper ids."""
    edition: int = 1
    """The edition of the defaults that the cluster has had, or 1 if it had none. See `old_defaults.py`."""
    taken_defaults: tuple[str, ...] = ()
    """The keys whose default was replaced after 0.12.0, and about which the operator need not be asked again."""
    issued: tuple[IssuedCertificate, ...] = ()
    """The certificates that were issued to hosts, and have not been revoked."""
    revoked: tuple[Revocation, ...] = ()
    """The hosts that have left the cluster, with their revoked certificates."""
    revoked_keys: tuple[str, ...] = ()
    """Public SSH keys that no host may accept any more."""
    other_addresses: tuple[str, ...] = ()
    """Addresses that appear in the servers' configuration files, but are not the `address` of a member.

    They are of two kinds: the IP addresses of members that the inventory lists by a name, and the addresses of hosts
    that were listed but never reached.
    """
    has_operator_keys: bool | None = None
    """Whether operator keys are installed if the inventory does not say so; see `tasks/ssh/policy.py`.

    None means that no choice was recorded.
    """
    marathon_uses_gpus: bool | None = None
    """Whether Marathon asks for agents with GPUs, or None if that is undecided; see `tasks/marathon/gpus.py`."""

    @property
    def routes(self) -> set[str]:
        """The routes to the cluster's servers. Other members are not included."""
        return {member.route for member in self.members if member.is_server}

    @property
    def roles(self) -> dict[str, tuple[str, ...]]:
        """The roles of each member, by its `address`."""
        return {member.address: member.roles for member in self.members}


def merge_records(copies: Collection[Record]) -> Record:
    """Merge one or more copies into a single record. If they have diverged, the result has the members of all heads."""
    ranked = _sort_newest_first(copies)
    newest, heads = ranked[0], _find_heads(ranked)

    # Where the heads disagree about a member, the newest head wins.
    members = {member.address: member for head in reversed(heads) for member in head.members}
    changes = dict.fromkeys(change for head in heads for change in head.changes)

    # These parts only ever grow, so they are taken from all copies.
    revoked = merge_revocations(*(copy.revoked for copy in ranked))
    issued = {entry.fingerprint: entry for copy in reversed(ranked) for entry in copy.issued}
    retired = sorted({number for copy in ranked for number in copy.learned.zookeeper.retired})

    return replace(
        newest,
        revision=max(copy.revision for copy in ranked),
        members=sort_by_address(members.values()),
        changes=tuple(sorted(changes, key=lambda change: change.revision)),
        learned=replace(newest.learned, zookeeper=replace(newest.learned.zookeeper, retired=tuple(retired))),
        issued=drop_revoked(issued.values(), revoked),
        revoked=revoked,
        revoked_keys=tuple(sorted({key for copy in ranked for key in copy.revoked_keys})),
        other_addresses=tuple(sorted({address for copy in ranked for address in copy.other_addresses})),
    )


def find_diverged_copies(copies: Collection[Record]) -> list[Record]:
    """Return the heads if they disagree about the members or their roles. Otherwise return an empty list."""
    heads = _find_heads(_sort_newest_first(copies))
    return heads if any(head.roles != heads[0].roles for head in heads) else []


def sort_by_address(members: Iterable[Member]) -> tuple[Member, ...]:
    return tuple(sorted(members, key=lambda member: member.address))


def _sort_newest_first(copies: Collection[Record]) -> list[Record]:
    """Return the distinct copies, newest first.

    The copy with more changes counts as newer. Among copies with equally many changes, the higher revision counts as
    newer. Remaining ties are broken by the JSON text, so that every operator's machine chooses the same copy.
    """
    return sorted(set(copies), key=lambda copy: (len(copy.changes), copy.revision, format_record(copy)), reverse=True)


def _find_heads(ranked: Iterable[Record]) -> list[Record]:
    """Return the heads: the copies whose changes are not all contained in another copy.

    `ranked` must be sorted newest first.
    """
    heads: list[Record] = []
    for copy in ranked:
        if not any(set(copy.changes) <= set(head.changes) for head in heads):
            heads.append(copy)
    return heads


def format_record(record: Record) -> str:
    """Return the record as a single line of JSON."""
    fields = msgspec.to_builtins(record, order="deterministic")
    # A choice that has not been made is left out.
    for choice in ("has_operator_keys", "marathon_uses_gpus"):
        if fields[choice] is None:
            del fields[choice]
    if not record.taken_defaults:
        del fields["taken_defaults"]
    return msgspec.json.encode(fields).decode()


# Cached, because all servers usually send the same text.
@functools.lru_cache(maxsize=16)
def parse_record(text: str | bytes) -> Record | None:
    """Parse a record from JSON. Return None if the text is empty or damaged.

    A damaged copy is not an error, because it can be restored from the other copies.
    """
    if not text:
        return None

    try:
        return msgspec.json.decode(text, type=Record)
    except msgspec.MsgspecError, ValueError:
        return None


def read_cached(state: ClusterState) -> Record | None:
    """Return the copy of the record that is cached in this state folder, or None if there is no valid copy."""
    return parse_record("".join(read_lines_or_empty(state.record)))


def list_cached_records() -> Iterator[tuple[ClusterState, Record]]:
    """Yield each state folder on this machine that has a cached record, with that record."""
    for path in sorted(state_home().glob(f"*/{ClusterState(Path()).record.name}")):
        state = ClusterState(path.parent)
        if record := read_cached(state):
            yield state, record


def read_known_routes(state: ClusterState) -> set[str]:
    """Return the routes to all hosts that a state folder knows of, from its `members` file and its cached record."""
    record = read_cached(state)
    return {*read_lines_or_empty(state.members), *(member.route for member in (record.members if record else ()))}


def find_likeliest_folder(name: str, routes: set[str], inventory: Path) -> ClusterState:
    """Return the state folder that most likely belongs to a cluster. Several clusters may have the same name.

    `routes` are the routes to the inventory's hosts. The folder that knows most of these routes wins. In a tie, the
    first choice is a folder that `mesosctl state import` has filled for this inventory. The second choice is a folder
    that this inventory has used before, and among those, one whose cluster has not been reset.
    """

    def score_folder(state: ClusterState) -> tuple[int, bool, bool, bool]:
        # Each of these two files lists paths of inventories.
        is_imported = is_inventory_listed(inventory, state.imported)
        is_used = is_inventory_listed(inventory, state.inventories)
        shared_routes = len(read_known_routes(state) & routes)
        return shared_routes, is_imported, is_used, bool(shared_routes) and is_used and state.record.exists()

    return max(list_folders_named(name), key=score_folder)


def find_folder_with_id(name: str, ids: Collection[str]) -> ClusterState | None:
    """Return the state folder for this cluster name whose cached record has one of `ids`, or None."""
    for state in list_folders_named(name):
        record = read_cached(state)
        if record and record.id in ids:
            return state
    return None
