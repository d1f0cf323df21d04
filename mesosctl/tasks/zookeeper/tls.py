"""Sets up TLS for ZooKeeper, and plans how a running ensemble turns TLS on or off without downtime.

The switch goes through the phases of `TlsPhase`, with a rolling restart for each:

- OFF: the servers do not use TLS.
- ACCEPTED: they accept both plain and TLS connections from each other, but still open plain connections.
- USED: they accept both, and open TLS connections.
- REQUIRED: they accept only TLS connections from each other.

Servers can talk to each other only if they are at most one phase apart (see "Upgrading existing non-TLS cluster with no
downtime" in ZooKeeper's Administrator's Guide). The *goal* is REQUIRED if the inventory asks for TLS, and otherwise
OFF. The current phase is read from the servers' zoo.cfg, which is part of the `facts` that the hosts report. So any
operator can continue an interrupted switch.

The client port accepts plain connections in every phase. Apache's libmesos looks up the leading master in ZooKeeper,
and cannot use TLS for that.
"""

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
OLDEST_TLS_VERSION = "3.5.7"
"""The first release whose client port accepts both TLS and plain connections."""

_COMMON_SETTINGS = {
    "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
    "client.portUnification": "true",
    "ssl.keyStore.location": KEYSTORE,
    "ssl.trustStore.location": TRUSTSTORE,
    "ssl.clientAuth": "none",
    "ssl.quorum.keyStore.location": KEYSTORE,
    "ssl.quorum.trustStore.location": TRUSTSTORE,
}
"""The settings of zoo.cfg in every phase except OFF."""
_PHASE_SETTINGS = {
    TlsPhase.ACCEPTED: {"sslQuorum": "false", "portUnification": "true"},
    TlsPhase.USED: {"sslQuorum": "true", "portUnification": "true"},
    TlsPhase.REQUIRED: {"sslQuorum": "true", "portUnification": "false"},
}
"""The settings of zoo.cfg that differ between the phases."""
_VERIFY_NAMES = "ssl.quorum.hostnameVerification"


def build_settings(cluster: Cluster) -> dict[str, str]:
    """Return the TLS settings of zoo.cfg for the cluster's phase."""
    phase = get_phase(cluster)
    if phase is TlsPhase.OFF:
        return {}

    # Host name verification is off by default, because ZooKeeper looks up its peers' names by reverse DNS, which often
    # returns other names than the inventory's. The verification is not needed, since only this cluster's hosts have
    # certificates from the cluster's CA.
    return {
        **_COMMON_SETTINGS,
        _VERIFY_NAMES: cluster.zookeeper.settings.get(_VERIFY_NAMES, "false"),
        **_PHASE_SETTINGS[phase],
    }


def build_files(cluster: Cluster, host: Host) -> list[Resource]:
    """Return the keystore with a server's key and certificate, and the truststore with the trusted CAs."""
    if get_phase(cluster) is TlsPhase.OFF:
        return []
    # The vault holds the keys and certificates of the cluster's hosts. It has no certificate for this host if the
    # server is about to leave the ensemble, or if TLS is about to be turned off. The server then keeps its current
    # files for now.
    if not cluster.vault or host.name not in cluster.vault.hosts:
        return []

    identity = cluster.vault.hosts[host.name].identity
    user = cluster.zookeeper.user
    notify = ("zookeeper",)
    keystore = identity.key + identity.certificate
    return [
        File(path=KEYSTORE, content=keystore, mode="0600", owner=user, group=user, secret=True, notify=notify),
        File(path=TRUSTSTORE, content=cluster.vault.trusted, notify=notify),
    ]


def remove_files(facts: Facts) -> list[Resource]:
    """Return the resources that remove the keystore and the truststore, if mesosctl has installed them on the host."""
    installed_paths = facts.zookeeper.records
    return [FileReverted(path=path) for path in (KEYSTORE, TRUSTSTORE) if path in installed_paths]


def build_client_variables(cluster: Cluster) -> dict[str, str]:
    """Return the environment variable that makes mesosctl's own Mesos programs connect to ZooKeeper with TLS.

    The result is empty until the servers accept TLS.
    """
    return {CLIENT_VARIABLE: "true"} if is_declared(cluster) and get_phase(cluster) is not TlsPhase.OFF else {}


def is_declared(cluster: Cluster) -> bool:
    """Whether the inventory asks mesosctl to set up TLS."""
    is_requested = cluster.secure and cluster.zookeeper.tls and cluster.with_role(Role.ZOOKEEPER)
    return bool(is_requested) and not find_operator_settings(cluster)


def find_operator_settings(cluster: Cluster) -> list[str]:
    """Return the names of the TLS settings in `zookeeper.settings` that conflict with mesosctl's own settings.

    Any such setting means that the operator manages TLS by hand, so mesosctl does not set TLS up.
    """
    conflicting_names = []
    for name, value in cluster.zookeeper.settings.items():
        selects_phase = name in _PHASE_SETTINGS[TlsPhase.REQUIRED]
        if selects_phase or (name in _COMMON_SETTINGS and _COMMON_SETTINGS[name] != value):
            conflicting_names.append(name)
    return conflicting_names


def is_too_old(version: str) -> bool:
    """Whether this release of ZooKeeper cannot be set up for TLS; False if the version is unknown."""
    release = versions.parse_version(version)
    return bool(release) and release < versions.parse_version(OLDEST_TLS_VERSION)


def find_too_old_version(cluster: Cluster, facts: Mapping[str, Facts]) -> str:
    """Return a running or declared ZooKeeper version that is too old for TLS, or "" if none is known."""
    server_facts = [facts[host.name] for host in cluster.with_role(Role.ZOOKEEPER) if host.name in facts]
    releases = [versions.get_tarball_version(cluster)]
    releases += [server.zookeeper.version or versions.predict_version(cluster, server) for server in server_facts]
    return next(filter(is_too_old, releases), "")


def get_phase(cluster: Cluster) -> TlsPhase:
    """Return the phase to configure on the servers. This is the goal, unless `with_phase` has set another phase."""
    phase = cluster.zookeeper.tls_phase
    return _get_goal_phase(cluster) if phase is None else phase


def with_phase(cluster: Cluster, phase: TlsPhase) -> Cluster:
    """Return a copy of the cluster with `phase` as the result of `get_phase`."""
    if phase is get_phase(cluster):
        return cluster
    return replace(cluster, zookeeper=replace(cluster.zookeeper, tls_phase=phase))


def keep_current_phase(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return a copy of the cluster that is set to the servers' current phase instead of the goal.

    If a server is too old for TLS, `zookeeper.tls` is also turned off in the result.
    """
    if is_declared(cluster) and find_too_old_version(cluster, facts):
        cluster = replace(cluster, zookeeper=replace(cluster.zookeeper, tls=False))

    servers = [
        host_facts.zookeeper
        for name, host_facts in facts.items()
        if host_facts.zookeeper.ours or cluster.host(name).has(Role.ZOOKEEPER)
    ]
    # Read the phase from the servers that are serving. If none is serving, read it from the servers whose zoo.cfg
    # mesosctl has written (`ours`).
    relevant_servers = [server for server in servers if server.serves] or [server for server in servers if server.ours]
    if not relevant_servers:
        return cluster

    # After an interrupted switch, the servers may differ by one phase. Either of the two phases works with all servers,
    # so take the median.
    return with_phase(cluster, TlsPhase(median_low(map(read_configured_phase, relevant_servers))))


def plan_phases(cluster: Cluster, facts: Mapping[str, Facts]) -> list[TlsPhase]:
    """Return the phases that lead from the current phase to the goal. Each phase needs a restart of all servers.

    `cluster` must be set to the servers' current phase. `keep_current_phase` returns such a cluster.
    """
    current, goal = get_phase(cluster), _get_goal_phase(cluster)
    if current is goal:
        return []

    members = cluster.with_role(Role.ZOOKEEPER)
    servers = [facts[host.name].zookeeper for host in members if host.name in facts]
    # A single server, or an ensemble that is completely stopped, can go to the goal in one step.
    if len(members) == 1 or (len(servers) == len(members) and not any(server.serves for server in servers)):
        return [goal]

    # If an interrupted run has not brought all servers to the current phase, that phase is repeated first. A server is
    # `pending` if its zoo.cfg has changed, but it has not been restarted yet.
    step = 1 if goal > current else -1
    is_current_complete = all(read_configured_phase(server) is current and not server.pending for server in servers)
    first = current + step if is_current_complete else current
    return [TlsPhase(number) for number in range(first, goal + step, step)]


def read_configured_phase(server: ZooKeeperFacts) -> TlsPhase:
    """Return the phase in a server's zoo.cfg. TLS that mesosctl did not set up counts as OFF."""
    if server.settings.get("ssl.quorum.keyStore.location") != KEYSTORE or KEYSTORE not in server.records:
        return TlsPhase.OFF

    # A phase matches if zoo.cfg has all of that phase's settings.
    matching = (phase for phase, settings in _PHASE_SETTINGS.items() if settings.items() <= server.settings.items())
    return next(matching, TlsPhase.OFF)


def _get_goal_phase(cluster: Cluster) -> TlsPhase:
    return TlsPhase.REQUIRED if is_declared(cluster) else TlsPhase.OFF
