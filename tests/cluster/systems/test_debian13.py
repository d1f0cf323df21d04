"""Debian 13: a bare host whose only way out is a proxy gets every role and the filter for the task ports.

Among the systems that run as hosts, it has the newest programs, so this test turns on as many of our units as it can.
"""

import json

import pytest

from mesosctl.lab import ImageKind, Release, load
from mesosctl.model import Role
from mesosctl.tasks.firewall.task_port_filter import HAS_RULES, TABLE
from tests.cluster import ingress_app
from tests.cluster.labs import initialized
from tests.cluster.name_server import gateway
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy
from tests.helpers.sites.alert_receivers import Webhook, serving
from tests.helpers.tiers.demo import APP
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

ALL_ROLES = " ".join(role for role in Role if role is not Role.NAMES)  # every agent gets that one by itself
PUBLIC_ADDRESS, PRIVATE_ADDRESS = "198.51.100.14", "10.99.0.14"
ADD_CLIENT = f"""set -e
ip netns add client
ip link add to-client type veth peer name to-host netns client
ip link set to-client up
ip -n client link set to-host up
ip -n client route add default dev to-host
for address in {PUBLIC_ADDRESS} {PRIVATE_ADDRESS}; do
    ip -n client address add $address/32 dev to-host
    ip route add $address/32 dev to-client
done
"""
"""Makes a network namespace with both addresses inside the host."""


@pytest.fixture(scope="module")
def lab(state_home):
    with temporary_lab("debian13", 1, ImageKind.PLAIN, Release.TRIXIE) as made:
        lab_proxy.cut_off(made)
        yield made


@pytest.fixture(scope="module")
def proxy(lab, tmp_path_factory):
    with lab_proxy.running(lab.host("h1").address, tmp_path_factory.mktemp("proxy")) as running:
        yield running


@pytest.fixture(scope="module")
def webhook(lab):
    """Alertmanager runs only if it has a receiver."""
    with serving(Webhook(gateway(lab))) as server:
        yield server


@pytest.fixture(scope="module")
def cluster(lab, proxy, webhook, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("debian13") / "inventory.yaml"
    cluster = initialized(lab, {"h1": ALL_ROLES}, inventory, "--domain", "*.apps.example")
    cluster.edit(lambda document: document.update(monitoring={"alerts": {"webhooks": [webhook.url]}}))
    cluster.edit(lambda document: document.update(proxy=proxy.url, task_ports={"private": "always"}))

    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    load(lab, "nginx")
    cluster.mesosctl("app", "run", str(APP))
    return cluster


def can_connect(cluster, source, port):
    connect = f"import socket; socket.create_connection(('{cluster.entry('h1')}', {port}), 5, ('{source}', 0))"
    return cluster.lab.exec("h1", ["ip", "netns", "exec", "client", "python3", "-c", connect]).returncode == 0


def test_packages_come_through_the_proxy(cluster, proxy):
    assert cluster.sh("h1", "cut -d . -f 1 /etc/debian_version").strip() == "13"
    for package in ("docker.io", "haproxy", "unbound", "prometheus"):
        assert any(f"/{package}_" in request for request in proxy.requests()), package


def test_the_ingress_serves_a_container_and_a_command(cluster, tmp_path):
    eventually(lambda: "Welcome to nginx!" in cluster.sh("h1", "curl -s --noproxy '*' localhost:10000 || true"))

    # The command serves only if it can resolve a name of the cluster.
    app = ingress_app.APP | {"cmd": f"getent hosts master.mesos || exit; {ingress_app.APP['cmd']}"}
    (tmp_path / "app.json").write_text(json.dumps(app))
    cluster.mesosctl("app", "apply", "--yes", str(tmp_path / "app.json"))
    eventually(lambda: ingress_app.https(cluster, "h1", 443, "shop.apps.example") == (200, "shop\n"))


def test_the_port_filter_restores_its_rules_and_admits_only_private_clients(cluster):
    [task] = cluster.report("app", "show", "nginx")["app"]["tasks"]
    cluster.sh("h1", f"nft delete table inet {TABLE}")
    eventually(lambda: cluster.lab.exec("h1", ["sh", "-c", HAS_RULES]).returncode == 0)

    cluster.sh("h1", ADD_CLIENT)
    try:
        assert can_connect(cluster, PUBLIC_ADDRESS, 443)
        assert can_connect(cluster, PRIVATE_ADDRESS, task["ports"][0])
        assert not can_connect(cluster, PUBLIC_ADDRESS, task["ports"][0])
    finally:
        cluster.sh("h1", "ip netns delete client")


def test_an_alert_reaches_its_receiver(cluster, webhook):
    cluster.mesosctl("alert", "test")
    assert webhook.alerts("TestAlert")


def test_the_cluster_is_verified_and_nothing_is_left_to_change(cluster):
    cluster.comes_to_break(set())
    cluster.green_status()
    cluster.mesosctl("plan")
