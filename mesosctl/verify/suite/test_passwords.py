"""Checks, for `mesosctl verify`, that the masters, agents and Marathon of a secured cluster require a password.

A cluster is secured if its inventory has `secure: true`. The test's docstring is its title in the report. `host` runs
commands on the tested host (testinfra), and `node` is the same host in the inventory.
"""

from functools import partial

from testinfra.host import Host

from mesosctl.clients import endpoints
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.verify.checks import check
from mesosctl.verify.http import get
from mesosctl.verify.rounds import map_in_same_rounds
from mesosctl.verify.routes import find_unprotected_routes

TITLE = "Passwords"

PATHS = {Role.MASTER: "/state", Role.AGENT: "/state", Role.MARATHON: "/v2/apps"}
"""For each service, a read-only path that must require a password. It is tried before all other routes."""


@check(when=lambda cluster: cluster.secure is True)
def test_no_answer_without_a_password(host: Host, node: Node, cluster: Cluster) -> None:
    """Masters, agents and Marathon need a password on every route that is not public"""
    roles = [role for role in PATHS if node.has(role)]
    map_in_same_rounds(partial(assert_needs_password, host, cluster, node), roles)


def assert_needs_password(host: Host, cluster: Cluster, node: Node, role: Role) -> None:
    """Fail if the service that `node` runs for `role` serves a route that is not public without a password."""
    status = get(host, cluster, node, role, PATHS[role], anonymous=True).status
    assert status == 401, f"{role} answers {PATHS[role]} with {status}"

    # The service has refused a request without a password, so it is now safe to try routes that would change something.
    table = get(host, cluster, node, role, "/system/routes")
    if table.status == 404:  # Apache Mesos does not list its routes
        return
    assert table.status == 200, f"{role} answers /system/routes with {table.status}"

    unprotected = find_unprotected_routes(host, endpoints.build_service_url(cluster, node, role), role, table.json)
    assert not unprotected, f"{role} needs no password for {', '.join(unprotected)}"
