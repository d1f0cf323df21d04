"""Lists the network ports that each host of a cluster listens on, and which hosts connect to those ports.

Firewall rules, connectivity checks and the inventory's check for clashing ports are derived from these lists.
"""

import re
from collections.abc import Iterator

from mesosctl.model import Cluster, DeclaredCluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.settings.reader import KeyPath
from mesosctl.support.frozen import frozen
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.tasks.sections.monitoring import Monitoring

ZOOKEEPER_PORT_SETTINGS = {
    "secureClientPort": "ZooKeeper's TLS clients",
    "metricsProvider.httpPort": "ZooKeeper's metrics",
}
"""The settings of zoo.cfg that open a further port, each with a description of that port."""

TASK_PORTS = "[31000-32000]"
"""The ports that an agent offers to tasks, unless its resources set others."""

_MESOS_ROLES = frozenset({Role.MASTER, Role.AGENT, Role.MARATHON})
_MONITORING = frozenset({Role.MONITORING})
_INGRESS_SERVICE = "mesos-ingress"


@frozen()
class Port:
    """A port, or a range of ports, on which a host listens."""

    number: int
    what: str
    """How messages refer to the port, such as `ZooKeeper's clients`."""
    path: KeyPath
    """The inventory key that sets the port."""
    program: str
    """The service that listens on the port, or "" for the tasks' ports."""
    callers: frozenset[Role] = frozenset()
    """The roles of the hosts that connect to the port."""
    for_users: bool = False
    """Whether machines outside the cluster connect to the port too."""
    last: int = 0
    """For a range, its last port. The first is `number`."""

    @property
    def checked_callers(self) -> frozenset[Role]:
        """The callers whose connections are checked one by one.

        Agents are left out for the tasks' ports, because that would take a check for every pair of agents.
        """
        return self.callers if self.program else self.callers - {Role.AGENT}

    @property
    def span(self) -> str:
        """The port or range as text, such as `5050` or `31000-32000`."""
        return f"{self.number}-{self.last}" if self.last > self.number else str(self.number)


@once_per_cluster
def list_role_ports(cluster: DeclaredCluster, role: Role) -> tuple[Port, ...]:
    """Return the ports that the hosts with a role listen on. The port for clients comes first."""
    match role:
        case Role.ZOOKEEPER:
            return tuple(_list_zookeeper_ports(cluster))
        case Role.MASTER:
            path = ("mesos", "master", "port")
            return (
                Port(
                    cluster.mesos.master.port,
                    "the master",
                    path=path,
                    program="mesos-master",
                    callers=_MESOS_ROLES | _MONITORING,
                    for_users=True,
                ),
            )
        case Role.AGENT:
            path = ("mesos", "agent", "port")
            # Marathon connects to an agent to tell a hanging task from an unreachable host, and may fetch logs there.
            return (
                Port(
                    cluster.mesos.agent.port,
                    "the agent",
                    path=path,
                    program="mesos-agent",
                    callers=_MONITORING | {Role.MASTER, Role.MARATHON},
                    for_users=True,
                ),
            )
        case Role.MARATHON:
            number = cluster.marathon.client_port
            # Clients use Marathon's plain HTTP port or, with TLS, the port in its flag `https_port`.
            key = ("port",) if number == cluster.marathon.port else ("flags", "https_port")
            # Marathons connect to each other, because followers forward requests to the leader.
            callers = _MONITORING | {Role.MARATHON, Role.INGRESS}
            if cluster.with_role(Role.NAMES):
                # The names service runs on the agents, and fetches the apps from Marathon.
                callers |= {Role.AGENT}
            return (
                Port(number, "Marathon", path=("marathon", *key), program="marathon", callers=callers, for_users=True),
            )
        case Role.INGRESS:
            ingress = cluster.settings(Ingress)
            return (
                Port(
                    ingress.http_port, "the ingress' HTTP", ("ingress", "http_port"), _INGRESS_SERVICE, for_users=True
                ),
                Port(
                    ingress.https_port,
                    "the ingress' HTTPS",
                    ("ingress", "https_port"),
                    _INGRESS_SERVICE,
                    for_users=True,
                ),
            )
        case Role.NAMES:
            # The names service listens only on host-local addresses, which no other host can reach.
            return ()
        case Role.MONITORING:
            return tuple(_list_monitoring_ports(cluster))


def _list_monitoring_ports(cluster: DeclaredCluster) -> Iterator[Port]:
    """Yield Prometheus' port. If the inventory has receivers for alerts, also yield Alertmanager's ports."""
    settings = cluster.settings(Monitoring)
    yield Port(
        settings.port, "Prometheus", path=("monitoring", "port"), program="mesos-prometheus", callers=_MONITORING
    )
    if not settings.alerts.has_receivers:
        return

    path = ("monitoring", "alerts")
    program = "mesos-alertmanager"
    # Alertmanagers talk to each other only if monitoring uses TLS.
    has_tls = cluster.hardening.protect_monitoring and cluster.secure
    peers = _MONITORING if has_tls else frozenset()
    yield Port(settings.alerts.port, "Alertmanager", path=(*path, "port"), program=program, callers=peers)
    if peers and len(cluster.with_role(Role.MONITORING)) > 1:
        yield Port(
            settings.alerts.gossip_port,
            "Alertmanager's peers",
            path=(*path, "gossip_port"),
            program=program,
            callers=peers,
        )


def _list_zookeeper_ports(cluster: DeclaredCluster) -> Iterator[Port]:
    def port(number: int, what: str, *key: str, callers: frozenset[Role] = frozenset()) -> Port:
        return Port(number, what, path=("zookeeper", *key), program="zookeeper", callers=callers)

    zookeeper, peers = cluster.zookeeper, frozenset({Role.ZOOKEEPER})
    yield port(zookeeper.client_port, "ZooKeeper's clients", "client_port", callers=_MESOS_ROLES)
    yield port(zookeeper.peer_port, "ZooKeeper's peers", "peer_port", callers=peers)
    yield port(zookeeper.election_port, "ZooKeeper's election", "election_port", callers=peers)
    if zookeeper.admin_port is not None:
        yield port(zookeeper.admin_port, "ZooKeeper's admin server", "admin_port")
    for name, what in ZOOKEEPER_PORT_SETTINGS.items():
        if is_port(value := zookeeper.settings.get(name, "")):
            yield port(int(value), what, "settings", name)


def advise_on_port_conflict(service: str, key: str) -> str:
    """Return advice for the case that another program uses a service's port. `key` is the port's inventory key.

    For the ingress, the advice also suggests removing the role. `mesosctl init` adds that role by default, but a
    cluster works without it.
    """
    if service == _INGRESS_SERVICE:
        return f"stop that program, change {key}, or remove the role ingress from this host"
    return f"stop that program, or change {key}"


def is_port(text: str) -> bool:
    return bool(re.fullmatch(r"[1-9][0-9]{0,4}", text)) and int(text) <= 65535


def list_listening_ports(cluster: DeclaredCluster, host: Host) -> Iterator[Port]:
    """Yield the ports on which a host's services will listen.

    The port of sshd is included, because Mesos' scripts that start the whole cluster run on a master and log in to the
    other hosts.
    """
    yield Port(host.sshd_port, "sshd", path=("ssh", "port"), program="sshd", callers=frozenset({Role.MASTER}))
    for role in filter(host.has, Role):
        yield from list_role_ports(cluster, role)
    if cluster.with_role(Role.MONITORING):
        number, path = cluster.settings(Monitoring).node_port, ("monitoring", "node_port")
        yield Port(number, "the node exporter", path=path, program="mesos-node-exporter", callers=_MONITORING)


def list_task_ports(cluster: DeclaredCluster, host: Host) -> Iterator[Port]:
    """Yield the ranges of ports that a host's agent offers to tasks. Marathon's health checks connect to them."""
    if not host.has(Role.AGENT):
        return

    path = ("mesos", "agent", "resources", "ports")
    callers = frozenset({Role.MARATHON, Role.INGRESS})
    if cluster.with_role(Role.NAMES):
        # Each agent forwards the connections to an app's VIP to the app's tasks on other agents.
        callers |= {Role.AGENT}
    for ranges in parse_offered_ports(cluster, host).values():
        for part in ranges:
            yield Port(part.start, "the tasks", path, program="", callers=callers, for_users=True, last=part.stop - 1)


def parse_offered_ports(cluster: DeclaredCluster, host: Host) -> dict[str, list[range]]:
    """Return an agent's ranges of ports by the name of their resource: `ports`, or `ports(ROLE)` if reserved."""
    resources = cluster.agent(host).resources
    offered = {name: value for name, value in resources.items() if name.partition("(")[0] == "ports"}
    return {
        name: [range(int(first), int(last) + 1) for first, last in re.findall(r"(\d+) *- *(\d+)", value)]
        for name, value in (offered or {"ports": TASK_PORTS}).items()
    }


def list_service_ports(cluster: DeclaredCluster, host: Host) -> Iterator[Port]:
    """Yield the ranges of "service ports": the ports on which this host's ingress accepts connections for apps."""
    if not host.has(Role.INGRESS):
        return
    for first, last in cluster.settings(Ingress).ranges:
        yield Port(
            first, "the service ports", ("ingress", "service_ports"), _INGRESS_SERVICE, for_users=True, last=last
        )


def list_incoming_ports(cluster: Cluster, host: Host) -> list[Port]:
    """Return all ports at which a host may accept connections."""
    return [*list_listening_ports(cluster, host), *list_task_ports(cluster, host), *list_service_ports(cluster, host)]


def list_outgoing_connections(cluster: Cluster, host: Host) -> Iterator[tuple[Host, Port]]:
    """Yield (other host, port) for each port of another host that this host connects to."""
    return ((other, port) for other, port in _list_ports_called_by(cluster, host.roles) if other is not host)


@once_per_cluster
def _list_ports_called_by(cluster: Cluster, roles: frozenset[Role]) -> tuple[tuple[Host, Port], ...]:
    """Return (host, port) for each port in the cluster that hosts with these roles connect to.

    The result is cached for each set of roles, so all agents share one list. That list stays short even in a large
    cluster, because it leaves out the connections between agents.
    """
    return tuple(
        (host, port)
        for host in cluster.hosts
        for port in list_incoming_ports(cluster, host)
        if port.checked_callers & roles
    )
