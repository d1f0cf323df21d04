"""Two ingress hosts as `init` sets them up, one of them behind ufw, from `check` to `reset`."""

import http.client
import json
import re
import shlex
import subprocess
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.apt import INSTALL
from tests.cluster.conftest import Cluster, page
from tests.cluster.ingress_app import APP, https
from tests.cluster.playbooks import play
from tests.conftest import temporary_lab
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

INGRESSES, NAME = ("h1", "h2"), "shop.apps.example"


@pytest.fixture(scope="module")
def bare(state_home: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with temporary_lab("ingresses", 3, ImageKind.BAKED) as lab:
        cluster = Cluster(lab, tmp_path_factory.mktemp("ingresses") / "inventory.yaml")
        hosts = [f"{host.name}={host.address}" for host in lab.hosts]
        options = ("--name", lab.name, "--key", str(lab.key), "--domain", "*.apps.example")
        cluster.mesosctl("init", *options, "-o", str(cluster.inventory), *hosts)
        cluster.edit(lambda document: document.update(docker={"source": "none"}))
        cluster.mesosctl("hosts", "trust", "--yes")
        cluster.sh("h1", f"{INSTALL} ufw && ufw allow 22/tcp && ufw --force enable")
        yield cluster


@pytest.fixture(scope="module")
def cluster(bare: Cluster) -> Cluster:
    bare.mesosctl("bootstrap", "--yes")
    bare.mesosctl("start-cluster")
    deploy(bare, "one")
    return bare


def deploy(cluster: Cluster, release: str) -> None:
    app = APP | {"cmd": f"echo {release} >index.html; exec python3 -m http.server $PORT0", "instances": 2}
    file = cluster.inventory.with_name("app.json")
    file.write_text(json.dumps(app))
    cluster.mesosctl("app", "apply", "--yes", str(file))
    for host in INGRESSES:
        eventually(lambda host=host: https(cluster, host, 443, NAME) == (200, f"{release}\n"))


@contextmanager
def port_80_taken(cluster: Cluster, host: str) -> Iterator[None]:
    cluster.sh(host, "mkdir -p /srv/other && systemd-run --collect -u other python3 -m http.server -d /srv/other 80")
    try:
        eventually(lambda: "Directory listing" in page(f"http://{cluster.lab.host(host).address}/"))
        yield
    finally:
        cluster.sh(host, "systemctl stop other")


def status_at_port_80(cluster: Cluster, host: str) -> object:
    with closing(http.client.HTTPConnection(cluster.lab.host(host).address, timeout=60)) as connection:
        try:
            connection.request("GET", "/", headers={"Host": NAME})
            return connection.getresponse().status
        except (OSError, http.client.HTTPException) as error:
            return repr(error)


@contextmanager
def no_request_fails(cluster: Cluster, *hosts: str) -> Iterator[None]:
    """A client at each of these hosts, which does not fall back to another."""
    done = threading.Event()

    def load(host: str) -> Counter[object]:
        return Counter(status_at_port_80(cluster, host) for _ in iter(lambda: done.wait(0.05), True))

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(load, host) for host in hosts]
        try:
            yield
        finally:
            done.set()
    answers = [client.result() for client in clients]
    print(answers)
    assert [set(each) for each in answers] == [{200}] * len(hosts), answers


def test_a_taken_port_is_refused_with_advice(bare: Cluster) -> None:
    advice = "change ingress.http_port, or remove the role ingress from this host"
    with port_80_taken(bare, "h2"):
        findings = bare.report("check", expect=ExitCode.FAILED)["findings"]
        assert [each["host"] for each in findings if each["check"] == "ports" and advice in str(each["fix"])] == ["h2"]
        assert advice in " ".join(bare.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr.split())


def test_the_printed_command_and_urls_work_through_the_firewall(cluster: Cluster) -> None:
    shown = cluster.mesosctl("app", "show", APP["id"]).stdout
    [command] = re.findall(r"try it without DNS: (.*)", shown)
    assert subprocess.check_output([*shlex.split(command), "--noproxy", "*", "-sS"], text=True) == "one\n"
    assert [page(url) for url in re.findall(r"URL: (http://\S+)", shown)] == ["one\n"] * 2
    assert not cluster.broken("-k", "ingress")


def test_a_release_right_after_a_failover_of_marathon_loses_no_request(cluster: Cluster) -> None:
    [leader] = cluster.status()["marathon"]["leaders"]
    with no_request_fails(cluster, *INGRESSES):
        cluster.kill(leader, "marathon", "STOP")
        try:
            eventually(lambda: cluster.status()["marathon"]["leaders"] not in ([], [leader]), 180)
        finally:
            cluster.kill(leader, "marathon")
        deploy(cluster, "two")
    eventually(lambda: cluster.status()["green"], 180)


def test_a_rotation_changes_login_and_certificate_and_loses_no_request(cluster: Cluster) -> None:
    secrets = "cd /etc/mesos-ingress && grep login settings.json && sha256sum cluster.pem"
    before = cluster.sh("h1", secrets).splitlines()
    with no_request_fails(cluster, *INGRESSES):
        cluster.mesosctl("secure", "--rotate", "--yes", "--accept", "lost-authority")
        deploy(cluster, "three")
    assert set(before).isdisjoint(cluster.sh("h1", secrets).splitlines())


def test_doctor_and_the_log_say_why_an_ingress_is_down(cluster: Cluster) -> None:
    def causes() -> list[tuple[str, list[str]]]:
        return [(each["id"], each["hosts"]) for each in cluster.report("doctor", expect=ExitCode.FAILED)["causes"]]

    cluster.sh("h2", "systemctl stop mesos-ingress")
    assert causes() == [("stopped", ["h2"])]
    with port_80_taken(cluster, "h2"):
        cluster.sh("h2", "systemctl start mesos-ingress")
        log = ("logs", "mesos-ingress", "--limit", "h2")
        eventually(lambda: "port 80 is in use by" in cluster.mesosctl(*log).stdout)
        assert causes() == [("ports", ["h2"])]
    eventually(lambda: https(cluster, "h2", 443, NAME)[0] == 200)
    eventually(lambda: status_at_port_80(cluster, "h2") == 200)


def test_a_host_that_loses_the_role_closes_its_ports(cluster: Cluster) -> None:
    rules = "ufw status | grep -E '^(80|443|10000:19999)/tcp +ALLOW' | wc -l"
    assert cluster.sh("h1", rules) == "3\n"
    cluster.assign(h1="zookeeper master marathon agent")
    with no_request_fails(cluster, "h2"):
        cluster.mesosctl("bootstrap", "--yes")
    assert cluster.sh("h1", rules) == "0\n"
    assert cluster.sh("h1", "pgrep -x haproxy; find /etc/mesos-ingress -type f 2>/dev/null; true") == ""
    assert cluster.changed("bootstrap", "--yes") == []


def test_ansible_makes_a_host_an_ingress_as_bootstrap_would(cluster: Cluster) -> None:
    cluster.assign(h3="zookeeper master marathon agent ingress")
    assert play(cluster)["h3"]
    eventually(lambda: https(cluster, "h3", 443, NAME)[0] == 200)
    cluster.mesosctl("plan", expect=ExitCode.OK)


def test_reset_removes_present_and_former_ingresses(cluster: Cluster) -> None:
    cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
    for host in (*INGRESSES, "h3"):
        left = "pgrep -x haproxy; ls -d /etc/mesos-ingress /run/mesos-ingress /var/lib/mesos-ingress 2>/dev/null; true"
        assert cluster.sh(host, left) == ""
