"""TLS for ZooKeeper in a secured cluster: its settings and files, and the phases that a running ensemble goes through.

Servers understand each other only if they are at most one `TlsPhase` apart (Administrator's Guide, "Upgrading existing
non-TLS cluster with no downtime"). The present phase is read from their zoo.cfg, so any control machine can continue.
The client port accepts plain connections in every phase: libmesos has no TLS for ZooKeeper, and finds the leader there.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from statistics import median_low

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF, ZooKeeperFacts
from mesosctl.model import Cluster, Host, Role, TlsPhase
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.zookeeper import versions

KEYSTORE = f"{CONF}/keystore.pem"
TRUSTSTORE = f"{CONF}/truststore.pem"
CLIENT_VARIABLE = "LIBPROCESS_SSL_ZOOKEEPER"
OLDEST = "3.5.7"
"""The first release whose client port accepts both TLS and plain connections."""

_COMMON = {
    "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
    "client.portUnification": "true",
    "ssl.keyStore.location": KEYSTORE,
    "ssl.trustStore.location": TRUSTSTORE,
    "ssl.clientAuth": "none",
    "ssl.quorum.keyStore.location": KEYSTORE,
    "ssl.quorum.trustStore.location": TRUSTSTORE,
}
_SWITCHES = {
    TlsPhase.ACCEPTED: {"sslQuorum": "false", "portUnification": "true"},
    TlsPhase.USED: {"sslQuorum": "true", "portUnification": "true"},
    TlsPhase.REQUIRED: {"sslQuorum": "true", "portUnification": "false"},
}
_VERIFY_NAMES = "ssl.quorum.hostnameVerification"


def settings(cluster: Cluster) -> dict[str, str]:
    """The lines of zoo.cfg."""
    phase = phase_of(cluster)
    if phase is TlsPhase.OFF:
        return {}
    # ZooKeeper looks up its peers' names by reverse DNS, which often gives others than the inventory has. Only hosts of
    # this cluster have a certificate of its authority.
    return {**_COMMON, _VERIFY_NAMES: cluster.zookeeper.settings.get(_VERIFY_NAMES, "false"), **_SWITCHES[phase]}


def files(cluster: Cluster, host: Host) -> list[Resource]:
    """A server's key and certificate, and the authorities that it trusts."""
    if phase_of(cluster) is TlsPhase.OFF:
        return []
    if not cluster.vault or host.name not in cluster.vault.hosts:
        return []  # the server is about to leave, or TLS to be turned off: it keeps its files until then
    identity, user, notify = cluster.vault.hosts[host.name].identity, cluster.zookeeper.user, ("zookeeper",)
    keystore = identity.key + identity.certificate
    return [
        File(path=KEYSTORE, content=keystore, mode="0600", owner=user, group=user, secret=True, notify=notify),
        File(path=TRUSTSTORE, content=cluster.vault.trusted, notify=notify),
    ]


def removed(facts: Facts) -> list[Resource]:
    """Removes these files from a host that has them."""
    return [FileReverted(path=path) for path in (KEYSTORE, TRUSTSTORE) if path in facts.zookeeper.records]


def client_variables(cluster: Cluster) -> dict[str, str]:
    """The variable that makes the bundled programs connect with TLS, once the servers accept it."""
    return {CLIENT_VARIABLE: "true"} if is_declared(cluster) and phase_of(cluster) is not TlsPhase.OFF else {}


def is_declared(cluster: Cluster) -> bool:
    """Whether the inventory asks mesosctl to set up TLS."""
    wanted = cluster.secure and cluster.zookeeper.tls and cluster.with_role(Role.ZOOKEEPER)
    return bool(wanted) and not own_settings(cluster)


def own_settings(cluster: Cluster) -> list[str]:
    """The names in `zookeeper.settings` by which the operator takes charge of TLS."""
    return [
        name
        for name, value in cluster.zookeeper.settings.items()
        if name in _SWITCHES[TlsPhase.REQUIRED] or _COMMON.get(name, value) != value
    ]


def is_too_old(version: str) -> bool:
    """Whether this release of ZooKeeper cannot be set up for TLS; False if the version is unknown."""
    return () < versions.numbers(version) < versions.numbers(OLDEST)


def old_version(cluster: Cluster, facts: Mapping[str, Facts]) -> str:
    """The version of a server, running or to be installed, that is too old for TLS; "" if none is known to be."""
    known = [facts[host.name] for host in cluster.with_role(Role.ZOOKEEPER) if host.name in facts]
    releases = [versions.of_tarball(cluster)]
    releases += [host.zookeeper.version or versions.declared(cluster, host) for host in known]
    return next(filter(is_too_old, releases), "")


def phase_of(cluster: Cluster) -> TlsPhase:
    """The phase that the servers are to be configured for."""
    phase = cluster.zookeeper.tls_phase
    return _goal(cluster) if phase is None else phase


def in_phase(cluster: Cluster, phase: TlsPhase) -> Cluster:
    """The cluster with its servers configured for this phase."""
    if phase is phase_of(cluster):
        return cluster
    return replace(cluster, zookeeper=replace(cluster.zookeeper, tls_phase=phase))


def keep_current_phase(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster in the phase that its servers are in, or without TLS if one of them is too old for it."""
    if is_declared(cluster) and old_version(cluster, facts):
        cluster = replace(cluster, zookeeper=replace(cluster.zookeeper, tls=False))
    servers = [
        of_host.zookeeper
        for name, of_host in facts.items()
        if of_host.zookeeper.ours or cluster.host(name).has(Role.ZOOKEEPER)
    ]
    counted = [server for server in servers if server.serves] or [server for server in servers if server.ours]
    # After an interruption they differ by one phase, and either one suits all.
    return in_phase(cluster, TlsPhase(median_low(map(configured, counted)))) if counted else cluster


def phases(cluster: Cluster, facts: Mapping[str, Facts]) -> list[TlsPhase]:
    """The phases that lead from that of `as_found` to the declared one. All servers restart in each."""
    present, goal = phase_of(cluster), _goal(cluster)
    if present is goal:
        return []
    members = cluster.with_role(Role.ZOOKEEPER)
    servers = [facts[host.name].zookeeper for host in members if host.name in facts]
    if len(members) == 1 or (len(servers) == len(members) and not any(server.serves for server in servers)):
        return [goal]
    step = 1 if goal > present else -1
    is_reached = all(configured(server) is present and not server.pending for server in servers)
    return [TlsPhase(number) for number in range(present + step if is_reached else present, goal + step, step)]


def configured(server: ZooKeeperFacts) -> TlsPhase:
    """The phase in a server's zoo.cfg. TLS that mesosctl did not set up does not count."""
    if server.settings.get("ssl.quorum.keyStore.location") != KEYSTORE or KEYSTORE not in server.records:
        return TlsPhase.OFF
    matching = (phase for phase, lines in _SWITCHES.items() if lines.items() <= server.settings.items())
    return next(matching, TlsPhase.OFF)


def _goal(cluster: Cluster) -> TlsPhase:
    return TlsPhase.REQUIRED if is_declared(cluster) else TlsPhase.OFF
