"""Derives a name for a cluster whose inventory has none.

The name selects the cluster's state folder on the machine that runs mesosctl. That folder holds the cluster's CA and
passwords, so no two clusters may get the same name. The name is a hash of this machine's id, the inventory's path and
the masters' addresses. Every command therefore arrives at the same name without storing anything, while a copy of the
inventory gets a different name.

The first command that changes the cluster writes the name into the inventory. If the operator later deletes that line,
the inventory's path and masters still lead to the same cluster.
"""

import hashlib
import os
from collections.abc import Iterable
from itertools import count
from pathlib import Path

from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState, read_lines_or_empty, state_home


def derive_provisional_name(path: Path, masters: Iterable[str]) -> str:
    """Return the name that the inventory at `path` had before, or else a new name that no other cluster has.

    `masters` are the addresses of the masters in that inventory.
    """
    addresses = sorted(masters)
    real_path = os.path.realpath(path)

    # Look for a cluster that was used with this file, and that has one of these masters among its servers. Each state
    # folder has a file with the paths of the cluster's inventories, and a cached "record" of the cluster's hosts.
    list_name = ClusterState(Path()).inventories.name
    for inventory_list in sorted(state_home().glob(f"*/{list_name}")):
        if real_path not in read_lines_or_empty(inventory_list):
            continue
        record = read_cached(ClusterState(inventory_list.parent))
        if record and any(member.is_server and member.address in addresses for member in record.members):
            # The folders of several clusters with the same name are NAME, NAME+2 and so on.
            return inventory_list.parent.name.partition("+")[0]

    # Otherwise derive a name. The hash includes a counter. If the name already belongs to another cluster, try again
    # with the counter's next value.
    seed = os.fsencode("\n".join((_read_machine_id(), real_path, *addresses)))
    names = (f"mesos-{hashlib.sha256(b'%d %s' % (attempt, seed)).hexdigest()[:10]}" for attempt in count())
    return next(name for name in names if not _has_other_servers(ClusterState(state_home() / name), addresses))


def _has_other_servers(state: ClusterState, masters: list[str]) -> bool:
    """Return whether a state folder belongs to a cluster that has none of these masters among its servers."""
    # The first command that changes a cluster writes the file `members`, to mark the name as taken. Each of its lines
    # begins with the address of a server.
    servers = {line.partition(" ")[0] for line in read_lines_or_empty(state.members)}
    return bool(servers) and servers.isdisjoint(masters)


def _read_machine_id() -> str:
    try:
        return Path("/etc/machine-id").read_text(encoding="ascii", errors="replace")
    except OSError:
        return ""
