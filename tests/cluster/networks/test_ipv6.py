"""A secured cluster on IPv6 addresses that the control machine cannot reach, behind a proxy in Docker's network."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialized
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy

pytestmark = pytest.mark.slow

ADDRESSES = {"h1": "fd00:30::11", "h2": "fd00:30::12"}
ROUTED = "172.17.5.5"
"""An address of h1 that h2 reaches through a gateway."""
WEB = {
    "id": "/web",
    "cmd": "echo serving; exec python3 -m http.server --bind :: $PORT0",
    "cpus": 0.1,
    "mem": 64,
    "portDefinitions": [{"port": 0}],
    "healthChecks": [{"protocol": "HTTP", "portIndex": 0, "intervalSeconds": 2}],
}


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    roles = {"h1": "zookeeper master marathon", "h2": "master marathon agent"}
    with temporary_lab("networks", 2, ImageKind.BAKED) as lab:
        cluster = initialized(lab, roles, tmp_path / "inventory.yaml")

        def move(document: dict[str, Any]) -> None:
            for name, host in document["hosts"].items():
                host.update(address=ADDRESSES[name], ssh={"address": host["address"]})

        cluster.edit(move)
        cluster.mesosctl("hosts", "trust")
        yield cluster


def test_a_cluster_runs_on_ipv6_and_docker_hides_nothing(cluster: Cluster) -> None:
    assert "host-address" in cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    for name, address in ADDRESSES.items():
        cluster.sh(name, f"sysctl -qw net.ipv6.conf.all.disable_ipv6=0; ip address add {address}/64 dev eth0 nodad")

    cluster.sh("h1", f"ip address add {ROUTED}/32 dev eth0")
    lab_proxy.stand_in(cluster.lab, "h1", f"{ROUTED}:3128")
    cluster.sh("h2", "systemctl stop docker.socket docker; ip link delete docker0; rm -rf /var/lib/docker/network")
    cluster.sh("h2", f"ip route add 172.16.0.0/15 via {cluster.lab.host('h1').address}")
    tools = dict.fromkeys(("profile", "docker", "maven", "git", "packages", "sudo"), False)
    cluster.edit(lambda document: document.update(proxy={"http": f"http://{ROUTED}:3128", "tools": tools}))

    cluster.mesosctl("bootstrap", "--yes")
    assert "docker0" in cluster.sh("h2", "ip route")
    assert " dev eth0 " in cluster.sh("h2", f"ip route get {ROUTED}")
    cluster.mesosctl("start-cluster")

    definition = cluster.inventory.with_name("web.json")
    definition.write_text(json.dumps(WEB))
    cluster.mesosctl("app", "run", str(definition))
    assert "serving" in cluster.mesosctl("app", "logs", "/web").stdout
    assert cluster.broken() == set()
    cluster.mesosctl("plan")
    cluster.mesosctl("check")
    cluster.mesosctl("doctor")
