"""The names and VIPs of an app, and what is wrong with them."""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.clients.marathon import MarathonClient
from mesosctl.marathon_model.names import DOMAIN, VIP_DOMAIN
from mesosctl.model import Cluster, Role
from mesosctl.text import printable


def name_lines(marathon: MarathonClient, cluster: Cluster | None, id: str) -> Iterator[str]:
    """Nothing if the cluster has no names."""
    answer = marathon.names(id) if not cluster or cluster.with_role(Role.NAMES) else None
    if not answer or not (cluster or answer["attached"]):
        return
    app = answer["apps"].get(id, {})
    yield from (f"name: {name}.{DOMAIN}" for name in app.get("names", ())[:1])
    yield from (f"VIP: {vip['name']}.{VIP_DOMAIN}:{vip['port']}" for vip in app.get("vips", ()))
    yield from (f"warning: {printable(problem)}" for problem in app.get("problems", ()))
