"""The nodes' names: a block of /etc/hosts with the hosts that no name server knows, so that the cluster needs none.

The line that Debian gives a host's own name (127.0.1.1) stays: ZooKeeper and Mesos are configured with addresses.
Format: hosts(5).
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import ANY_SERVICE, Block, Resource
from mesosctl.support.addresses import is_address
from mesosctl.tasks.common import is_in_dns, is_named_after_foreign_address
from mesosctl.templates import render

TITLE = "Hosts file"


class Hosts(NamedTuple):
    entries: tuple[tuple[str, str], ...]
    """An address with its name."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return [Block(path="/etc/hosts", name="hosts", content=_names(cluster), reread_by=(ANY_SERVICE,))]


def has_line(host: Host) -> bool:
    """A name that the hosts already resolve gets none: it would hide a new address from them, and from root's ssh."""
    is_resolved = is_in_dns(host) and host.name == host.entry
    is_name = not (is_address(host.name) or is_named_after_foreign_address(host))
    return is_address(host.address) and is_name and not is_resolved


@once_per_cluster
def _names(cluster: Cluster) -> str:
    entries = tuple((node.address, node.name) for node in cluster.hosts if has_line(node))
    return render("etc/hosts", Hosts(entries)) if cluster.hosts_file and entries else ""
