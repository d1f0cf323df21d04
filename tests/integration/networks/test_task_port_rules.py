"""The rules for private task ports, in the real kernel, with documentation addresses in three network namespaces.

outside ── eth0 ── agent ── docker0 ── container
"""

import os
import re
import select
import shlex
import signal
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.firewall import FirewallFacts
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Cluster
from mesosctl.tasks.firewall.members import AddressChange, build_task_port_update
from mesosctl.tasks.firewall.task_port_filter import HAS_RULES, RULES, TABLE, UNIT, render_rules
from mesosctl.templates import render
from tests.helpers.tiers import needs
from tests.helpers.waiting import eventually
from tests.integration.namespaces import Namespace, temporary_namespace

pytestmark = pytest.mark.needs(needs.NETWORK_NAMESPACES, needs.IPV6, "ip", "nft")

AGENT, AGENT6, STRANGER, STRANGER6 = "203.0.113.5", "2001:db8::5", "203.0.113.99", "2001:db8::99"
CONTAINER, CONTAINER6 = "172.17.0.2", "fd00:17::2"
ADMITTED = ("192.0.2.1", "2001:db8:1::1", "198.51.100.7", "2001:db8:2::7", "10.1.2.3", "100.64.0.9", "fd00:1::9")
PUBLISHED = 31999
INVENTORY = f"""\
name: c
task_ports: {{allowed_networks: [198.51.100.0/24, 198.51.100.7, "2001:db8:2::/48"]}}
hosts:
  m1: {{address: 192.0.2.1, roles: [zookeeper, master, marathon]}}
  a1: {{address: {AGENT}, roles: [agent], ssh: {{port: 31022}}, resources: {{ports: "[80-80,443-443,31000-32000]"}}}}
  a2: {{address: "2001:db8:1::1", roles: [agent]}}
"""
# As Docker publishes a port.
DOCKER_RULES = f"""\
table inet docker {{
    chain published {{
        type nat hook prerouting priority -100;
        ip daddr {AGENT} tcp dport {PUBLISHED} dnat ip to {CONTAINER}:8000
        ip6 daddr {AGENT6} tcp dport {PUBLISHED} dnat ip6 to [{CONTAINER6}]:8000
    }}
}}
"""


def make_cluster() -> Cluster:
    return read_bytes(INVENTORY.encode(), Path("/nonexistent/inventory.yaml"), require_secrets=False).cluster


def make_rules() -> str:
    cluster = make_cluster()
    return render_rules(cluster, cluster.host("a1"))


class Site(NamedTuple):
    outside: Namespace
    agent: Namespace
    container: Namespace

    def load_rules(self) -> None:
        self.agent.sh("nft -f -", make_rules())

    def count_drops(self) -> int:
        return int(re.search(r"packets (\d+)", self.agent.sh(f"nft list table inet {TABLE}"))[1])

    def is_reached(self, client: socket.socket, address: str, server: socket.socket, port: int = 0) -> bool:
        """Connect or send a datagram. Wait until that arrives at the server or is dropped, and return which."""
        drops, target = self.count_drops(), (address, port or server.getsockname()[1])
        with client, server:
            if server.type == socket.SOCK_STREAM:
                server.listen()
                client.setblocking(False)
                client.connect_ex(target)
            else:
                client.sendto(b"hello", target)

            def has_arrived() -> bool:
                return bool(select.select([server], [], [], 0)[0])

            eventually(lambda: has_arrived() or self.count_drops() > drops)
            return has_arrived()


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with (
        temporary_namespace("outside") as outside,
        temporary_namespace("agent") as agent,
        temporary_namespace("container") as container,
    ):
        agent.sh(f"""
            ip link add eth0 type veth peer name eth0 netns {outside.name}
            ip link add docker0 type veth peer name eth0 netns {container.name}
            ip address add {AGENT}/24 dev eth0; ip address add {AGENT6}/64 dev eth0
            ip address add 172.17.0.1/16 dev docker0; ip address add fd00:17::1/64 dev docker0
            ip link set eth0 up; ip link set docker0 up
            ip route add default via {STRANGER}; ip -6 route add default via {STRANGER6}
            echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding""")
        outside.sh(f"""
            for address in {STRANGER}/24 {STRANGER6}/64 {" ".join(ADMITTED)}; do ip address add $address dev eth0; done
            ip link set eth0 up; ip route add 172.17.0.0/16 via {AGENT}""")
        container.sh(f"""
            ip address add {CONTAINER}/16 dev eth0; ip address add {CONTAINER6}/64 dev eth0; ip link set eth0 up
            ip route add default via 172.17.0.1; ip -6 route add default via fd00:17::1""")
        agent.sh("nft -f -", DOCKER_RULES)

        site = Site(outside, agent, container)
        site.load_rules()
        yield site


@pytest.mark.parametrize("source", [STRANGER, STRANGER6, *ADMITTED])
def test_only_the_cluster_and_private_or_listed_networks_reach_a_task(site: Site, source: str) -> None:
    agent, container = (AGENT6, CONTAINER6) if ":" in source else (AGENT, CONTAINER)
    outside, udp = site.outside, socket.SOCK_DGRAM

    results = [
        site.is_reached(outside.open_socket(source), agent, site.agent.open_socket(agent, 31000)),
        site.is_reached(outside.open_socket(source, kind=udp), agent, site.agent.open_socket(agent, 32000, udp)),
        site.is_reached(outside.open_socket(source), agent, site.container.open_socket(container, 8000), PUBLISHED),
    ]

    assert results == [source in ADMITTED] * 3


@pytest.mark.parametrize("port", [80, 443, 31022, 5051, 30999, 32001])
def test_the_web_sshd_and_ports_that_are_not_offered_stay_open(site: Site, port: int) -> None:
    assert site.is_reached(site.outside.open_socket(STRANGER), AGENT, site.agent.open_socket(AGENT, port))


def test_the_host_and_its_containers_reach_a_task(site: Site) -> None:
    assert site.is_reached(site.agent.open_socket("127.0.0.1"), "127.0.0.1", site.agent.open_socket("127.0.0.1", 31001))
    assert site.is_reached(site.container.open_socket(CONTAINER), AGENT, site.agent.open_socket(AGENT, 31001))


def test_forwarded_traffic_is_left_alone(site: Site) -> None:
    assert site.is_reached(site.container.open_socket(CONTAINER), STRANGER, site.outside.open_socket(STRANGER, 31002))
    assert site.is_reached(site.outside.open_socket(STRANGER), CONTAINER, site.container.open_socket(CONTAINER, 31002))


@pytest.mark.parametrize(("agent", "stranger"), [(AGENT, STRANGER), (AGENT6, STRANGER6)])
def test_replies_to_a_task_port_arrive(site: Site, agent: str, stranger: str) -> None:
    assert site.is_reached(site.agent.open_socket(agent, 31003), stranger, site.outside.open_socket(stranger, 9000))

    udp = socket.SOCK_DGRAM
    with site.agent.open_socket(agent, 31003, udp) as task, site.outside.open_socket(stranger, 9000, udp) as server:
        task.sendto(b"question", (stranger, 9000))
        server.sendto(b"answer", server.recvfrom(100)[1])
        assert task.recv(100) == b"answer"


def test_loading_the_rules_keeps_open_connections_and_other_tables(site: Site) -> None:
    site.agent.sh(f"nft delete table inet {TABLE}")
    others = site.agent.sh("nft list ruleset")

    with site.agent.open_socket(AGENT, 31004) as server, site.outside.open_socket(STRANGER) as client:
        server.listen()
        client.connect((AGENT, 31004))
        site.load_rules()
        site.load_rules()
        client.sendall(b"still here")
        with server.accept()[0] as connection:
            assert connection.recv(100) == b"still here"

    assert site.agent.sh("nft list table inet docker") == others


def test_an_update_of_the_members_takes_effect_at_once(site: Site, tmp_path: Path) -> None:
    change = AddressChange(current=frozenset({STRANGER, STRANGER6}), former=frozenset({"192.0.2.1", "2001:db8:1::1"}))
    facts = replace(make_typical_facts("debian"), firewall=FirewallFacts(task_port_rules=make_rules()))
    (command,) = build_task_port_update(change, make_cluster(), facts)

    try:
        site.agent.sh(f"{command.apply}; {command.check}".replace(RULES, str(tmp_path / "rules.nft")))
        for source in (STRANGER, STRANGER6, *ADMITTED):
            agent = AGENT6 if ":" in source else AGENT
            is_reached = site.is_reached(site.outside.open_socket(source), agent, site.agent.open_socket(agent, 31005))
            assert is_reached is (source not in change.former), source
    finally:
        site.load_rules()


@pytest.mark.parametrize(
    "part", ["ruleset", f"table inet {TABLE}", f"chain inet {TABLE} new_connection", f"set inet {TABLE} ports"]
)
def test_a_flush_of_any_part_is_noticed(part: str) -> None:
    with temporary_namespace("emptied") as host:
        host.sh(f"nft -f -; {HAS_RULES}", make_rules())
        host.sh(f"nft flush {part}; ! {HAS_RULES}")


def test_the_service_loads_the_rules_again_after_each_flush(tmp_path: Path) -> None:
    rules = tmp_path / "rules.nft"
    rules.write_text(make_rules())
    command = re.search("^ExecStart=(.*)", render(UNIT, cluster="c", table=TABLE, rules=str(rules)), re.MULTILINE)[1]

    with temporary_namespace("flushed") as host:
        service = subprocess.Popen(["ip", "netns", "exec", host.name, *shlex.split(command)], start_new_session=True)
        try:
            for _ in range(3):
                eventually(lambda: TABLE in host.sh("nft list tables"))
                host.sh("nft flush ruleset")
            assert service.poll() is None
        finally:
            os.killpg(service.pid, signal.SIGKILL)
            service.wait()
