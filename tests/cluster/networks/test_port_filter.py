"""The filter for the task ports on hosts with public addresses, beside the site's own services.

Those addresses exist only inside the lab, so mesosctl runs in the network namespace of h1.
"""

from collections.abc import Iterator

import pytest
import yaml

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind, Lab
from mesosctl.tasks.firewall.task_port_filter import RULES, SERVICE, TABLE
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

ADDRESSES = {"h1": "198.51.100.11", "h2": "198.51.100.12", "h3": "198.51.100.13"}
STRANGER = "198.51.100.14"
"""A second address of h1, which the cluster does not know."""
SERVE = "/usr/bin/socat -U TCP-LISTEN:{},fork,reuseaddr /dev/null"
EMPTY_IMAGE_WITH_PROGRAMS = "-v /usr:/usr:ro -v /usr/lib:/lib:ro -v /usr/lib64:/lib64:ro bystander"
OUR_CHECKS = ("-k", "restart_loop or packet_rules or rules_are_loaded")


class PublicCluster(Cluster):
    def entry(self, host: str) -> str:
        return ADDRESSES[host]

    def command(self, *words: str) -> list[str]:
        pid = self.lab.docker.run("inspect", "--format", "{{.State.Pid}}", self.lab.host("h1").container).strip()
        return ["nsenter", "--net", "--target", pid, *words]


def add_public_addresses(lab: Lab) -> None:
    for host, address in (*ADDRESSES.items(), ("h1", STRANGER)):
        lab.exec(host, ["ip", "address", "add", f"{address}/28", "dev", "eth0"]).check_returncode()


@pytest.fixture(scope="module")
def cluster(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with temporary_lab("filter", 3, ImageKind.BAKED) as lab:
        add_public_addresses(lab)
        cluster = PublicCluster(lab, tmp_path_factory.mktemp("filter") / "inventory.yaml")
        yield initialize(cluster, {"h1": "zookeeper master marathon", "h2": "agent"})


def reaches_agent(cluster: Cluster, port: int, source: str = STRANGER) -> bool:
    target = f"TCP:{ADDRESSES['h2']}:{port},bind={source},connect-timeout=3"
    host = "h3" if source == ADDRESSES["h3"] else "h1"
    return cluster.lab.exec(host, ["socat", "-u", "/dev/null", target]).returncode == 0


def diagnose(cluster: Cluster) -> str:
    return " ".join(cluster.mesosctl("doctor", "--no-probe", expect=ExitCode.FAILED).stdout.split())


def test_the_line_in_the_refusal_keeps_the_sites_services_reachable(cluster: Cluster) -> None:
    cluster.sh("h2", f"systemd-run --unit site-api {SERVE.format(31443)}")
    cluster.sh("h2", f"docker run -d --name site-shop -p 31500:80 {EMPTY_IMAGE_WITH_PROGRAMS} {SERVE.format(80)}")

    refusal = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    assert "socat (31443/tcp), the container site-shop (31500/tcp)" in " ".join(refusal.split())
    line = next(line for line in refusal.splitlines() if "resources:" in line)
    cluster.edit(lambda document: document["hosts"]["h2"].update(yaml.safe_load(line)))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")

    cluster.sh("h2", f"systemd-run --unit site-later {SERVE.format(31900)}")
    assert "cut off public clients from socat (31900/tcp)" in " ".join(cluster.mesosctl("plan").stderr.split())
    assert [reaches_agent(cluster, port) for port in (31443, 31500, 31900)] == [True, True, False]


def test_a_host_added_with_a_limit_is_admitted_and_nothing_else_changes(cluster: Cluster) -> None:
    before, address = cluster.sh("h2", f"cat {RULES}"), ADDRESSES["h3"]
    cluster.edit(lambda document: document["hosts"].update(h3={"address": address, "roles": ["agent"]}))
    cluster.edit(lambda document: document.update(task_ports={"allowed_networks": [STRANGER]}))
    cluster.mesosctl("hosts", "trust", "--yes")

    cluster.sh("h2", "systemctl stop ssh.socket; systemctl stop ssh")
    assert "the port filter of h2" in cluster.mesosctl("bootstrap", "--yes", "--limit", "h3").stderr
    cluster.sh("h2", "systemctl start ssh")
    assert "stale port filter" in diagnose(cluster)
    assert not reaches_agent(cluster, 31900, address)

    assert f"admit {address}" in cluster.mesosctl("plan", "--limit", "h3", expect=ExitCode.CHANGES_PENDING).stdout
    assert f"h2 admit {address} to the task ports" in cluster.changed("bootstrap", "--yes", "--limit", "h3")
    assert reaches_agent(cluster, 31900, address)
    assert cluster.sh("h2", f"grep -vF {address} {RULES}") == before
    cluster.edit(lambda document: document.pop("task_ports"))


def test_lost_rules_are_found_and_the_named_commands_restore_them(cluster: Cluster) -> None:
    assert cluster.broken(*OUR_CHECKS) == set()
    cluster.sh("h2", "nft flush ruleset; iptables -F; iptables -t nat -F")
    eventually(lambda: TABLE in cluster.sh("h2", "nft list tables"))
    cluster.sh("h2", f"nft flush table inet {TABLE}")

    broken = {("h2", "test_docker_has_its_packet_rules"), ("h2", "test_task_port_rules_are_loaded")}
    assert cluster.broken(*OUR_CHECKS) == broken
    diagnosis = diagnose(cluster)
    assert "mesosctl bootstrap --limit h2" in diagnosis
    assert "mesosctl exec --limit h2 'systemctl restart docker'" in diagnosis

    cluster.mesosctl("bootstrap", "--yes", "--limit", "h2")
    cluster.mesosctl("exec", "--limit", "h2", "systemctl restart docker")
    assert cluster.broken(*OUR_CHECKS) == set()
    assert [reaches_agent(cluster, port) for port in (31500, 31900)] == [True, False]
    cluster.sh("h2", f"docker exec site-shop socat -u /dev/null TCP:{ADDRESSES['h1']}:22,connect-timeout=10")


def test_a_restart_loop_is_found_but_deliberate_restarts_are_not(cluster: Cluster) -> None:
    cluster.sh("h3", f"for _ in 1 2 3 4 5 6; do systemctl restart {SERVICE}; done")
    cluster.sh("h2", f"sed -i 's/nft monitor/nft mistake/' /etc/systemd/system/{SERVICE}.service")
    cluster.sh("h2", f"systemctl daemon-reload; systemctl restart {SERVICE}")
    eventually(lambda: int(cluster.sh("h2", f"systemctl show -p NRestarts --value {SERVICE}")) > 5)

    assert cluster.broken(*OUR_CHECKS) == {("h2", "test_no_restart_loop")}
    assert f"systemd restarts {SERVICE} again and again" in diagnose(cluster)
    cluster.mesosctl("bootstrap", "--yes", "--limit", "h2")
    assert cluster.broken(*OUR_CHECKS) == set()


def test_a_removed_host_is_no_longer_admitted(cluster: Cluster) -> None:
    cluster.mesosctl("remove", "h3", "--yes")
    assert not reaches_agent(cluster, 31900, ADDRESSES["h3"])
