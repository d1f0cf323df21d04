"""The addresses that are reached without the proxy, in the format of each tool.

Measured with curl 7.88, wget 1.21, Python 3.11 and Java 17. A name matches itself and what is below it in curl, wget
and Go; a leading dot is needed by older tools. Only curl, requests and Go understand networks, so the hosts' own
addresses are listed for all others. Java supports `*` at either end, and no networks.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from urllib.parse import urlsplit

from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Clusterd, MesosPackages
from mesosctl.support.addresses import is_address
from mesosctl.support.text import bracketed

_MOST_WILDCARDS = 16
"""A network that needs more wildcards than this is left out for Java."""

ZONES = ("mesos", "l4lb.thisdcos.directory")
"""The DNS zones of apps and VIPs. They are listed without `names` too, so that enabling names restarts no agent."""
METADATA = ("169.254.169.254", "fd00:ec2::254", "100.100.100.200", "metadata.google.internal")
"""Where a cloud's instance learns about itself. Through a proxy it would get the proxy's identity, or nothing."""

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


@once_per_cluster
def exact(cluster: Cluster) -> tuple[str, ...]:
    """Names and addresses that are matched literally: the inventory's, and those of the cluster's hosts.

    With `no_proxy.nodes` off, addresses of hosts in the networks remain, because wget and urllib do not support
    networks.
    """
    names = list(cluster.proxy.no_proxy.hosts)
    for host in cluster.hosts:
        if cluster.proxy.no_proxy.nodes:
            names += host.names_in_cluster
        elif _covered(cluster, host.address):
            names.append(host.address)
    return tuple(_once(names))


@once_per_cluster
def for_environment(cluster: Cluster) -> str:
    """The value of no_proxy in the environment and in wgetrc: no spaces, which break wget."""
    no_proxy = cluster.proxy.no_proxy
    domains = [form for domain in (*no_proxy.domains, *ZONES) for form in (domain, f".{domain}")]
    return ",".join(_once([*exact(cluster), *METADATA, *domains, *no_proxy.cidrs, cluster.names.network]))


@once_per_cluster
def declared(cluster: Cluster) -> tuple[str, ...]:
    """The inventory's own entries."""
    no_proxy = cluster.proxy.no_proxy
    return tuple(_once([*no_proxy.hosts, *no_proxy.domains, *no_proxy.cidrs]))


@once_per_cluster
def nodes_for_docker(cluster: Cluster) -> tuple[str, ...]:
    """The names and addresses of the cluster's hosts that Docker needs besides `declared`."""
    return tuple(name for name in exact(cluster) if name not in declared(cluster) and not _covered(cluster, name))


@once_per_cluster
def for_docker(cluster: Cluster) -> str:
    """NO_PROXY of the Docker daemon (Go). The nodes come last; see `tasks.proxy.docker_nodes`."""
    return ",".join([*declared(cluster), *nodes_for_docker(cluster)])


def for_apt(cluster: Cluster, sources: Iterable[str]) -> tuple[str, ...]:
    """The servers that apt reaches directly. Its settings know no domains, so those are applied to the servers of a
    host's `sources`, and to those of the inventory's repositories, which the same run may add."""
    servers = {*sources, *_repository_servers(cluster)}
    covered = sorted(server for server in servers if _is_in_a_domain(cluster, server))
    return tuple(_once([*exact(cluster), *covered]))


@once_per_cluster
def for_java(cluster: Cluster) -> str:
    """nonProxyHosts of Java and Maven."""
    no_proxy = cluster.proxy.no_proxy
    domains = [form for domain in no_proxy.domains for form in (domain, f"*.{domain}")]
    networks = [
        wildcard for cidr in no_proxy.cidrs for wildcard in _wildcards(ipaddress.ip_network(cidr, strict=False))
    ]
    return "|".join(_once([*(bracketed(name) for name in exact(cluster)), *domains, *networks]))


def covers(cluster: Cluster, target: str) -> bool:
    """Whether a host name or address is one that is to be reached directly."""
    return target in exact(cluster) or _is_in_a_domain(cluster, target) or _covered(cluster, target)


def is_built_in(cluster: Cluster, target: str) -> bool:
    """Whether shells and tasks reach a host name or address directly, whatever the inventory says."""
    if target in METADATA:
        return True
    if is_address(target):
        return ipaddress.ip_address(target) in ipaddress.ip_network(cluster.names.network)
    return any(f".{target}".endswith(f".{zone}") for zone in ZONES)


def warnings(cluster: Cluster) -> list[str]:
    """Likely mistakes in the entries, one sentence each."""
    globs = [name for name in cluster.proxy.no_proxy.hosts if "*" in name]
    if not globs:
        return []
    return [f"no_proxy.hosts has {', '.join(globs)}: only Java supports wildcards; use a domain or a network instead"]


def limitations(cluster: Cluster) -> list[str]:
    """What some tools cannot make of correct entries, one sentence each."""
    no_proxy, tools, messages = cluster.proxy.no_proxy, cluster.proxy.tools, []
    if no_proxy.cidrs:
        networks = ", ".join(no_proxy.cidrs)
        messages.append(
            f"wget, Python's urllib, apt and git:// do not support networks: in {networks} they reach the hosts of "
            "this cluster directly, all other addresses through the proxy"
        )
    coarse = [cidr for cidr in no_proxy.cidrs if not _wildcards(ipaddress.ip_network(cidr, strict=False))]
    if tools.maven and coarse:
        messages.append(f"Maven cannot express {', '.join(coarse)}: it reaches only the hosts of this cluster directly")
    return messages


def _repository_servers(cluster: Cluster) -> list[str]:
    mesos, repositories = cluster.distribution, [cluster.docker.repository]
    if isinstance(mesos, MesosPackages):
        repositories.append((mesos.mirror if isinstance(mesos, Clusterd) else mesos.repository) or "")
    addresses = (word for repository in repositories for word in repository.split() if "://" in word)
    return [urlsplit(address).hostname or "" for address in addresses]


def _is_in_a_domain(cluster: Cluster, name: str) -> bool:
    return any(f".{name}".lower().endswith(f".{domain}".lower()) for domain in cluster.proxy.no_proxy.domains)


def _covered(cluster: Cluster, target: str) -> bool:
    if not is_address(target):
        return False
    address = ipaddress.ip_address(target)
    return any(address in ipaddress.ip_network(cidr, strict=False) for cidr in cluster.proxy.no_proxy.cidrs)


def _wildcards(network: Network) -> list[str]:
    """An IPv4 network as `10.1.*`, split if its prefix ends within a byte. Empty if that takes too many wildcards."""
    if network.version == 6:
        return []
    whole = max(8, -(-network.prefixlen // 8) * 8)
    if 2 ** (whole - network.prefixlen) > _MOST_WILDCARDS:
        return []
    addresses = (str(part.network_address).split(".") for part in network.subnets(new_prefix=whole))
    return [".".join(parts[: whole // 8]) + (".*" if whole < 32 else "") for parts in addresses]


def _once(names: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(names))
