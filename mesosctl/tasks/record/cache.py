"""Caches the cluster record on the machine that runs mesosctl, for commands that work without contacting a host.

The cache is in the cluster's local *state folder*. All functions raise MesosctlError if the folder cannot be read or
written.
"""

import os
import re
import secrets
from collections.abc import Callable, Mapping
from dataclasses import replace
from itertools import chain
from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, folders, learned
from mesosctl.model.known_hosts import SYSTEM_ROUTE_COMMENT, KnownHosts, format_known_hosts_name, merge_lines
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.record import (
    Record,
    find_diverged_copies,
    find_folder_with_id,
    format_record,
    list_cached_records,
    merge_records,
    read_cached,
    read_known_routes,
)
from mesosctl.model.state import ClusterState, list_folders_named, read_lines_or_empty
from mesosctl.security import users, vault
from mesosctl.tasks.record import certificates, members, recall

RouteCheck = Callable[[Host], bool]
"""A function that returns whether the system's ssh_config has set the user or the route for a host."""


def refresh_from_servers(cluster: Cluster, facts: Mapping[str, Facts], has_system_route: RouteCheck) -> None:
    """Update the state folder with the record, accounts and passwords that the servers have now.

    Changes that the present run is only planning to make are not stored.
    """
    state = ClusterState(cluster.state_dir)
    copies = recall.list_known_records(cluster, facts)
    if not recall.list_server_records(cluster, facts):
        # Hosts that start afresh get today's defaults, and the inventory is read with the cached edition.
        if copies and cluster.record and copies[0].edition != cluster.record.edition:
            store_record(cluster, replace(copies[0], edition=cluster.record.edition), has_system_route)
        return

    # Two copies of the record have diverged if each has a change that the other lacks. The cached copy is then kept as
    # it is, because it may be the only evidence of the conflict.
    if not find_diverged_copies(copies):
        newest = max(copies, key=lambda copy: (len(copy.changes), copy.revision))
        store_record(cluster, newest, has_system_route)
    users.store_users(cluster)

    # Merge the hosts' secrets into the local vault only if the vault is known not to conflict with the hosts: either
    # the hosts trust no CA yet, or they trust one of the vault's CAs. Otherwise the vault may belong to another
    # cluster.
    trusted_cas = {authority for host in facts.values() for authority in host.identity.authorities}
    if cluster.vault and (not trusted_cas or not trusted_cas.isdisjoint(cluster.vault.authorities)):
        with lock_state_folder(state):
            stored = vault.read(state)
            current = certificates.merge_current_vault(cluster, stored, facts)
            if current and current != stored:
                vault.write(state, current)


def store_record(cluster: Cluster, record: Record, has_system_route: RouteCheck) -> None:
    """Cache a revision of the record that is already on a server, and add the members' SSH host keys to known_hosts.

    The inventory's path is also added to the list of inventories that use this state folder.
    """
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        if read_cached(state) != record:
            write_private(state.learned, learned.format_learned(record.learned))
            write_private(state.record, f"{format_record(record)}\n")
        _append_missing_lines(
            state.known_hosts, _list_missing_host_keys(cluster, record, KnownHosts(state.known_hosts), has_system_route)
        )
        _append_missing_lines(state.inventories, [os.path.realpath(cluster.path)])
        # `mesosctl state import` leaves this marker file. The marker is valid only until mesosctl next contacts the
        # cluster, which has now happened.
        state.imported.unlink(missing_ok=True)
        state.superseded.unlink(missing_ok=True)  # a former name's folder is in use again


def adopt_recorded_name(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster | None:
    """Return the cluster under the name that its servers have recorded, or None if it keeps its present name.

    This applies only if the inventory has no name, and its servers are exactly the servers in the record. Servers are
    compared by their *routes*. A route is a server's address together with the way to reach the server over SSH.

    The returned cluster uses the state folder for the recorded name. Once the record is stored in that folder, later
    commands find the name there when they load the inventory.
    """
    server_records = recall.list_server_records(cluster, facts) if cluster.origins.is_unnamed else []
    record = merge_records(server_records) if server_records else None
    if not record or record.name == cluster.name or record.routes != folders.server_routes(cluster):
        return None
    # The name comes from a host and becomes part of a local path, so it must not contain anything like `../`.
    if not re.fullmatch(r"\w[\w.-]*", record.name):
        return None

    # Prefer a folder that already has this cluster's record. Otherwise take the first unused folder among NAME, NAME+2,
    # NAME+3 and so on.
    candidates = chain(list_folders_named(record.name)[:1], folders.generate_further_folders(record.name))
    unused = (state for state in candidates if not (read_known_routes(state) or state.secrets.exists()))
    state = find_folder_with_id(record.name, [record.id]) or next(unused)
    return replace(cluster, name=record.name, state_dir=state.folder)


def copy_host_keys(source: ClusterState, target: ClusterState) -> None:
    """Copy the trusted SSH host keys to the state folder that the cluster uses from now on.

    The record has neither the bastions' keys nor the comments that choose each host's route, so whole lines are copied.
    A host that the target folder already knows keeps its line.
    """
    if source.folder == target.folder:
        return
    with lock_state_folder(target):
        lines = merge_lines(read_lines_or_empty(target.known_hosts), read_lines_or_empty(source.known_hosts))
        _append_missing_lines(target.known_hosts, lines)


def store_learned(cluster: Cluster) -> None:
    """Store the values that mesosctl has learned from the hosts, such as addresses and ZooKeeper ids.

    Commands that contact no host read these values from the state folder.
    """
    state = ClusterState(cluster.state_dir)
    if learned.read(state) != cluster.origins.learned:
        with lock_state_folder(state):
            write_private(state.learned, learned.format_learned(cluster.origins.learned))


def delete_record(cluster: Cluster) -> None:
    """Delete the cached record after a reset of all hosts, so that another cluster can use the same name.

    The folders of the cluster's former names lose their copies too, or they would pass for a second cluster.
    """
    own = ClusterState(cluster.state_dir)
    copies = (state for state, record in list_cached_records() if cluster.record and record.id == cluster.record.id)
    for state in {own, *copies}:
        with lock_state_folder(state):
            state.record.unlink(missing_ok=True)
            state.superseded.unlink(missing_ok=True)


def read_machine_token(cluster: Cluster, *, create: bool = False) -> str:
    """Return the random token that identifies this machine as the author of changes in the record.

    If the machine has no token yet, generate a token if `create` is true, and otherwise return "".
    """
    state = ClusterState(cluster.state_dir)
    if create and not read_lines_or_empty(state.machine):
        with lock_state_folder(state):
            write_private(state.machine, f"{secrets.token_hex(8)}\n")
    return "".join(read_lines_or_empty(state.machine))


def _list_missing_host_keys(
    cluster: Cluster, record: Record, known: KnownHosts, has_system_route: RouteCheck
) -> list[str]:
    """Return the lines to add to known_hosts. A key that this machine already has for a host is never replaced."""
    # Skip hosts whose SSH host keys are given ("pinned") in the inventory. If such a key were also in known_hosts, it
    # would stay there after the operator corrects the inventory, and error messages would point to the wrong file.
    pinned = {host.entry for host in cluster.hosts if host.has_pinned_keys}
    hosts_by_entry = {host.entry: host for host in cluster.hosts}

    # The record stores the entry as `member.address`.
    lines = []
    for member in record.members:
        names = dict.fromkeys((member.address, member.name))
        port = int(member.settings.get("ssh", {}).get("port", 22))
        if not member.host_keys or member.address in pinned or any(known.entries(name, port) for name in names):
            continue

        # Until now, this host has followed the system's ssh_config. A key without the comment would end that.
        host = hosts_by_entry.get(member.address) or members.build_host(cluster, member)
        comment = f" {SYSTEM_ROUTE_COMMENT}" if has_system_route(host) else ""
        # Store the key under the member's address, not under its name. Another version of the inventory may give that
        # name to a different host.
        lines += [f"{format_known_hosts_name(member.address, port)} {key}{comment}" for key in member.host_keys]
    return lines


def _append_missing_lines(path: Path, lines: list[str]) -> None:
    present = read_lines_or_empty(path)
    if added := [line for line in lines if line not in present]:
        write_private(path, "".join(f"{line}\n" for line in (*present, *added)))
