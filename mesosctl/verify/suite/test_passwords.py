"""Passwords: what `secure: true` promises."""

from __future__ import annotations

from testinfra.host import Host

from mesosctl.clients import endpoints
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.verify.checks import check
from mesosctl.verify.http import get
from mesosctl.verify.routes import open_routes

TITLE = "Passwords"

PATHS = {Role.MASTER: "/state", Role.AGENT: "/state", Role.MARATHON: "/v2/apps"}


@check(when=lambda cluster: cluster.secure is True)
def test_no_answer_without_a_password(host: Host, node: Node, cluster: Cluster) -> None:
    """Masters, agents and Marathon need a password on every route that is not public"""
    for role in PATHS.keys() & node.roles:
        status = get(host, cluster, node, role, PATHS[role], anonymous=True).status
        assert status == 401, f"{role} answers {PATHS[role]} with {status}"
        # Only now is it safe to try routes that would change something.
        table = get(host, cluster, node, role, "/system/routes")
        if table.status == 404:  # Apache Mesos and earlier releases do not list their routes
            continue
        assert table.status == 200, f"{role} answers /system/routes with {table.status}"
        unprotected = open_routes(host, endpoints.url(cluster, node, role), role, table.json)
        assert not unprotected, f"{role} needs no password for {', '.join(unprotected)}"
