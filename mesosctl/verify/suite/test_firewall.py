"""The firewall of each host, if mesosctl manages it."""

from __future__ import annotations

import re

import pytest
from testinfra.host import Host

from mesosctl.model import Cluster, FirewallMode, Role
from mesosctl.model import Host as Node
from mesosctl.verify.checks import check

TITLE = "Firewall"


def managed(cluster: Cluster) -> bool:
    return cluster.firewall is FirewallMode.MANAGED


@check(when=lambda cluster: managed(cluster) and len(cluster.hosts) > 1)
def test_firewalls_let_the_host_in(host: Host, node: Node, cluster: Cluster) -> None:
    """No firewall keeps the host from the servers that it needs"""
    ports = []
    if node.has(Role.ZOOKEEPER):
        ports += [(Role.ZOOKEEPER, cluster.zookeeper.peer_port), (Role.ZOOKEEPER, cluster.zookeeper.election_port)]
    if node.roles & {Role.MASTER, Role.AGENT, Role.MARATHON}:
        ports += [(Role.ZOOKEEPER, cluster.zookeeper.client_port), (Role.MASTER, cluster.mesos.master.port)]
    if node.has(Role.MARATHON):
        ports.append((Role.MARATHON, cluster.marathon.client_port))
    blocked = []
    for role, port in ports:
        for server in cluster.with_role(role):
            attempt = host.run("LC_ALL=C timeout 5 bash -c %s", f"exec 3<>/dev/tcp/{server.address}/{port}")
            # A refusal has passed the firewall: only ZooKeeper's leader listens on the peer port.
            if attempt.rc and "refused" not in attempt.stderr:
                blocked.append(f"{server.name}:{port}")
    assert not blocked, f"no connection to {', '.join(blocked)}"


@check(when=managed)
def test_firewall_after_a_boot(host: Host) -> None:
    """firewalld has the cluster's rules, and will have them after a reboot"""
    records = host.run("cat /var/lib/mesosctl/firewall").stdout
    rules = re.findall(r"^(runtime|permanent) (\S+) (\S+) (\S+)$", records, re.MULTILINE)
    if not rules or host.run("firewall-cmd --state").rc:
        pytest.skip("mesosctl has no rules in a running firewalld")
    options = {"runtime": "", "permanent": "--permanent"}
    listed = {
        (store, zone): host.check_output(f"firewall-cmd {options[store]} --zone=%s --list-rich-rules", zone)
        for store, zone in {rule[:2] for rule in rules}
    }
    missing = [
        f"{ports} for {source} ({store})"
        for store, zone, ports, source in rules
        if f'address="{source}" port port="{ports}"' not in listed[store, zone]
    ]
    assert not missing, f"it lacks {', '.join(missing)}"
