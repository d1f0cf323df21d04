"""Decides on which agents the tasks' ports are private, which ports that covers, and who may still connect to them.

`task_port_filter` enforces these decisions. `check` and the commands that deploy an app report them.
"""

from collections.abc import Iterable, Iterator
from ipaddress import ip_address, ip_network

from mesosctl.model import DeclaredCluster, FirewallMode, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.task_ports import ALWAYS
from mesosctl.support.addresses import is_address
from mesosctl.tasks import ports
lazy from mesosctl.facts import Facts

PRIVATE_NETWORKS = (
    *("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16"),
    *("fc00::/7", "fe80::/10"),
)
"""Python's `is_private` does not fit. It leaves out 100.64.0.0/10, which VPNs such as Tailscale use."""
_PARSED_PRIVATE_NETWORKS = tuple(map(ip_network, PRIVATE_NETWORKS))
_WEB_PORTS = (80, 443)
"""An inventory offers these ports to tasks in order to serve the public, so they stay open."""


def is_public_address(text: str) -> bool:
    """Return whether a text is an IP address that is neither in a private network nor a loopback address."""
    if not is_address(text):
        return False
    address = ip_address(text)
    return not (address.is_loopback or any(address in network for network in _PARSED_PRIVATE_NETWORKS))


def find_public_address(host: Host, facts: Facts) -> str:
    """Return one of the host's public addresses, or "".

    The address for SSH counts too, because a cloud may forward all ports from there to a private address.
    """
    own_addresses = (interface.ip for interface in facts.firewall.interfaces if interface.faces_outward)
    candidates = (host.ip, *own_addresses, host.ssh.address or host.entry)
    return next(filter(is_public_address, candidates), "")


def should_be_private(cluster: DeclaredCluster, host: Host, facts: Facts) -> bool:
    """Return whether the inventory asks for private task ports on this host."""
    if not (cluster.task_ports.private and list_private_ranges(cluster, host)):
        return False
    return cluster.task_ports.private == ALWAYS or bool(find_public_address(host, facts))


def describe_obstacle(cluster: DeclaredCluster, facts: Facts) -> str:
    """Return why mesosctl cannot filter a host's task ports, or "" if it can."""
    if cluster.firewall is not FirewallMode.MANAGED:
        return "the firewall is unmanaged"
    return "" if facts.init == "systemd" else "the host has no systemd"


def is_filtered(cluster: DeclaredCluster, host: Host, facts: Facts) -> bool:
    """Return whether `bootstrap` gives this host the rules for private task ports."""
    return should_be_private(cluster, host, facts) and not describe_obstacle(cluster, facts)


def list_private_ranges(cluster: DeclaredCluster, host: Host) -> list[range]:
    """Return the ports that a host offers to tasks, without 80, 443 and the ports of sshd and the host's services."""
    return remove_ports(list_unshared_ranges(cluster, host), _WEB_PORTS)


def list_unshared_ranges(cluster: DeclaredCluster, host: Host) -> list[range]:
    """Return the ports that a host offers to tasks, without the ports of sshd and the host's services."""
    services = (*ports.list_listening_ports(cluster, host), *ports.list_service_ports(cluster, host))
    ranges = [_to_range(port) for port in ports.list_task_ports(cluster, host)]
    return _remove_ranges(ranges, map(_to_range, services))


def remove_ports(ranges: list[range], numbers: Iterable[int]) -> list[range]:
    """Return the parts of the ranges that remain without these ports."""
    return _remove_ranges(ranges, (range(number, number + 1) for number in numbers))


def _remove_ranges(ranges: list[range], gaps: Iterable[range]) -> list[range]:
    for gap in gaps:
        ranges = [part for whole in ranges for part in _cut_out(whole, gap)]
    return ranges


def _to_range(port: ports.Port) -> range:
    return range(port.number, max(port.number, port.last) + 1)


def _cut_out(whole: range, gap: range) -> Iterator[range]:
    """Yield the parts of `whole` that lie below and above `gap`, unless they are empty."""
    below = range(whole.start, min(whole.stop, gap.start))
    above = range(max(whole.start, gap.stop), whole.stop)
    yield from filter(None, (below, above))


def format_ranges(ranges: Iterable[range]) -> str:
    """Return a text such as `8000, 31000-32000`."""
    return ", ".join(f"{part.start}-{part[-1]}" if len(part) > 1 else str(part.start) for part in ranges)


@once_per_cluster
def list_admitted_networks(cluster: DeclaredCluster) -> tuple[str, ...]:
    """Return the networks and addresses that may connect to private task ports.

    Hosts with private addresses are not listed, so that adding such a host changes nothing on the agents.
    """
    addresses = (ip for host in cluster.hosts for ip in (host.ip, *(host.place.further_ips if host.place else ())))
    public = {str(ip_address(ip.partition("%")[0])) for ip in addresses if is_public_address(ip)}
    return (*PRIVATE_NETWORKS, *cluster.task_ports.allowed_networks, *sorted(public))


def describe_admitted(cluster: DeclaredCluster) -> str:
    """Return who may connect to private task ports, in words for the operator."""
    if cluster.task_ports.allowed_networks:
        return "the cluster's hosts, private networks and task_ports.allowed_networks"
    return "the cluster's hosts and private networks"


def describe_public_endpoints(cluster: DeclaredCluster, endpoints: Iterable[str]) -> str:
    """Return who can connect to the tasks at these `HOST:PORT`, if any is a private port at a public address, or ""."""
    if not cluster.task_ports.private:
        return ""
    example = next((endpoint for endpoint in endpoints if _is_private_port_in_public(cluster, endpoint)), "")
    if not example:
        return ""

    if cluster.firewall is not FirewallMode.MANAGED:
        return f"{example} is open to everybody unless your own firewall blocks it, because `firewall` is unmanaged"
    return (
        f"{example} admits only {describe_admitted(cluster)}; to reach the app from elsewhere, publish it on the "
        "ingress, or add your network to task_ports.allowed_networks"
    )


def _is_private_port_in_public(cluster: DeclaredCluster, endpoint: str) -> bool:
    address, _, port = endpoint.rpartition(":")
    for host in cluster.with_role(Role.AGENT):
        if address.strip("[]") in host.aliases and is_public_address(host.ip):
            return any(int(port) in part for part in list_private_ranges(cluster, host))
    return False
