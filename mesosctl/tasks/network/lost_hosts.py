"""Isolates hosts that are lost for good: no other host answers them.

A host that was replaced while it was down returns with its former configuration. Its agent and its master would take
part again, and ZooKeeper accepts any server that knows the leader. Routes are used instead of a firewall, which may
belong to somebody else.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import File, FileReverted, Resource, Service, ServiceRemoved
from mesosctl.templates import render

TITLE = "Lost hosts"

SERVICE = "mesos-lost-hosts"
UNIT = f"/etc/systemd/system/{SERVICE}.service"


class Routes(NamedTuple):
    cluster: str
    addresses: tuple[str, ...]


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if cluster.lost_hosts and facts.init == "systemd":
        content = render(UNIT[1:], Routes(cluster.name, cluster.lost_hosts))
        return [File(path=UNIT, content=content, notify=(SERVICE,)), Service(name=SERVICE)]
    if SERVICE in facts.enabled:
        return [ServiceRemoved(name=SERVICE, manager=facts.init), FileReverted(path=UNIT)]
    return []
