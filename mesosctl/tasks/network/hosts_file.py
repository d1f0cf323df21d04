"""Writes the names of the cluster's hosts into a block of /etc/hosts, so that the cluster needs no DNS server.

Only names that DNS does not know are written. Debian's line for a host's own name (127.0.1.1) is left alone. It does no
harm, because ZooKeeper and Mesos are configured with IP addresses. For the format, see hosts(5).
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import ANY_SERVICE, Block, Resource
from mesosctl.support.addresses import is_address
from mesosctl.tasks.common import is_in_dns, is_named_after_ssh_only_address
from mesosctl.templates import render

TITLE = "Hosts file"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired block in /etc/hosts. No service needs a restart, because the C library rereads the file."""
    return [Block(path="/etc/hosts", name="hosts", content=_render_block(cluster), reread_by=(ANY_SERVICE,))]


def has_line(host: Host) -> bool:
    """Return whether a host gets a line in /etc/hosts.

    A line needs an IP address, and a name that is not itself an address.

    A name that DNS already resolves gets no line. If DNS later pointed the name to a new address, the line would hide
    that change from all programs on the hosts, including ssh.
    """
    is_resolved = is_in_dns(host) and host.name == host.entry
    is_name = not (is_address(host.name) or is_named_after_ssh_only_address(host))
    return is_address(host.address) and is_name and not is_resolved


@once_per_cluster
def _render_block(cluster: Cluster) -> str:
    """Return the text of the block, or "" if no host needs a line or the inventory turns `hosts_file` off."""
    entries = tuple((node.address, node.name) for node in cluster.hosts if has_line(node))
    return render("etc/hosts", entries=entries) if cluster.hosts_file and entries else ""
