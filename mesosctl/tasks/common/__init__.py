"""Helpers of several components. Nothing in this folder imports a component.

This module has the small ones: users, addresses and ZooKeeper's URL.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Credentials, DeclaredCluster, Host, Role
from mesosctl.model.addresses import AddressKind
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.support.frozen import frozen
from mesosctl.support.text import bracketed

TIME_SERVICES = {"debian": ("systemd-timesyncd", "systemd-timesyncd"), "redhat": ("chrony", "chronyd")}
"""Package and unit of each family's usual time service."""


@frozen()
class User:
    """A user of a host, with the names that own the user's files."""

    name: str
    home: str
    group: str


def user_of(facts: Facts, name: str) -> User:
    """A user with the home and group on the host, or with the usual ones if the host does not have the user."""
    home = "/root" if name == "root" else f"/home/{name}"
    return User(name, facts.homes.get(name, home), facts.groups.get(name, name))


def root(facts: Facts) -> User:
    return user_of(facts, "root")


def endpoint(address: str, port: int | str) -> str:
    return f"{bracketed(address)}:{port}"


def configuration_directory(cluster: Cluster) -> str:
    """`$sysconfdir/mesos` of the prefix, for the guide's /usr/local: /usr/local/etc/mesos."""
    return "/etc/mesos" if cluster.mesos.prefix == "/usr" else f"{cluster.mesos.prefix}/etc/mesos"


def agent_hostname(cluster: DeclaredCluster, host: Host) -> str:
    """The name under which a host's agent registers."""
    if given := cluster.agent(host).flags.get("hostname"):
        return given
    if not cluster.hosts_file:
        return host.entry if is_in_dns(host) else host.address
    return host.address if is_named_after_foreign_address(host) else host.name


def is_in_dns(host: Host) -> bool:
    """Whether the other hosts resolve the entry without our help."""
    return host.place is not None and host.place.kind is AddressKind.RESOLVED


def is_named_after_foreign_address(host: Host) -> bool:
    """Whether its name is the public or loopback address at which only the control machine reaches it."""
    if not host.place or is_in_dns(host) or host.name == host.address:
        return False
    way_in = (host.entry, (host.ssh.address or "").rpartition(":")[0])
    return is_loopback(host.name) or (is_address(host.name) and host.name in way_in)


@once_per_cluster
def zookeeper_url(cluster: Cluster, path: str, *, login: bool = True) -> str:
    """`zk://[user:password@]host:port,…/path` of the cluster's ensemble, "" if it has none."""
    servers = ",".join(
        endpoint(host.address, cluster.zookeeper.client_port) for host in cluster.with_role(Role.ZOOKEEPER)
    )
    return f"zk://{_login(cluster.zookeeper.credentials if login else None)}{servers}{path}" if servers else ""


def zookeeper_logins(cluster: DeclaredCluster) -> tuple[str, ...]:
    """The logins, as user:password, to which the data of Mesos and Marathon belong. The first one is in use."""
    zookeeper = cluster.zookeeper
    logins = (zookeeper.credentials, *zookeeper.other_logins) if zookeeper.credentials else ()
    return tuple(f"{login.username}:{login.password.reveal()}" for login in logins)


def has_made_login(cluster: Cluster) -> bool:
    """Whether the login for ZooKeeper is one that mesosctl made for the secured cluster."""
    login = cluster.zookeeper.credentials
    return bool(login and cluster.vault and login.password.value == cluster.vault.zookeeper)


def _login(credentials: Credentials | None) -> str:
    return f"{credentials.username}:{credentials.password.reveal()}@" if credentials else ""
