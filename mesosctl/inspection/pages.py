"""How a browser on the control machine opens the pages of a cluster that only SSH reaches."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import urlsplit

from mesosctl.clients import endpoints
from mesosctl.inspection.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.marathon.component import Marathons
from mesosctl.tasks.mesos.master import Masters
from mesosctl.transport.route import Routes, Way

FIRST_UNPRIVILEGED_PORT = 1024
INSTEAD_OF_PRIVILEGED = 8000
"""Added to a port that only root could listen on: 443 becomes 8443."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ForwardedPage:
    title: str
    via: str
    """The name of the host to log in to."""
    forwarding: str
    """The value of `ssh -L`."""
    url: str
    """Where the page is then. The certificates of servers are valid for localhost."""


def forwarded_pages(cluster: Cluster, status: ClusterStatus) -> list[ForwardedPage]:
    """The pages that need a tunnel, at the leaders: another master would redirect to an address that is of no use
    here, and another Marathon would send no events."""
    marathon = _leader(cluster, status.healths.get("marathon"))
    master = _leader(cluster, status.healths.get("masters"))
    routes = Routes(cluster)

    pages = []
    if marathon and routes.way(marathon) is not Way.DIRECT:
        # One login is enough if the firewall admits the master's host to Marathon.
        via = master if master and master.has(Role.MARATHON) else marathon
        pages.append(_page("Marathon", endpoints.url(cluster, marathon, Role.MARATHON), via))
    if master and routes.way(master) is not Way.DIRECT:
        pages.append(_page("Mesos", endpoints.url(cluster, master, Role.MASTER), master))
    return pages


def _leader(cluster: Cluster, health: object) -> Host | None:
    return cluster.host(health.leaders[0]) if isinstance(health, Marathons | Masters) and health.leaders else None


def _page(title: str, url: str, via: Host) -> ForwardedPage:
    server = urlsplit(url)
    assert server.port
    port = server.port if server.port >= FIRST_UNPRIVILEGED_PORT else server.port + INSTEAD_OF_PRIVILEGED
    return ForwardedPage(
        title=title, via=via.name, forwarding=f"{port}:{server.netloc}", url=f"{server.scheme}://localhost:{port}"
    )
