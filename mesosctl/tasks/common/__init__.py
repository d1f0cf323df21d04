"""Helpers for the components, which are the modules that compute a host's files and services.

Nothing in this folder imports a component. This module has the small helpers: for users, for host names and for
ZooKeeper's URL.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, DeclaredCluster, Host, Role
from mesosctl.model.addresses import AddressKind
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.user_account import UserAccount
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.support.text import bracket_ipv6

TIME_SERVICES = {"debian": ("systemd-timesyncd", "systemd-timesyncd"), "redhat": ("chrony", "chronyd")}
"""The package and the unit of the usual time service in each family of operating systems."""


def root(facts: Facts) -> UserAccount:
    return facts.accounts["root"]


def endpoint(address: str, port: int | str) -> str:
    return f"{bracket_ipv6(address)}:{port}"


def configuration_directory(cluster: Cluster) -> str:
    """Return Mesos' configuration folder, `$sysconfdir/mesos`. For the prefix /usr/local it is /usr/local/etc/mesos."""
    return "/etc/mesos" if cluster.mesos.prefix == "/usr" else f"{cluster.mesos.prefix}/etc/mesos"


def agent_hostname(cluster: DeclaredCluster, host: Host) -> str:
    """Return the name under which a host's agent registers with the master.

    The agent's flag `hostname` takes precedence. Otherwise the result is a name or address that the other hosts can
    use. With the setting `hosts_file`, mesosctl writes all hosts' names into /etc/hosts, so `host.name` normally works.
    Without that setting, only a name in DNS or an address works.
    """
    if hostname_flag := cluster.agent(host).flags.get("hostname"):
        return hostname_flag
    if not cluster.hosts_file:
        return host.entry if is_in_dns(host) else host.address
    return host.address if is_named_after_ssh_only_address(host) else host.name


def is_in_dns(host: Host) -> bool:
    """Return whether the other hosts can resolve a host's entry without mesosctl's lines in /etc/hosts."""
    return host.place is not None and host.place.kind is AddressKind.RESOLVED


def is_named_after_ssh_only_address(host: Host) -> bool:
    """Return whether a host's name in the inventory is an address that works only for SSH.

    Examples are a public address and a loopback address. The machine that runs mesosctl reaches the host at that
    address, but the other hosts do not.
    """
    if not host.place or is_in_dns(host) or host.name == host.address:
        return False
    ssh_address_without_port = (host.ssh.address or "").rpartition(":")[0]
    ssh_addresses = (host.entry, ssh_address_without_port)
    return is_loopback(host.name) or (is_address(host.name) and host.name in ssh_addresses)


@once_per_cluster
def zookeeper_url(cluster: DeclaredCluster, path: str, *, login: bool = True) -> str:
    """Return `zk://[user:password@]host:port,…/path` for the cluster's ZooKeeper servers, or "" if it has none."""
    servers = ",".join(
        endpoint(host.address, cluster.zookeeper.client_port) for host in cluster.with_role(Role.ZOOKEEPER)
    )
    if not servers:
        return ""

    credentials = cluster.zookeeper.credentials
    user_info = f"{credentials.username}:{credentials.password.reveal()}@" if credentials and login else ""
    return f"zk://{user_info}{servers}{path}"


def zookeeper_logins(cluster: DeclaredCluster) -> tuple[str, ...]:
    """Return the ZooKeeper credentials that own the data of Mesos and Marathon, each as `user:password`.

    Normally there is one result. While the password is being replaced there are several, and the credentials in use
    come first.
    """
    zookeeper = cluster.zookeeper
    logins = (zookeeper.credentials, *zookeeper.other_logins) if zookeeper.credentials else ()
    return tuple(f"{login.username}:{login.password.reveal()}" for login in logins)


def has_generated_zookeeper_credentials(cluster: Cluster) -> bool:
    """Return whether mesosctl generated the ZooKeeper credentials itself, as it does for a secured cluster."""
    login = cluster.zookeeper.credentials
    return bool(login and cluster.vault and login.password.value == cluster.vault.zookeeper)
