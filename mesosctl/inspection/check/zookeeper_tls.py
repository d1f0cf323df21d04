"""Reports which connections to ZooKeeper are encrypted, for `mesosctl check`.

The check applies only to a secured cluster, which is a cluster with TLS and passwords. If some connections are not
encrypted, the result says why, and what to do about it.
"""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role, TlsPhase
from mesosctl.model.distribution import Capability
from mesosctl.problems import Problem, Severity
from mesosctl.tasks.zookeeper import tls

UNENCRYPTED_NOTE = (
    "a password and ACLs protect the data, but connections are not encrypted and servers do not verify each other"
)


def check_zookeeper_tls(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield one result for the whole cluster, if the cluster is secured and a ZooKeeper host has answered."""
    if cluster.secure and any(host.name in facts for host in cluster.with_role(Role.ZOOKEEPER)):
        message, fix = _assess_encryption(cluster, facts)
        severity = Severity.WARNING if fix else Severity.OK
        yield Problem("zookeeper-tls", (), message, fix, severity=severity)


def _assess_encryption(cluster: Cluster, facts: Mapping[str, Facts]) -> tuple[str, str]:
    """Return the result's message and its fix.

    The message describes the first obstacle to TLS that is found. If there is no obstacle, the fix is "".
    """
    if custom_keys := tls.find_operator_settings(cluster):
        return (
            f"mesosctl does not set up TLS for ZooKeeper, because zookeeper.settings has {', '.join(custom_keys)}",
            "make sure that your settings encrypt the connections (see `mesosctl explain docs/security.md#zookeeper`)",
        )
    if version := tls.find_too_old_version(cluster, facts):
        return (
            f"ZooKeeper {version} is too old for TLS: {UNENCRYPTED_NOTE}",
            f"set zookeeper.tarball to {tls.OLDEST_TLS_VERSION} or later, "
            "or let only the cluster's hosts connect (firewall)",
        )
    if not cluster.zookeeper.tls:
        return f"zookeeper.tls is off: {UNENCRYPTED_NOTE}", "remove the key, then run: mesosctl bootstrap"

    servers = {
        host.name: facts[host.name].zookeeper for host in cluster.with_role(Role.ZOOKEEPER) if host.name in facts
    }
    without_tls: list[str] = []
    for name, server in servers.items():
        has_zookeeper = server.ours or server.serves
        # Servers switch to TLS in several phases. They accept plain connections from their peers until the last phase,
        # REQUIRED.
        if has_zookeeper and tls.read_configured_phase(server) < TlsPhase.REQUIRED:
            without_tls.append(name)
    if without_tls:
        return (
            f"ZooKeeper on {', '.join(without_tls)} does not require TLS from its peers yet",
            "run: mesosctl bootstrap",
        )

    port = cluster.zookeeper.client_port
    if not cluster.can(Capability.ZOOKEEPER_TLS):
        return (
            "ZooKeeper's servers use TLS among themselves, but Apache Mesos cannot: a password and ACLs protect its "
            "data, and it sends that password unencrypted",
            f"keep the traffic to port {port} on a network that you trust",
        )
    message = (
        f"ZooKeeper's servers, Mesos and Marathon use TLS; port {port} also accepts clients without it, such as "
        "frameworks on libmesos, and anyone can see which master leads"
    )
    return message, ""
