"""Works out the addresses of the web UIs of Marathon and Mesos, and the SSH tunnels that a browser needs for them.

If this machine can reach the cluster only through SSH, `mesosctl status` prints the commands for these tunnels. This
module does not open any tunnel itself.
"""

import errno
import socket
from collections.abc import Container
from dataclasses import dataclass
from urllib.parse import urlsplit

from mesosctl.clients import endpoints
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.marathon.component import MarathonHealth
from mesosctl.tasks.mesos.master import MastersHealth
from mesosctl.transport.http.route import Routes, Way

FIRST_UNPRIVILEGED_PORT = 1024
LAST_PORT = 65535
PRIVILEGED_PORT_OFFSET = 8000
"""The number that is added to a privileged port to get a local port. For example, 443 becomes 8443."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WebUiTunnel:
    """The SSH tunnel to one web UI."""

    title: str
    via: str
    """The name of the host to log in to."""
    port: int
    """The local port on this machine."""
    scheme: str
    server: str
    """The web UI's `ADDRESS:PORT`, as seen from the host `via`."""

    @property
    def forwarding(self) -> str:
        """The value of `ssh -L`."""
        return f"{self.port}:{self.server}"

    @property
    def url(self) -> str:
        """The URL for the browser. HTTPS works too, because the servers' certificates are valid for localhost."""
        return f"{self.scheme}://localhost:{self.port}"


def find_web_uis(cluster: Cluster, status: ClusterStatus) -> dict[str, str]:
    """Return the URLs of the leading Marathon and the leading master, by title. A service without a leader has none."""
    urls = {}
    for title, health_key, role in (("Marathon", "marathon", Role.MARATHON), ("Mesos", "masters", Role.MASTER)):
        if leader := _get_leader(cluster, status.healths.get(health_key)):
            urls[title] = endpoints.build_service_url(cluster, leader, role)
    return urls


def plan_tunnels(cluster: Cluster, status: ClusterStatus) -> list[WebUiTunnel]:
    """Return a tunnel for each web UI that this machine cannot reach directly.

    The tunnels lead to the leading master and the leading Marathon. Any other master would redirect the browser to an
    address outside the tunnel. Any other Marathon would not send the events that keep its web UI up to date.
    """
    marathon = _get_leader(cluster, status.healths.get("marathon"))
    master = _get_leader(cluster, status.healths.get("masters"))
    routes = Routes(cluster)

    tunnels: list[WebUiTunnel] = []

    def add_tunnel(title: str, url: str, via: Host) -> None:
        server = urlsplit(url)
        port = _choose_local_port(server.port or 0, taken={tunnel.port for tunnel in tunnels})
        tunnels.append(WebUiTunnel(title=title, via=via.name, port=port, scheme=server.scheme, server=server.netloc))

    if marathon and routes.find_way(marathon) is not Way.DIRECT:
        # Prefer to go through the leading master's host, so that one SSH login serves both tunnels. That host must also
        # run a Marathon. Otherwise the firewall does not let the host connect to the leading Marathon.
        via = master if master and master.has(Role.MARATHON) else marathon
        add_tunnel("Marathon", endpoints.build_service_url(cluster, marathon, Role.MARATHON), via)
    if master and routes.find_way(master) is not Way.DIRECT:
        add_tunnel("Mesos", endpoints.build_service_url(cluster, master, Role.MASTER), master)
    return tunnels


def _get_leader(cluster: Cluster, health: object) -> Host | None:
    return (
        cluster.host(health.leaders[0])
        if isinstance(health, MarathonHealth | MastersHealth) and health.leaders
        else None
    )


def _choose_local_port(remote: int, *, taken: Container[int]) -> int:
    """Return a free local port for a tunnel, as close to the remote port as possible.

    `taken` has the ports that were chosen for other tunnels. The port must also not be in use by another program, such
    as `mesosctl dev`. If it were, ssh would continue without the tunnel, and the browser would send the cluster's
    password to that other program.
    """
    preferred = remote if remote >= FIRST_UNPRIVILEGED_PORT else remote + PRIVILEGED_PORT_OFFSET
    candidates = range(preferred, LAST_PORT + 1)
    return next((port for port in candidates if port not in taken and not is_in_use(port)), preferred)


def is_in_use(port: int) -> bool:
    """Whether a program on this machine listens on the port."""
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError as error:
        return error.errno == errno.EADDRINUSE
    return False
