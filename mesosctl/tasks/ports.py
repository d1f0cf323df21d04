"""The ports of the cluster: those that a host needs, and the hosts that connect to them."""

from __future__ import annotations

import re
from collections.abc import Iterator

from mesosctl.model import Cluster, DeclaredCluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.distribution import Capability
from mesosctl.settings.reader import KeyPath
from mesosctl.support.frozen import frozen
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.tasks.sections.monitoring import Monitoring

ZOOKEEPER_SETTINGS = {"secureClientPort": "ZooKeeper's TLS clients", "metricsProvider.httpPort": "ZooKeeper's metrics"}
"""Lines of zoo.cfg that open a port, with its purpose."""

TASK_PORTS = "[31000-32000]"
"""What an agent offers unless its resources say otherwise."""

_MESOS = frozenset({Role.MASTER, Role.AGENT, Role.MARATHON})
_MONITORING = frozenset({Role.MONITORING})
_INGRESS = "mesos-ingress"


@frozen()
class Port:
    """A port on which a host listens."""

    number: int
    what: str
    """The name for users: `ZooKeeper's clients`."""
    path: KeyPath
    """The key of the inventory that sets it."""
    program: str
    """The service that listens there."""
    callers: frozenset[Role] = frozenset()
    """Roles whose hosts connect to it."""
    for_users: bool = False
    """Machines outside the cluster connect to it too."""
    last: int = 0
    """The end of a range that begins with `number`."""

    @property
    def span(self) -> str:
        """`5050`, or `31000-32000`."""
        return f"{self.number}-{self.last}" if self.last > self.number else str(self.number)


@once_per_cluster
def of_role(cluster: DeclaredCluster, role: Role) -> tuple[Port, ...]:
    """The ports of the hosts with a role. The first is the one for clients."""
    match role:
        case Role.ZOOKEEPER:
            return tuple(_zookeeper(cluster))
        case Role.MASTER:
            path = ("mesos", "master", "port")
            return (
                Port(
                    cluster.mesos.master.port,
                    "the master",
                    path=path,
                    program="mesos-master",
                    callers=_MESOS | _MONITORING,
                    for_users=True,
                ),
            )
        case Role.AGENT:
            path = ("mesos", "agent", "port")
            log_readers = set() if cluster.can(Capability.FORWARD_TO_AGENTS) else {Role.MARATHON}
            return (
                Port(
                    cluster.mesos.agent.port,
                    "the agent",
                    path=path,
                    program="mesos-agent",
                    callers=_MONITORING | {Role.MASTER} | log_readers,
                    for_users=True,
                ),
            )
        case Role.MARATHON:
            number = cluster.marathon.client_port
            key = ("port",) if number == cluster.marathon.port else ("flags", "https_port")
            callers = _MONITORING | {Role.MARATHON, Role.INGRESS}  # followers forward requests to the leader
            callers |= {Role.AGENT} if cluster.with_role(Role.NAMES) else set()
            return (
                Port(number, "Marathon", path=("marathon", *key), program="marathon", callers=callers, for_users=True),
            )
        case Role.INGRESS:
            ingress = cluster.settings(Ingress)
            return (
                Port(ingress.http_port, "the ingress' HTTP", ("ingress", "http_port"), _INGRESS, for_users=True),
                Port(ingress.https_port, "the ingress' HTTPS", ("ingress", "https_port"), _INGRESS, for_users=True),
            )
        case Role.NAMES:
            return ()  # it listens at addresses of its own, which no other host reaches
        case Role.MONITORING:
            return tuple(_monitoring(cluster))


def _monitoring(cluster: DeclaredCluster) -> Iterator[Port]:
    settings = cluster.settings(Monitoring)
    yield Port(
        settings.port, "Prometheus", path=("monitoring", "port"), program="mesos-prometheus", callers=_MONITORING
    )
    if not settings.alerts.has_receivers:
        return
    path, program = ("monitoring", "alerts"), "mesos-alertmanager"
    peers = _MONITORING if cluster.hardening.protect_monitoring and cluster.secure else frozenset()
    yield Port(settings.alerts.port, "Alertmanager", path=(*path, "port"), program=program, callers=peers)
    if peers and len(cluster.with_role(Role.MONITORING)) > 1:
        yield Port(
            settings.alerts.gossip_port,
            "Alertmanager's peers",
            path=(*path, "gossip_port"),
            program=program,
            callers=peers,
        )


def _zookeeper(cluster: DeclaredCluster) -> Iterator[Port]:
    def port(number: int, what: str, *key: str, callers: frozenset[Role] = frozenset()) -> Port:
        return Port(number, what, path=("zookeeper", *key), program="zookeeper", callers=callers)

    zookeeper, peers = cluster.zookeeper, frozenset({Role.ZOOKEEPER})
    yield port(zookeeper.client_port, "ZooKeeper's clients", "client_port", callers=_MESOS)
    yield port(zookeeper.peer_port, "ZooKeeper's peers", "peer_port", callers=peers)
    yield port(zookeeper.election_port, "ZooKeeper's election", "election_port", callers=peers)
    if zookeeper.admin_port is not None:
        yield port(zookeeper.admin_port, "ZooKeeper's admin server", "admin_port")
    for name, what in ZOOKEEPER_SETTINGS.items():
        if is_port(value := zookeeper.settings.get(name, "")):
            yield port(int(value), what, "settings", name)


def port_advice(service: str, key: str) -> str:
    """What to do about another program on a service's port. `init` adds the ingress unasked, and it is optional."""
    if service == _INGRESS:
        return f"stop that program, change {key}, or remove the role ingress from this host"
    return f"stop that program, or change {key}"


def is_port(text: str) -> bool:
    return bool(re.fullmatch(r"[1-9][0-9]{0,4}", text)) and int(text) <= 65535


def listening(cluster: DeclaredCluster, host: Host) -> Iterator[Port]:
    """The ports on which a host will listen, including sshd's, which the guide's start scripts use between nodes."""
    yield Port(host.sshd_port, "sshd", path=("ssh", "port"), program="sshd", callers=frozenset({Role.MASTER}))
    for role in filter(host.has, Role):
        yield from of_role(cluster, role)
    if cluster.with_role(Role.MONITORING):
        number, path = cluster.settings(Monitoring).node_port, ("monitoring", "node_port")
        yield Port(number, "the node exporter", path=path, program="mesos-node-exporter", callers=_MONITORING)


def of_tasks(cluster: Cluster, host: Host) -> Iterator[Port]:
    """The ranges that a host's agent offers to tasks. Marathon connects to them for its health checks."""
    if not host.has(Role.AGENT):
        return
    resources = cluster.agent(host).resources
    offered = [value for name, value in resources.items() if name.partition("(")[0] == "ports"] or [TASK_PORTS]
    path, callers = ("mesos", "agent", "resources", "ports"), frozenset({Role.MARATHON, Role.INGRESS})
    for first, last in re.findall(r"(\d+) *- *(\d+)", " ".join(offered)):
        yield Port(int(first), "the tasks", path=path, program="", callers=callers, for_users=True, last=int(last))


def of_apps(cluster: Cluster, host: Host) -> Iterator[Port]:
    """The ranges in which a host's ingress serves apps."""
    for first, last in cluster.settings(Ingress).ranges if host.has(Role.INGRESS) else ():
        yield Port(first, "the service ports", ("ingress", "service_ports"), _INGRESS, for_users=True, last=last)


def incoming(cluster: Cluster, host: Host) -> list[Port]:
    """All ports at which a host may accept connections."""
    return [*listening(cluster, host), *of_tasks(cluster, host), *of_apps(cluster, host)]


def calls(cluster: Cluster, host: Host) -> Iterator[tuple[Host, Port]]:
    """The ports of other hosts that this host connects to."""
    return ((other, port) for other, port in _called_by(cluster, host.roles) if other is not host)


@once_per_cluster
def _called_by(cluster: Cluster, roles: frozenset[Role]) -> tuple[tuple[Host, Port], ...]:
    """The ports that hosts with these roles connect to. For an agent they are few, however many agents there are."""
    return tuple((host, port) for host in cluster.hosts for port in incoming(cluster, host) if port.callers & roles)
