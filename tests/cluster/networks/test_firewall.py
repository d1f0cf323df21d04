"""Debian's firewalld on a server and ufw on an agent, from `init` to `reset`."""

import json
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.apt import INSTALL
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab

pytestmark = pytest.mark.slow

RULES = {
    "h1": "firewall-cmd --list-all-zones; firewall-cmd --permanent --list-all-zones",
    "h2": "cat /etc/ufw/user.rules /etc/ufw/user6.rules; iptables -S ufw-user-input; ip6tables -S ufw6-user-input",
}


@pytest.fixture(scope="module")
def cluster(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Both firewalls have a rule that is not saved, and one that mesosctl would add. h3 is not in the inventory."""
    with temporary_lab("firewall", 3, ImageKind.BAKED) as lab:
        roles = {"h1": "zookeeper master marathon", "h2": "agent"}
        cluster = initialized(lab, roles, tmp_path_factory.mktemp("firewall") / "inventory.yaml")
        cluster.edit(lambda document: document.update(docker={"source": "none"}))
        rule = f"rule family=ipv4 source address={lab.host('h2').address} port port=2181 protocol=tcp accept"
        cluster.sh("h1", f"{INSTALL} firewalld && systemctl start dbus firewalld")
        cluster.sh("h1", f"firewall-cmd --add-port=7001/tcp && firewall-cmd --add-rich-rule='{rule}'")
        cluster.sh("h2", f"{INSTALL} ufw && ufw allow 22/tcp && ufw allow 5051/tcp && ufw --force enable")
        cluster.sh("h2", "iptables -A ufw-user-input -p tcp --dport 7002 -j ACCEPT")
        yield cluster


@pytest.fixture(scope="module")
def before(cluster: Cluster) -> dict[str, str]:
    return rules(cluster)


def rules(cluster: Cluster) -> dict[str, str]:
    return {host: cluster.sh(host, script) for host, script in RULES.items()}


def findings(cluster: Cluster, expect: int = 0) -> dict[tuple[str, str], str]:
    return {
        (each["host"], each["check"]): each["message"] for each in cluster.report("check", expect=expect)["findings"]
    }


def is_open(cluster: Cluster, host: str, port: int) -> bool:
    with socket.socket() as client:
        client.settimeout(10)
        return client.connect_ex((cluster.lab.host(host).address, port)) == 0


def test_check_lists_the_blocked_ports_of_an_unmanaged_firewall(cluster: Cluster, before: dict[str, str]) -> None:
    cluster.edit(lambda document: document.update(firewall="unmanaged"))
    messages = findings(cluster, ExitCode.FAILED)
    cluster.edit(lambda document: document.update(firewall="managed"))
    assert messages["h1", "node-ports"] == "no connection to h2:31000-32000"
    assert messages["h2", "node-ports"] == "no connection to h1:5050, h1:8080"


def test_check_warns_of_a_plain_rule_in_front_of_ufw(cluster: Cluster) -> None:
    rule = "INPUT -p tcp --dport 31000:32000 -j REJECT"
    cluster.sh("h2", f"iptables -I {rule}")
    message = findings(cluster)["h2", "firewall"]
    cluster.sh("h2", f"iptables -D {rule}")
    assert message == "the chain INPUT of iptables blocks TCP ports that this host needs: 31000-32000 (the tasks)"


def test_an_app_becomes_healthy(cluster: Cluster, before: dict[str, str], tmp_path: Path) -> None:
    assert findings(cluster)["h2", "firewall"].startswith("ufw: bootstrap will open")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    app = tmp_path / "web.json"
    app.write_text(json.dumps({**json.loads(cluster.mesosctl("example", "web").stdout), "instances": 1}))
    cluster.mesosctl("app", "run", str(app))
    assert [is_open(cluster, "h1", port) for port in (5050, 8080, 2181)] == [True, True, False]
    cluster.mesosctl("plan")
    assert cluster.broken() == set()


def test_a_host_joins_and_leaves(cluster: Cluster) -> None:
    without, address = rules(cluster), cluster.lab.host("h3").address
    cluster.edit(lambda document: document["hosts"].update(h3={"address": address, "roles": ["agent"]}))
    cluster.mesosctl("hosts", "trust", "--yes")
    refusal = cluster.mesosctl("bootstrap", "--yes", "--limit", "h3", expect=ExitCode.REFUSED).stderr
    assert "the firewall of h1 does not admit h3 yet" in refusal
    cluster.mesosctl("bootstrap", "--yes")
    assert rules(cluster)["h1"].count(f'"{address}" port port="2181"') == 2
    cluster.mesosctl("remove", "h3", "--yes")
    assert rules(cluster) == without


def test_reset_leaves_the_rules_of_others(cluster: Cluster, before: dict[str, str]) -> None:
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
    assert rules(cluster) == before
