"""Keeps the control machine's copy of the cluster record, for commands that ask no server.

All functions raise MesosctlError if the state folder cannot be read or written.
"""

from __future__ import annotations

import os
import re
import secrets
from collections.abc import Mapping
from dataclasses import replace
from itertools import chain
from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.model import Cluster, folders, learned
from mesosctl.model.known_hosts import KnownHosts, known_name
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.record import (
    Record,
    diverged,
    folder_with_id,
    format_record,
    known_routes,
    merge_records,
    read_cached,
)
from mesosctl.model.state import ClusterState, lines_of, namesakes
from mesosctl.security import users, vault
from mesosctl.tasks.record import certificates, recall


def refresh(cluster: Cluster, facts: Mapping[str, Facts]) -> None:
    """Store the record, users and passwords that the servers have now. Nothing that a run only plans is stored."""
    if not recall.list_server_records(cluster, facts):
        return

    state, copies = ClusterState(cluster.state_dir), recall.list_known_records(cluster, facts)
    if not diverged(copies):  # the cached copy may be the only evidence of that
        keep(cluster, max(copies, key=lambda copy: (len(copy.changes), copy.revision)))
    users.keep(cluster)

    # The vault is updated only if the hosts trust this machine's CA, or none yet. It may be another cluster's.
    trusted = {authority for host in facts.values() for authority in host.identity.authorities}
    if cluster.vault and (not trusted or trusted & set(cluster.vault.authorities)):
        with state_folder(state):
            stored = vault.read(state)
            current = certificates.merge_current_vault(cluster, stored, facts)
            if current and current != stored:
                vault.write(state, current)


def keep(cluster: Cluster, record: Record) -> None:
    """Store a revision that a server has, and add its members' SSH host keys to this machine's known_hosts."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        if read_cached(state) != record:
            write_private(state.learned, learned.as_text(record.learned))
            write_private(state.record, f"{format_record(record)}\n")
        _add_lines(state.known_hosts, _list_missing_host_keys(cluster, record, KnownHosts(state.known_hosts)))
        _add_lines(state.inventories, [os.path.realpath(cluster.path)])
        state.imported.unlink(missing_ok=True)


def adopt_recorded_name(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster | None:
    """Return the cluster with the name that its servers record and that name's folder, or None if it keeps its own.

    This applies to an inventory without a name that lists exactly the servers of an existing cluster. Once the record
    is stored in that folder, loading the inventory finds the name.
    """
    found = recall.list_server_records(cluster, facts) if cluster.origins.is_unnamed else []
    record = merge_records(found) if found else None
    if not record or record.name == cluster.name or record.routes != folders.server_routes(cluster):
        return None
    if not re.fullmatch(r"\w[\w.-]*", record.name):
        return None

    candidates = chain(namesakes(record.name)[:1], folders.further(record.name))
    unused = (state for state in candidates if not (known_routes(state) or state.secrets.exists()))
    state = folder_with_id(record.name, [record.id]) or next(unused)
    return replace(cluster, name=record.name, state_dir=state.folder)


def remember(cluster: Cluster) -> None:
    """Store the addresses, ZooKeeper ids and other findings of `resolve_cluster`, for commands that ask no host."""
    state = ClusterState(cluster.state_dir)
    if learned.read(state) != cluster.origins.learned:
        with state_folder(state):
            write_private(state.learned, learned.as_text(cluster.origins.learned))


def forget(cluster: Cluster) -> None:
    """Delete the cached record after a reset of all hosts, so that another cluster can have the name."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        state.record.unlink(missing_ok=True)


def machine(cluster: Cluster, *, create: bool = False) -> str:
    """Return this machine's token for `Author.machine`, or "" if it has never changed the record."""
    state = ClusterState(cluster.state_dir)
    if create and not lines_of(state.machine):
        with state_folder(state):
            write_private(state.machine, f"{secrets.token_hex(8)}\n")
    return "".join(lines_of(state.machine))


def _list_missing_host_keys(cluster: Cluster, record: Record, known: KnownHosts) -> list[str]:
    """Return the lines to add to known_hosts. A key that this machine already has for a host is never replaced."""
    # A copy of a pinned key would outlive a correction of the inventory, and messages would name the wrong place.
    pinned = {host.entry for host in cluster.hosts if host.has_pinned_keys}
    lines = []
    for member in record.members:
        names = dict.fromkeys((member.address, member.name))
        port = int(member.settings.get("ssh", {}).get("port", 22))
        if member.address not in pinned and not any(known.entries(name, port) for name in names):
            # Not under its name, which a copy of the inventory gives to another host.
            lines += [f"{known_name(member.address, port)} {key}" for key in member.host_keys]
    return lines


def _add_lines(path: Path, lines: list[str]) -> None:
    present = lines_of(path)
    if added := [line for line in lines if line not in present]:
        write_private(path, "".join(f"{line}\n" for line in (*present, *added)))
