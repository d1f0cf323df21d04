"""Formats the list of names and addresses that bypass the HTTP proxy, in the syntax of each tool.

The key `proxy.no_proxy` in the inventory lists hosts, domains and networks. mesosctl adds the "nodes", which are the
cluster's own hosts. For shells and tasks it also adds the clouds' metadata services, the DNS zones of apps, and the
network of the apps' virtual IPs (`cluster.names.network`).

The tools differ, as measured with curl 7.88, wget 1.21, Python 3.11 and Java 17. In curl, wget and Go, a name also
matches its subdomains, but older tools need a leading dot for that. Only curl, requests and Go understand networks. For
the sake of the other tools, the nodes' addresses are listed one by one. Java supports `*` at either end of a name, but
no networks.
"""

import ipaddress
import math
from collections.abc import Iterable
from urllib.parse import urlsplit

from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Clusterd, MesosPackages
from mesosctl.support.addresses import is_address
from mesosctl.support.text import bracket_ipv6

_MAX_WILDCARDS = 16
"""For Java, a network is written as patterns such as `10.1.*`. It is left out if it needs more patterns than this."""

ZONES = ("mesos", "l4lb.thisdcos.directory")
"""The DNS zones of apps and their virtual IPs.

They bypass the proxy even if the cluster has no service discovery. Otherwise, enabling service discovery later would
change `no_proxy`, which would restart the agents.
"""
METADATA = ("169.254.169.254", "fd00:ec2::254", "100.100.100.200", "metadata.google.internal")
"""The addresses of the clouds' metadata services.

If a virtual machine asked such a service through a proxy, it would get the proxy's identity or no answer.
"""

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


@once_per_cluster
def list_exact_hosts(cluster: Cluster) -> tuple[str, ...]:
    """Return the names and addresses that are matched literally: `no_proxy.hosts`, and the nodes.

    If the inventory turns `no_proxy.nodes` off, the nodes are normally left out. But a node whose address is in one of
    the `no_proxy` networks is still listed, because wget and urllib do not support networks.
    """
    names = list(cluster.proxy.no_proxy.hosts)
    for host in cluster.hosts:
        if cluster.proxy.no_proxy.nodes:
            names += host.names_in_cluster
        elif _is_in_a_network(cluster, host.address):
            names.append(host.address)
    return tuple(_deduplicate(names))


@once_per_cluster
def format_for_environment(cluster: Cluster) -> str:
    """Return the value of `no_proxy` for the environment and for wgetrc. It has no spaces, which would break wget."""
    no_proxy = cluster.proxy.no_proxy
    domains = [form for domain in (*no_proxy.domains, *ZONES) for form in (domain, f".{domain}")]
    return ",".join(
        _deduplicate([*list_exact_hosts(cluster), *METADATA, *domains, *no_proxy.cidrs, cluster.names.network])
    )


@once_per_cluster
def list_declared(cluster: Cluster) -> tuple[str, ...]:
    """Return the hosts, domains and networks that the inventory itself lists in `no_proxy`."""
    no_proxy = cluster.proxy.no_proxy
    return tuple(_deduplicate([*no_proxy.hosts, *no_proxy.domains, *no_proxy.cidrs]))


@once_per_cluster
def nodes_for_docker(cluster: Cluster) -> tuple[str, ...]:
    """Return the nodes' names and addresses, except those that the inventory's `no_proxy` lists or has a network
    for.
    """
    return tuple(
        name
        for name in list_exact_hosts(cluster)
        if name not in list_declared(cluster) and not _is_in_a_network(cluster, name)
    )


@once_per_cluster
def format_for_docker(cluster: Cluster) -> str:
    """Return NO_PROXY for the Docker daemon.

    The nodes must come last. `tasks.proxy.docker_nodes` relies on that to avoid restarting Docker when only the nodes
    change.
    """
    return ",".join([*list_declared(cluster), *nodes_for_docker(cluster)])


def list_for_apt(cluster: Cluster, sources: Iterable[str]) -> tuple[str, ...]:
    """Return the servers that apt should reach directly.

    apt cannot match domains, so each package server in one of the `no_proxy` domains is listed by name. `sources` has
    the package servers that the host uses now. The servers of the inventory's repositories are considered too, because
    mesosctl may be about to add them.
    """
    servers = {*sources, *_list_repository_servers(cluster)}
    covered = sorted(server for server in servers if _is_in_a_domain(cluster, server))
    return tuple(_deduplicate([*list_exact_hosts(cluster), *covered]))


@once_per_cluster
def format_for_java(cluster: Cluster) -> str:
    """Return the value of `nonProxyHosts` for Java and Maven."""
    no_proxy = cluster.proxy.no_proxy
    domains = [form for domain in no_proxy.domains for form in (domain, f"*.{domain}")]
    networks: list[str] = []
    for cidr in no_proxy.cidrs:
        networks += _to_wildcards(ipaddress.ip_network(cidr, strict=False))
    return "|".join(_deduplicate([*(bracket_ipv6(name) for name in list_exact_hosts(cluster)), *domains, *networks]))


def covers(cluster: Cluster, target: str) -> bool:
    """Return whether the inventory's `no_proxy` settings exempt a host name or address from the proxy."""
    return target in list_exact_hosts(cluster) or _is_in_a_domain(cluster, target) or _is_in_a_network(cluster, target)


def always_bypasses_proxy(cluster: Cluster, target: str) -> bool:
    """Return whether shells and tasks always reach a host name or address directly, whatever the inventory says."""
    if target in METADATA:
        return True
    if is_address(target):
        return ipaddress.ip_address(target) in ipaddress.ip_network(cluster.names.network)
    return any(f".{target}".endswith(f".{zone}") for zone in ZONES)


def list_warnings(cluster: Cluster) -> list[str]:
    """Return a sentence for each probable mistake in the inventory's `no_proxy`."""
    messages = []
    if globs := [name for name in cluster.proxy.no_proxy.hosts if "*" in name]:
        messages.append(
            f"no_proxy.hosts has {', '.join(globs)}: only Java supports wildcards; use a domain or a network instead"
        )
    if not cluster.proxy.no_proxy.nodes and not all(covers(cluster, host.address) for host in cluster.hosts):
        messages.append(
            "no_proxy.nodes is false, so tasks' downloads and other requests to the cluster's own hosts will use "
            "the proxy, and fail unless it can reach them"
        )
    return messages


def list_limitations(cluster: Cluster) -> list[str]:
    """Return a sentence for each way in which some tools cannot honour valid entries of `no_proxy`."""
    no_proxy, tools = cluster.proxy.no_proxy, cluster.proxy.tools
    messages: list[str] = []
    if no_proxy.cidrs:
        networks = ", ".join(no_proxy.cidrs)
        messages.append(
            f"wget, Python's urllib, apt and git:// do not support networks: in {networks} they reach the hosts of "
            "this cluster directly, all other addresses through the proxy"
        )

    inexpressible = [cidr for cidr in no_proxy.cidrs if not _to_wildcards(ipaddress.ip_network(cidr, strict=False))]
    if tools.maven and inexpressible:
        messages.append(
            f"Maven cannot express {', '.join(inexpressible)}: it reaches only the hosts of this cluster directly"
        )
    return messages


def _list_repository_servers(cluster: Cluster) -> list[str]:
    """Return the host names of the inventory's package repositories for Docker and Mesos."""
    repositories = [cluster.docker.repository]
    distribution = cluster.distribution
    if isinstance(distribution, MesosPackages):
        mesos_repository = distribution.mirror if isinstance(distribution, Clusterd) else distribution.repository
        repositories.append(mesos_repository or "")

    # A repository is either a URL, or an apt source line that contains a URL.
    addresses = (word for repository in repositories for word in repository.split() if "://" in word)
    return [urlsplit(address).hostname or "" for address in addresses]


def _is_in_a_domain(cluster: Cluster, name: str) -> bool:
    return any(f".{name}".lower().endswith(f".{domain}".lower()) for domain in cluster.proxy.no_proxy.domains)


def _is_in_a_network(cluster: Cluster, target: str) -> bool:
    if not is_address(target):
        return False
    address = ipaddress.ip_address(target)
    return any(address in ipaddress.ip_network(cidr, strict=False) for cidr in cluster.proxy.no_proxy.cidrs)


def _to_wildcards(network: Network) -> list[str]:
    """Return an IPv4 network as patterns such as `10.1.*`.

    If the prefix length is not a multiple of 8, several patterns are needed. Return an empty list for IPv6, or if more
    than `_MAX_WILDCARDS` patterns would be needed.
    """
    if network.version == 6:
        return []

    whole_bytes = max(1, math.ceil(network.prefixlen / 8))
    rounded_prefix = whole_bytes * 8
    pattern_count = 2 ** (rounded_prefix - network.prefixlen)
    if pattern_count > _MAX_WILDCARDS:
        return []

    wildcard = ".*" if whole_bytes < 4 else ""
    addresses = (str(subnet.network_address).split(".") for subnet in network.subnets(new_prefix=rounded_prefix))
    return [".".join(octets[:whole_bytes]) + wildcard for octets in addresses]


def _deduplicate(names: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(names))
