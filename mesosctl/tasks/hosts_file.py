"""The nodes' names: a block of /etc/hosts with every host of the cluster, so that the cluster needs no name server.

The line that Debian gives a host's own name (127.0.1.1) stays: ZooKeeper and Mesos are configured with addresses.
Format: hosts(5).
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import ANY_SERVICE, Block, Resource
from mesosctl.tasks.common import is_address
from mesosctl.templates import render

TITLE = "Hosts file"


class Hosts(NamedTuple):
    entries: tuple[tuple[str, str], ...]
    """An address with its name."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [Block(path="/etc/hosts", name="hosts", content=_names(cluster), reread_by=(ANY_SERVICE,))]


@once_per_cluster
def _names(cluster: Cluster) -> str:
    entries = tuple(
        (node.address, node.name) for node in cluster.hosts if is_address(node.address) and not is_address(node.name)
    )
    return render("etc/hosts", Hosts(entries)) if cluster.hosts_file and entries else ""
