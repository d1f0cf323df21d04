"""Moves a cluster to a new state folder if its present folder belongs to another cluster with the same name.

mesosctl finds the folder by the cluster's name, so two clusters with the same name start out with the same folder.

To tell which cluster owns the folder, this module compares the folder with `facts`. Servers are compared by their
*routes*. A route is a server's address together with the way to reach the server over SSH.
"""

import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.model import Cluster, folders
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.record import find_folder_with_id, read_cached
from mesosctl.model.state import ClusterState, is_inventory_listed, list_folders_named, read_lines_or_empty
from mesosctl.security import vault
from mesosctl.shared.durable_folders import sync_folder
from mesosctl.tasks import identity
from mesosctl.tasks.record import recall
from mesosctl.tasks.ssh.keys import extract_key


def find_foreign_servers(cluster: Cluster, facts: Mapping[str, Facts]) -> set[str]:
    """If the state folder belongs to another cluster, return that cluster's servers. Otherwise return an empty set.

    The function uses the best evidence that the folder has. That is the cached record, or else the folder's list of
    servers, or else the host names in the folder's certificates.
    """
    state = ClusterState(cluster.state_dir)
    # `lost_hosts` are servers that were replaced while they were down. They still count as this cluster's.
    own_routes = {*folders.server_routes(cluster), *cluster.lost_hosts}
    if cached := read_cached(state):
        is_ours = cached.id in _collect_cluster_ids(cluster, facts) or bool(cached.routes & own_routes)
        return set() if is_ours else cached.routes

    if any(identity.own_addresses(host) for host in facts.values()):
        # A host has `own_addresses` only if it has been installed before. The folder has no record all the same, so the
        # folder comes from an old release of mesosctl that kept no records. The list of servers in such a folder proves
        # nothing, because all of them may have been replaced since.
        return set()

    if listed_servers := set(read_lines_or_empty(state.members)):
        return set() if listed_servers & own_routes else listed_servers

    certified = _read_certified_servers(state) if cluster.vault else set()
    own_aliases = {alias for host in cluster.hosts for alias in host.aliases}
    return set() if certified & own_aliases else certified


def _read_certified_servers(state: ClusterState) -> set[str]:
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


def may_belong_to_other_cluster(cluster: Cluster) -> bool:
    """Return whether the state folder looks like another cluster's, judging only by the inventory.

    If so, the caller must gather the hosts' facts to be sure.
    """
    return bool(find_foreign_servers(cluster, {}))


def is_being_rebuilt(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the operator is rebuilding a lost cluster on new hosts.

    That is the case if no host has been installed before, and `mesosctl state import` was run for this inventory. The
    import lists the inventory's path in the file `imported`, and `is_inventory_listed` looks for the path there.
    """
    are_new = not any(host.identity.record or identity.own_addresses(host) for host in facts.values())
    return are_new and is_inventory_listed(cluster.path, ClusterState(cluster.state_dir).imported)


def must_move(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Return whether the cluster needs another state folder, because the present folder belongs to another cluster.

    A cluster that is being rebuilt has new servers, so its imported folder also looks like another cluster's. Such a
    cluster keeps the folder, unless the folder has so far been used only with other inventories.
    """
    state = ClusterState(cluster.state_dir)
    if not (recall.select_server_facts(cluster, facts) and find_foreign_servers(cluster, facts)):
        return False

    cached = read_cached(state)
    unreached_routes = folders.collect_routes(host for host in cluster.hosts if host.name not in facts)
    if cached and any(member.route in unreached_routes for member in cached.members):
        # A member of the cached record has not answered. That member's cluster id might show that the folder belongs to
        # this cluster after all.
        return False

    may_inherit = not state.inventories.exists() or is_inventory_listed(cluster.path, state.inventories)
    return not (may_inherit and is_being_rebuilt(cluster, facts))


def move_to_own_folder(cluster: Cluster, facts: Mapping[str, Facts]) -> Path:
    """Give the cluster its own state folder, and return its path. Raise MesosctlError if it cannot be written.

    If a folder with the hosts' cluster id already exists, that folder is used. Otherwise a new folder is created. The
    list of the cluster's servers is written into the folder. Later commands choose the folder by comparing that list
    with the inventory.
    """
    servers = "".join(f"{server}\n" for server in sorted(folders.server_routes(cluster)))
    base_folder = list_folders_named(cluster.name)[0]  # NAME, as opposed to NAME+2, NAME+3 and so on
    with lock_state_folder(base_folder):
        if existing := find_folder_with_id(cluster.name, _collect_cluster_ids(cluster, facts)):
            write_private(existing.members, servers)
            return existing.folder

        target = next(
            state.folder for state in folders.generate_further_folders(cluster.name) if not state.folder.exists()
        )
        # Build the folder elsewhere and rename it, so that it appears complete or not at all.
        with tempfile.TemporaryDirectory(dir=target.parent, prefix=".") as scratch:
            new = ClusterState(Path(scratch) / target.name)
            new.folder.mkdir(mode=0o700)
            for path in filter(Path.exists, _list_files_to_copy(cluster, facts)):
                write_private(new.folder / path.name, path.read_bytes())
            write_private(new.members, servers)
            new.folder.rename(target)
        sync_folder(target.parent)
        return target


def _list_files_to_copy(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Path]:
    """Yield the paths in the old state folder that belong to this cluster too. The files need not exist.

    Secrets are copied only if the hosts already use them. The vault (the CA and the passwords) is copied if the hosts
    trust its CA. The SSH keys are copied if the hosts accept the operator's key.

    A cluster that is being rebuilt always gets the vault, the users and Marathon's secret keys, because they were
    imported for it.
    """
    state, rebuilt = ClusterState(cluster.state_dir), is_being_rebuilt(cluster, facts)
    trusted_cas = {authority for host in facts.values() for authority in host.identity.authorities}
    accepted_ssh_keys = {
        extract_key(line) for host in facts.values() for lines in host.ssh.operator_keys.values() for line in lines
    }

    yield state.known_hosts
    if rebuilt:
        yield from (state.users, state.secret_keys)
    if rebuilt or (cluster.vault and trusted_cas & set(cluster.vault.authorities)):
        yield from (state.secrets, state.authorities, state.password)
    if extract_key(cluster.keys.operator_public) in accepted_ssh_keys:
        yield from (state.operator_key, state.operator_public, state.borrowed_key)
        yield from (state.node_key, state.node_public, state.replaced_keys)


def _collect_cluster_ids(cluster: Cluster, facts: Mapping[str, Facts]) -> set[str]:
    """Return every cluster id that the hosts have reported."""
    ids = {host.identity.record.id for host in facts.values() if host.identity.record}
    return ids | {copy.id for copy in recall.list_server_records(cluster, facts)}
