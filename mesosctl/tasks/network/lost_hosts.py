"""Cuts off the hosts in the inventory's `lost_hosts`, with blackhole routes on every other host.

A host that was replaced while it was down may come back with its old configuration. Its agent and its master would then
rejoin the cluster, and ZooKeeper accepts any server that knows the leader. Routes are used instead of firewall rules,
because somebody else may manage the firewall.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Command, File, FileReverted, Resource, Service, ServiceRemoved
from mesosctl.tasks.packages import tools
from mesosctl.templates import render

TITLE = "Lost hosts"

SERVICE = "mesos-lost-hosts"
UNIT = f"/etc/systemd/system/{SERVICE}.service"
LIST_UNBLOCKED = (
    f"! systemctl is-active --quiet {SERVICE} 2>/dev/null || "
    rf"sed -n 's/^ExecStart=.* ip \(.*route\) replace blackhole \([^ ]*\).*/\2 \1/p' {UNIT} | "
    'while read -r _address _route; do ip $_route show type blackhole "$_address" | grep -q . || echo "$_address"; done'
)
"""A shell command that prints the addresses whose routes have vanished although the service is active."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the systemd service that adds the routes, or remove it if there are no lost hosts any more."""
    if cluster.lost_hosts and facts.init == "systemd":
        content = render(UNIT, cluster=cluster.name, addresses=cluster.lost_hosts)
        # The other tools come in a later stage.
        route_tool = tools.resources(cluster, host, facts) if "ip" in facts.missing_programs else []
        repair = Command(
            name="routes that block the lost hosts",
            check=f'[ -z "$({LIST_UNBLOCKED})" ]',
            apply=f"systemctl restart {SERVICE}",
        )
        return [*route_tool, File(path=UNIT, content=content, notify=(SERVICE,)), Service(name=SERVICE), repair]
    if SERVICE in facts.enabled:
        return [ServiceRemoved(name=SERVICE, manager=facts.init), FileReverted(path=UNIT)]
    return []
