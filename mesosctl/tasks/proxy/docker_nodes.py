"""The cluster's nodes in Docker's NO_PROXY.

Docker reads the list only at its start, and a restart may end containers. That is too high a price for a host that
joins or leaves, because Docker rarely pulls from a node. So the file always lists all nodes, but a change of nothing
else waits for Docker's next restart.

The declared exceptions come first in the list. A comment in the file says how many of the last entries are nodes.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from mesosctl.model import Cluster
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.common.notes import note
from mesosctl.templates.filters import sh

WAITS = "Docker is not restarted: the change to the nodes in its NO_PROXY waits for its next restart"

_LIST = re.compile(r"""^[^#\n]*\bNO_PROXY=["']?([^"'\s]*)""", re.MULTILINE)
_COUNT = re.compile(r"^# Nodes at the end of NO_PROXY: (\d+)\.", re.MULTILINE)


def exceptions_in(text: str) -> list[str]:
    """The entries of NO_PROXY in one of our files for Docker."""
    match = _LIST.search(text)
    return match[1].split(",") if match and match[1] else []


def differs_only_in_nodes(cluster: Cluster, present: str, desired: str) -> bool:
    """Whether a file for Docker would keep all its settings, except perhaps the nodes."""
    if not cluster.proxy.no_proxy.nodes or _other_settings(present) != _other_settings(desired):
        return False

    entries = exceptions_in(present)
    if count := _COUNT.search(present):
        return tuple(entries[: -int(count[1])]) == no_proxy.declared(cluster)
    return may_add_only_nodes(cluster, entries)  # releases up to 0.5 wrote no comment


def may_add_only_nodes(cluster: Cluster, entries: Sequence[str]) -> bool:
    """Whether a list has the declared exceptions, and after them only what may have been nodes when it was made."""
    declared = no_proxy.declared(cluster)
    has_further_networks = any("/" in entry for entry in entries[len(declared) :])
    return cluster.proxy.no_proxy.nodes and tuple(entries[: len(declared)]) == declared and not has_further_networks


def announcement() -> Resource:
    return note("nodes in Docker's NO_PROXY", WAITS)


def unit_reload(service: str) -> Resource:
    """Without it, the next restart would use the drop-in that systemd has read before."""
    is_loaded = f'[ "$(systemctl show -p NeedDaemonReload {sh(f"{service}.service")})" != NeedDaemonReload=yes ]'
    check = f'[ "$w" = 1 ] && {is_loaded}'  # a dry run has not written the drop-in
    return Command(name="systemd's copy of Docker's drop-in", check=check, apply="systemctl daemon-reload")


def _other_settings(text: str) -> list[str]:
    """The lines without comments, and without the value of NO_PROXY."""
    return [line for line in _LIST.sub("NO_PROXY=", text).splitlines() if line and not line.startswith("#")]
