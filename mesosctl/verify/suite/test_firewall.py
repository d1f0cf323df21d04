"""The checks that `mesosctl verify` runs for each host's firewall, if mesosctl manages the firewall."""

import re
from collections.abc import Callable

import pytest
from testinfra.host import Host

from mesosctl.inspection.probes.host_faults import TASK_PORT_RULES, UNBLOCKED_HOSTS
from mesosctl.model import Cluster, FirewallMode, Role
from mesosctl.model import Host as Node
from mesosctl.transport import TransportError
from mesosctl.verify.checks import check
from mesosctl.verify.peer_ports import list_peer_ports_to_probe
from mesosctl.verify.rounds import map_in_same_rounds
from mesosctl.verify.services import assert_no_fault
from mesosctl.verify.suite.test_zookeeper import query_all_modes

TITLE = "Firewall"


def is_firewall_managed(cluster: Cluster) -> bool:
    return cluster.firewall is FirewallMode.MANAGED


@check(when=lambda cluster: is_firewall_managed(cluster) and len(cluster.hosts) > 1)
def test_firewalls_let_the_host_in(host: Host, node: Node, cluster: Cluster, on: Callable[[Node], Host]) -> None:
    """No firewall keeps the host from the servers that it needs"""
    # Collect the ports that this host must reach, each with the role of the servers that listen on the port.
    ports = []
    if node.roles & {Role.MASTER, Role.AGENT, Role.MARATHON}:
        ports += [(Role.ZOOKEEPER, cluster.zookeeper.client_port), (Role.MASTER, cluster.mesos.master.port)]
    if node.has(Role.MARATHON):
        ports.append((Role.MARATHON, cluster.marathon.client_port))

    targets = [(server, port) for role, port in ports for server in cluster.with_role(role)]
    if node.has(Role.ZOOKEEPER):
        targets += list_peer_ports_to_probe(cluster, node, query_all_modes(on, cluster))
    results = map_in_same_rounds(lambda target: is_let_in(host, *target), targets)

    blocked: list[str] = []
    down: list[str] = []
    for (server, port), was_let_in in zip(targets, results, strict=True):
        if was_let_in or server.name in down:
            continue
        if is_down(server, on):
            down.append(server.name)
        else:
            blocked.append(f"{server.name}:{port}")

    assert not blocked, f"no connection to {', '.join(blocked)}"
    if down:
        pytest.skip(f"{', '.join(down)} cannot be reached by SSH either, so a firewall is not the likely cause")


def is_let_in(host: Host, server: Node, port: int) -> bool:
    """Whether an attempt to connect from `host` gets through to a server's port."""
    # In bash, opening the path /dev/tcp/HOST/PORT makes a TCP connection.
    attempt = host.run("LC_ALL=C timeout 5 bash -c %s", f"exec 3<>/dev/tcp/{server.address}/{port}")
    # "Connection refused" shows that the firewall let the attempt through. A closed port is not an error here, because
    # some ports are normally closed: only ZooKeeper's leader listens on the peer port.
    return attempt.rc == 0 or "refused" in attempt.stderr


def is_down(server: Node, on: Callable[[Node], Host]) -> bool:
    """Whether SSH from mesosctl's machine gets no answer from a server. A server that rejects the login is up."""
    try:
        on(server)
    except TransportError as error:
        return error.cause in ("unreachable", "timeout")
    return False


@check(Role.AGENT, when=lambda cluster: is_firewall_managed(cluster) and bool(cluster.task_ports.private))
def test_task_port_rules_are_loaded(host: Host, node: Node) -> None:
    """If the agent filters its task ports, the rules are loaded"""
    assert_no_fault(host, node.name, TASK_PORT_RULES)


@check(when=lambda cluster: bool(cluster.lost_hosts))
def test_lost_hosts_are_blocked(host: Host, node: Node) -> None:
    """The routes that block the lost hosts are in place"""
    assert_no_fault(host, node.name, UNBLOCKED_HOSTS)


@check(when=is_firewall_managed)
def test_firewall_after_a_boot(host: Host) -> None:
    """firewalld has the cluster's rules, and will have them after a reboot"""
    # mesosctl writes a line `STORE ZONE PORTS SOURCE` to this file for each rule that it adds. STORE is "runtime" for
    # firewalld's current rules, or "permanent" for the rules that firewalld loads at boot.
    records = host.run("cat /var/lib/mesosctl/firewall").stdout
    rules = re.findall(r"^(runtime|permanent) (\S+) (\S+) (\S+)$", records, re.MULTILINE)
    if not rules or host.run("firewall-cmd --state").rc != 0:
        pytest.skip("mesosctl has no rules in a running firewalld")

    options = {"runtime": "", "permanent": "--permanent"}
    stores_and_zones = {(store, zone) for store, zone, _ports, _source in rules}
    rich_rules = {
        (store, zone): host.check_output(f"firewall-cmd {options[store]} --zone=%s --list-rich-rules", zone)
        for store, zone in stores_and_zones
    }

    missing = [
        f"{ports} for {source} ({store})"
        for store, zone, ports, source in rules
        if f'address="{source}" port port="{ports}"' not in rich_rules[store, zone]
    ]
    assert not missing, f"it lacks {', '.join(missing)}"
