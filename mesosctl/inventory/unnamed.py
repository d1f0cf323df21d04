"""The name of a cluster whose inventory has none.

The name selects the cluster's folder on the control machine, with its authority and passwords, so no two clusters may
get the same. It is derived from this machine, the path of the file and the masters. Every command therefore finds the
same name without writing anything, and a copy of the file finds another. The first command that changes the cluster
writes the name into the file, and marks it as taken (`mesosctl.inventory.naming`).
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterable
from itertools import count
from pathlib import Path

from mesosctl.model.state import ClusterState, state_home


def provisional_name(path: Path, masters: Iterable[str]) -> str:
    """The first name for this inventory that no file has been given yet. `masters` are addresses."""
    seed = os.fsencode("\n".join((_machine_id(), os.path.realpath(path), *sorted(masters))))
    names = (f"mesos-{hashlib.sha256(b'%d %s' % (attempt, seed)).hexdigest()[:10]}" for attempt in count())
    return next(name for name in names if not os.path.exists(ClusterState(state_home() / name).members))


def _machine_id() -> str:
    try:
        return Path("/etc/machine-id").read_text(encoding="ascii", errors="replace")
    except OSError:
        return ""
