"""A host's address for its peers and for SSH, IPv6, and the network of Docker's bridge."""

import os
import socket
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from mesosctl import tasks
from mesosctl.ansible.inventory import AnsibleInventory
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts, make_typical_facts, network
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.docker import DockerFacts
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, Host, Role
from mesosctl.runtime.socket_tables import find_local_peer
from mesosctl.tasks import safety_checks
from mesosctl.tasks.docker import bridge
from mesosctl.transport.configuration.endpoint import Endpoints
from tests.helpers.tiers import needs
from tests.unit.components.daemon_plans import list_written


def route(destination: str, device: str, *, via_gateway: bool = False) -> str:
    """The line that a host prints for an entry of /proc/net/route."""
    parsed = IPv4Network(destination)
    address, mask = (part.packed[::-1].hex().upper() for part in (parsed.network_address, parsed.netmask))
    return f"route {device} {address} {mask} {'0003' if via_gateway else '0001'}"


LINK = route("10.0.0.0/24", "eth0")


def loaded(folder: Path, *hosts: str, more: str = "") -> Cluster:
    path = folder / "inventory.yaml"
    lines = [f"  h{number}: {{roles: [master, agent], {keys}}}" for number, keys in enumerate(hosts, 1)]
    lines[1:] = [line.replace("master, ", "") for line in lines[1:]]
    path.write_text("\n".join(["name: test", more, "hosts:", *lines, ""]))
    return load_inventory(path)


def told(*lines: str, running: bool = False, daemon_json: str | None = None) -> Facts:
    """The facts of a host whose program has printed these lines."""
    answer = PrintedValues("n")
    for line in ("address 127.0.0.1", "address 10.0.0.2", route("0.0.0.0/0", "eth0", via_gateway=True), *lines):
        answer.add_line(f"n {line}")
    engine = DockerFacts(running=running, settings=daemon_json)
    return replace(make_typical_facts("debian"), network=network.read(answer), docker_engine=engine)


def agent_of(master: str, own: str = "10.0.0.2") -> Cluster:
    hosts = (
        Host(name="m", address=master, roles=frozenset({Role.MASTER})),
        Host(name="a", address=own, roles=frozenset({Role.AGENT})),
    )
    return Cluster(name="c", hosts=hosts, path=Path("inventory.yaml"), state_dir=Path("state"))


def refused(cluster: Cluster, facts: Facts) -> list[str]:
    return [refusal.id for refusal in safety_checks.network.check_docker_bridges(cluster, {"a": facts})]


@pytest.mark.parametrize(
    ("given", "name", "reached"),
    [
        ("203.0.113.5", "203.0.113.5", ("203.0.113.5", 22)),
        ("203.0.113.5:2201", "203.0.113.5", ("203.0.113.5", 2201)),
        ("[2001:db8::5]:2201", "2001:db8::5", ("2001:db8::5", 2201)),
        ("2001:db8::5", "2001:db8::5", ("2001:db8::5", 22)),
        ("prod_m1", "prod_m1", ("192.0.2.9", 2022)),
    ],
)
def test_ssh_address_counts_for_the_control_machine_alone(
    tmp_path: Path, given: str, name: str, reached: tuple[str, int]
) -> None:
    (tmp_path / "config").write_text("Host prod_m1\n  HostName 192.0.2.9\n  Port 2022\n")
    hosts = (f'address: 10.0.0.1, ssh: {{address: "{given}"}}', "address: 10.0.0.2, ssh: {jump: h1}")
    cluster = loaded(tmp_path, *hosts, more="ssh: {config: config}")
    first, second = cluster.hosts
    for endpoint in (Endpoints(cluster).resolve(first), Endpoints(cluster).resolve(second).jump):
        assert endpoint
        assert (endpoint.address, endpoint.port) == reached
    assert (first.address, first.ssh.port) == ("10.0.0.1", 22)
    variables = AnsibleInventory(cluster).build_host_variables(first)
    assert (variables["ansible_host"], variables["ansible_port"]) == (name, reached[1])


def test_two_hosts_cannot_share_an_ssh_address(tmp_path: Path) -> None:
    with pytest.raises(MesosctlError, match="at the same address"):
        loaded(tmp_path, "address: 10.0.0.1", "address: 10.0.0.2", more="ssh: {address: 203.0.113.5}")


@pytest.mark.parametrize(
    ("master", "lines", "bip"),
    [
        ("10.0.0.1", [LINK], None),
        ("172.17.5.5", [LINK], "172.18.0.1/16"),
        ("172.17.5.5", [route("172.17.5.0/24", "eth0")], None),
        ("172.17.5.5", [route("172.16.0.0/12", "eth0", via_gateway=True)], "192.168.0.1/20"),
        (
            "172.17.5.5",
            [route("128.0.0.0/1", "tun0", via_gateway=True)],
            "172.18.0.1/16",
        ),
        ("172.18.5.5", [route("172.17.0.0/24", "eth0")], "172.19.0.1/16"),
        (
            "10.0.0.1",
            ["connections 0 0 [::ffff:10.0.0.2]:22 [::ffff:172.17.9.9]:4711", "peer 172.18.0.53"],
            "172.19.0.1/16",
        ),
        ("172.17.5.5", [route("172.17.0.0/16", "docker0")], "172.18.0.1/16"),
        ("172.17.5.5", ["bridge_flags 1"], None),
    ],
)
def test_the_bridge_moves_out_of_the_way(master: str, lines: list[str], bip: str | None) -> None:
    cluster, facts = agent_of(master), told(*lines)
    written = list_written(cluster, cluster.host("a"), facts)
    assert written == ([{"bip": bip}] if bip else [])
    assert refused(cluster, facts) == []


def test_the_owner_of_another_file_is_told_the_line_that_moves_the_bridge() -> None:
    cluster, facts = agent_of("172.17.5.5"), told(LINK, daemon_json='{"debug": true}')
    [refusal] = safety_checks.network.check_docker_bridges(cluster, {"a": facts})
    assert list_written(cluster, cluster.host("a"), facts) == []
    assert (refusal.id, refusal.fix.endswith('"bip": "172.18.0.1/16" to `docker.settings`')) == ("docker-bridge", True)


def test_the_operators_bridge_is_refused_rather_than_changed() -> None:
    cluster, facts = agent_of("10.9.0.7"), told(LINK, daemon_json='{"bip": "10.9.0.1/24"}')
    assert (list_written(cluster, cluster.host("a"), facts), refused(cluster, facts)) == ([], ["docker-bridge"])


def test_a_running_engine_is_left_alone() -> None:
    cluster, facts = agent_of("172.17.5.5"), told(route("172.17.0.0/16", "docker0"), running=True)
    assert (list_written(cluster, cluster.host("a"), facts), refused(cluster, facts)) == ([], [])
    assert list(bridge.find_hidden_addresses(cluster, cluster.host("a"), facts).values()) == [["m (172.17.5.5)"]]


@pytest.mark.parametrize("family", ["debian", "redhat"])
def test_no_file_has_an_ipv6_address_and_a_port_without_brackets(family: str) -> None:
    host = Host(name="h", address="fd00::a", roles=frozenset(Role), zookeeper_id=1)
    cluster = replace(agent_of(""), hosts=(host,))
    for stage in tasks.STAGES:
        for resource in tasks.resources_of(stage, cluster, host, make_typical_facts(family)):
            assert "fd00::a:" not in repr(resource), resource.id


@pytest.mark.parametrize("address", ["127.0.0.1", pytest.param("::1", marks=pytest.mark.needs(needs.IPV6))])
def test_the_agent_finds_the_socket_of_an_executor(address: str) -> None:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    server = socket.create_server((address, 0), family=family)
    with server, socket.create_connection(server.getsockname()[:2]) as client:
        peer = find_local_peer(client.getsockname()[:2], client.getpeername()[:2])
        assert peer == (os.geteuid(), Path(f"/proc/self/fd/{client.fileno()}").stat().st_ino)
