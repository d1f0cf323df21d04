"""Answers whether a server is reached directly or through the HTTP proxy, and writes the answer in each tool's syntax.

`list_exceptions` has the answer: the entries of `proxy.no_proxy`, the "nodes", which are the cluster's hosts, and the
addresses that no proxy can serve. Each host adds its own names, which `list_own_names` takes from its facts.

An exception holds for all ports of its server, because curl, wget, apt and Java cannot tell ports apart. git is the
opposite: it matches only the ports that it is given, so it gets every port that an entry names.

docs/proxy.md lists what a tool cannot express, and tests/cluster/proxy/route_matrix.py checks that list.
"""

import ipaddress
import math
from collections.abc import Iterable, Iterator
from typing import NamedTuple
from urllib.parse import urlsplit

from mesosctl.facts.proxy import ProxyFiles
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Clusterd, MesosPackages
from mesosctl.settings.proxy_syntax import split_port
from mesosctl.support.addresses import is_address
from mesosctl.support.text import bracket_ipv6

GIT_DEPTH = 4
"""How many labels a name may have in front of a domain. git's wildcard matches one label, so each depth is a rule."""

LOOPBACK = ("localhost", "127.0.0.1", "::1", "0.0.0.0")
"""The addresses at which a host reaches itself. A server that listens on 0.0.0.0 may also connect to that address."""
ZONES = ("mesos", "l4lb.thisdcos.directory")
"""The DNS zones of apps and their virtual IPs.

They bypass the proxy even if the cluster has no service discovery. Otherwise, enabling service discovery later would
change `no_proxy`, which would restart the agents.
"""
METADATA = ("169.254.169.254", "fd00:ec2::254", "100.100.100.200", "metadata.google.internal")
"""The addresses of the clouds' metadata services.

If a virtual machine asked such a service through a proxy, it would get the proxy's identity or no answer.
"""


class Exceptions(NamedTuple):
    """The servers that are reached without the proxy."""

    hosts: tuple[str, ...] = ()
    domains: tuple[str, ...] = ()
    """Each covers itself and all names below it."""
    networks: tuple[str, ...] = ()

    def covers(self, target: str) -> bool:
        """Return whether a host name or an address is one of the exceptions."""
        name = target.lower().removesuffix(".")
        if name in self.hosts or name in map(str.lower, self.hosts):
            return True
        if is_address(name):
            return any(ipaddress.ip_address(name) in ipaddress.ip_network(network) for network in self.networks)
        return any(f".{name}".endswith(f".{domain.lower()}") for domain in self.domains)


@once_per_cluster
def list_declared_exceptions(cluster: Cluster) -> Exceptions:
    """Return the entries that the inventory itself lists in `no_proxy`, without their ports."""
    no_proxy = cluster.proxy.no_proxy
    return Exceptions(
        hosts=_deduplicate(split_port(entry)[0] for entry in no_proxy.hosts),
        domains=_deduplicate(split_port(entry)[0] for entry in no_proxy.domains),
        networks=no_proxy.cidrs,
    )


@once_per_cluster
def list_exceptions(cluster: Cluster) -> Exceptions:
    """Return the exceptions that hold on every host."""
    declared = list_declared_exceptions(cluster)
    return Exceptions(
        hosts=_deduplicate([*declared.hosts, *_list_nodes(cluster), *LOOPBACK, *METADATA]),
        domains=_deduplicate([*declared.domains, *ZONES]),
        networks=_deduplicate([*declared.networks, cluster.names.network]),
    )


def _list_nodes(cluster: Cluster) -> list[str]:
    """Return the names and addresses of the cluster's hosts.

    If the inventory turns `no_proxy.nodes` off, only the addresses in its networks are returned. Those are listed one
    by one for the tools that do not support networks.
    """
    if cluster.proxy.no_proxy.nodes:
        return [name for host in cluster.hosts for name in host.names_in_cluster]
    networks = Exceptions(networks=cluster.proxy.no_proxy.cidrs)
    return [host.address for host in cluster.hosts if networks.covers(host.address)]


def list_own_names(cluster: Cluster, files: ProxyFiles) -> tuple[str, ...]:
    """Return a host's names and addresses that the exceptions of the whole cluster do not list."""
    if not cluster.proxy.no_proxy.nodes:
        return ()
    listed = list_exceptions(cluster)._replace(networks=())
    return tuple(name for name in files.own_names if not listed.covers(name))


def covers(cluster: Cluster, target: str) -> bool:
    """Return whether every host reaches a name or an address without the proxy."""
    return list_exceptions(cluster).covers(target)


@once_per_cluster
def format_for_environment(cluster: Cluster, own_names: tuple[str, ...] = ()) -> str:
    """Return the value of `no_proxy` for the environment and for wgetrc. It has no spaces, which would break wget."""
    hosts, domains, networks = list_exceptions(cluster)
    # Older tools match the names below a domain only if it has a leading dot.
    both_forms = [form for domain in domains for form in (domain, f".{domain}")]
    return ",".join(_deduplicate([*hosts, *both_forms, *networks, *own_names]))


def remove_own_names(cluster: Cluster, value: str) -> str:
    """Return a host's `no_proxy` without its own names, if the rest is what `format_for_environment` returns now."""
    shared = format_for_environment(cluster)
    return shared if value.startswith(f"{shared},") else value


@once_per_cluster
def list_declared(cluster: Cluster) -> tuple[str, ...]:
    """Return `list_declared_exceptions` as one list."""
    hosts, domains, networks = list_declared_exceptions(cluster)
    return _deduplicate([*hosts, *domains, *networks])


@once_per_cluster
def list_added_for_docker(cluster: Cluster, own_names: tuple[str, ...] = ()) -> tuple[str, ...]:
    """Return the entries that mesosctl adds to Docker's NO_PROXY: wherever in the cluster a registry may run.

    Docker bypasses the proxy for loopback by itself, and supports networks.
    """
    networks = Exceptions(networks=cluster.proxy.no_proxy.cidrs)
    apps = ("0.0.0.0", *ZONES, cluster.names.network) if cluster.proxy.no_proxy.nodes else ()
    added = _deduplicate([*_list_nodes(cluster), *apps, *own_names])
    return tuple(name for name in added if name not in list_declared(cluster) and not networks.covers(name))


@once_per_cluster
def format_for_docker(cluster: Cluster, own_names: tuple[str, ...] = ()) -> str:
    """Return NO_PROXY for the Docker daemon.

    The added entries must come last. `tasks.proxy.docker_nodes` relies on that to avoid restarting Docker when only
    they change.
    """
    return ",".join([*list_declared(cluster), *list_added_for_docker(cluster, own_names)])


def list_for_apt(cluster: Cluster, sources: Iterable[str], own_names: Iterable[str] = ()) -> tuple[str, ...]:
    """Return the servers that apt should reach directly.

    apt matches neither domains nor networks, so each package server in one of them is listed by itself. `sources` has
    the package servers that the host uses now. The servers of the inventory's repositories are considered too, because
    mesosctl may be about to add them.
    """
    servers = {*sources, *_list_repository_servers(cluster)}
    covered = sorted(server for server in servers if covers(cluster, server))
    names = _deduplicate([*list_exceptions(cluster).hosts, *own_names, *covered])
    # In apt's configuration, `::` separates the parts of a key.
    return tuple(name for name in names if "::" not in name)


@once_per_cluster
def format_for_java(cluster: Cluster, own_names: tuple[str, ...] = ()) -> str:
    """Return the value of `nonProxyHosts` for Java and Maven, which support `*` at either end of a name."""
    hosts, domains, _ = list_exceptions(cluster)
    patterns = [bracket_ipv6(name) for name in (*hosts, *own_names)]
    patterns += [form for domain in domains for form in (domain, f"*.{domain}")]
    patterns += [f"{prefix}*" if prefix.endswith(".") else prefix for prefix in list_address_prefixes(cluster)]
    return "|".join(_deduplicate(patterns))


@once_per_cluster
def list_git_patterns(cluster: Cluster) -> tuple[str, ...]:
    """Return the exceptions as the hosts of git's `http.<url>.*`, in which `*` matches one label."""
    hosts, domains, _ = list_exceptions(cluster)
    patterns = [bracket_ipv6(name) for name in hosts]
    patterns += ["*." * depth + domain for domain in domains for depth in range(GIT_DEPTH + 1)]
    for prefix in list_address_prefixes(cluster):
        octets = prefix.removesuffix(".").split(".")
        patterns.append(".".join(octets + ["*"] * (4 - len(octets))))
    return _deduplicate(patterns)


def list_git_urls(cluster: Cluster, patterns: Iterable[str]) -> tuple[str, ...]:
    """Return the URLs for git's `http.<url>.*` that cover these hosts, at the usual ports and those of `no_proxy`."""
    ports = ["", *(f":{port}" for port in _list_ports(cluster))]
    return tuple(f"{scheme}://{host}{port}/" for host in patterns for port in ports for scheme in ("http", "https"))


def _list_ports(cluster: Cluster) -> list[int]:
    no_proxy = cluster.proxy.no_proxy
    return sorted({port for _, port in map(split_port, (*no_proxy.hosts, *no_proxy.domains)) if port})


@once_per_cluster
def list_address_prefixes(cluster: Cluster) -> tuple[str, ...]:
    return _deduplicate(prefix for network in list_exceptions(cluster).networks for prefix in split_network(network))


def split_network(text: str) -> Iterator[str]:
    """Yield an IPv4 network as beginnings of addresses, such as `10.1.`, for the tools that only compare text.

    A network whose prefix length is not a multiple of 8 needs several. One smaller than /24 yields addresses.
    """
    network = ipaddress.ip_network(text)
    if network.version == 4:
        whole_bytes = max(1, math.ceil(network.prefixlen / 8))
        for subnet in network.subnets(new_prefix=whole_bytes * 8):
            octets = str(subnet.network_address).split(".")
            yield ".".join(octets[:whole_bytes]) + ("." if whole_bytes < 4 else "")


def list_warnings(cluster: Cluster) -> list[str]:
    """Return a sentence for each probable mistake in the inventory's `no_proxy`."""
    if cluster.proxy.no_proxy.nodes or all(covers(cluster, host.address) for host in cluster.hosts):
        return []
    return [
        "no_proxy.nodes is false, so tasks' downloads and other requests to the cluster's own hosts will use "
        "the proxy, and fail unless it can reach them"
    ]


def list_limitations(cluster: Cluster) -> list[str]:
    """Return a sentence for each way in which some tools cannot honour valid entries of `no_proxy`."""
    no_proxy = cluster.proxy.no_proxy
    messages: list[str] = []
    if no_proxy.cidrs:
        messages.append(
            f"wget and Python's urllib do not support networks: in {', '.join(no_proxy.cidrs)} they reach the hosts "
            "of this cluster directly, all other addresses through the proxy"
        )
    if ipv6 := [network for network in no_proxy.cidrs if ":" in network]:
        messages.append(f"git and Maven do not support IPv6 networks, so they use the proxy for {', '.join(ipv6)}")
    if with_port := [entry for entry in (*no_proxy.hosts, *no_proxy.domains) if split_port(entry)[1]]:
        messages.append(f"most tools cannot tell ports apart, so the other ports of {', '.join(with_port)} are direct")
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


def _deduplicate(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(names))
