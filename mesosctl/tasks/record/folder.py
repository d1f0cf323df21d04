"""Gives a cluster a folder of its own on the control machine, once its hosts show that it has a namesake's.

Secrets go along only if the hosts already have them, or if they were imported for this inventory.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.model import Cluster, folders
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.record import folder_with_id, read_cached
from mesosctl.model.state import ClusterState, is_noted, lines_of, namesakes
from mesosctl.shared.durable_folders import sync_folder
from mesosctl.tasks import identity
from mesosctl.tasks.earlier_releases import without_record
from mesosctl.tasks.record import recall
from mesosctl.tasks.ssh.keys import key_of


def other_servers(cluster: Cluster, facts: Mapping[str, Facts]) -> set[str]:
    """The servers of the cluster that the folder belongs to; none if that is this one, or if it is unused."""
    state = ClusterState(cluster.state_dir)
    own = {*folders.server_routes(cluster), *cluster.lost_hosts}
    if cached := read_cached(state):
        return set() if cached.id in _ids(cluster, facts) or cached.routes & own else cached.routes
    if any(identity.own_addresses(host) for host in facts.values()):
        return set()  # the folder is from before the record, and the servers may all have changed since
    if named := set(lines_of(state.members)):
        return set() if named & own else named
    certified = without_record.certified_servers(state) if cluster.vault else set()
    return set() if certified & {alias for host in cluster.hosts for alias in host.aliases} else certified


def is_in_doubt(cluster: Cluster) -> bool:
    """Whether only the hosts can tell if the folder is this cluster's."""
    return bool(other_servers(cluster, {}))


def is_rebuilt(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether the hosts are new, and the folder's secrets were imported for their inventory."""
    are_new = not any(host.identity.record or identity.own_addresses(host) for host in facts.values())
    return are_new and is_noted(cluster.path, ClusterState(cluster.state_dir).imported)


def must_move(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether the folder is another cluster's. A rebuilt one inherits it, unless it belongs to other inventories."""
    state = ClusterState(cluster.state_dir)
    if not (recall.select_server_facts(cluster, facts) and other_servers(cluster, facts)):
        return False
    cached, silent = read_cached(state), folders.routes(host for host in cluster.hosts if host.name not in facts)
    if cached and any(member.route in silent for member in cached.members):
        return False  # that member might have the folder's id
    may_inherit = not state.inventories.exists() or is_noted(cluster.path, state.inventories)
    return not (may_inherit and is_rebuilt(cluster, facts))


def move(cluster: Cluster, facts: Mapping[str, Facts]) -> Path:
    """Make the inventory lead to the folder with its hosts' id, or to a new one. Raises MesosctlError."""
    servers = "".join(f"{server}\n" for server in sorted(folders.server_routes(cluster)))
    with state_folder(namesakes(cluster.name)[0]):
        if own := folder_with_id(cluster.name, _ids(cluster, facts)):
            write_private(own.members, servers)
            return own.folder
        target = next(state.folder for state in folders.further(cluster.name) if not state.folder.exists())
        with tempfile.TemporaryDirectory(dir=target.parent, prefix=".") as scratch:  # it appears whole, or not at all
            new = ClusterState(Path(scratch) / target.name)
            new.folder.mkdir(mode=0o700)
            for path in filter(Path.exists, _taken_along(cluster, facts)):
                write_private(new.folder / path.name, path.read_bytes())
            write_private(new.members, servers)
            new.folder.rename(target)
        sync_folder(target.parent)
        return target


def _taken_along(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Path]:
    state, rebuilt = ClusterState(cluster.state_dir), is_rebuilt(cluster, facts)
    trusted = {authority for host in facts.values() for authority in host.identity.authorities}
    accepted = {key_of(line) for host in facts.values() for lines in host.ssh.operator_keys.values() for line in lines}
    yield state.known_hosts
    if rebuilt:
        yield from (state.users, state.secret_keys)
    if rebuilt or (cluster.vault and trusted & set(cluster.vault.authorities)):
        yield from (state.secrets, state.authorities, state.password)
    if key_of(cluster.keys.operator_public) in accepted:
        yield from (state.operator_key, state.operator_public, state.borrowed_key)
        yield from (state.node_key, state.node_public, state.replaced_keys)


def _ids(cluster: Cluster, facts: Mapping[str, Facts]) -> set[str]:
    ids = {host.identity.record.id for host in facts.values() if host.identity.record}
    return ids | {copy.id for copy in recall.list_server_records(cluster, facts)}
