"""The name of a cluster whose inventory has none.

The name selects the cluster's folder on the control machine, with its authority and passwords, so no two clusters may
get the same. It is derived from this machine, the path of the file and the masters. Every command therefore finds the
same name without writing anything, and a copy of the file finds another. The first command that changes the cluster
writes the name into the file, and marks it as taken (`mesosctl.inventory.naming`). If the file loses that line again,
its path and its masters lead back to the cluster.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterable
from itertools import count
from pathlib import Path

from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState, lines_of, state_home


def provisional_name(path: Path, masters: Iterable[str]) -> str:
    """The name that this inventory has had, or else the first that no file has been given. `masters` are addresses."""
    addresses, place = sorted(masters), os.path.realpath(path)
    for noted in sorted(state_home().glob(f"*/{ClusterState(Path()).inventories.name}")):
        record = read_cached(ClusterState(noted.parent)) if place in lines_of(noted) else None
        if record and any(member.is_server and member.address in addresses for member in record.members):
            return noted.parent.name.partition("+")[0]
    seed = os.fsencode("\n".join((_machine_id(), place, *addresses)))
    names = (f"mesos-{hashlib.sha256(b'%d %s' % (attempt, seed)).hexdigest()[:10]}" for attempt in count())
    return next(name for name in names if not _has_other_servers(ClusterState(state_home() / name), addresses))


def _has_other_servers(state: ClusterState, masters: list[str]) -> bool:
    servers = {route.partition(" ")[0] for route in lines_of(state.members)}
    return bool(servers) and servers.isdisjoint(masters)


def _machine_id() -> str:
    try:
        return Path("/etc/machine-id").read_text(encoding="ascii", errors="replace")
    except OSError:
        return ""
