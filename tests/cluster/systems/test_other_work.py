"""Three bare hosts behind a proxy keep their other work through an installation, a reboot and a reset.

h1 bridges guests, h2 has a service on Java 8 and an incomplete Python, and h3 routes.
"""

import hashlib
import subprocess
import tarfile

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind, load
from tests.cluster.apt import INSTALL
from tests.cluster.conftest import page
from tests.cluster.labs import initialized
from tests.cluster.playbooks import play
from tests.cluster.systems.site_work import add_work, collect_playbook_refusals, parse_refusals, reboot
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy
from tests.helpers.tiers.demo import APP
from tests.helpers.waiting import eventually, is_listening
from tests.integration.zookeeper_jars import install_java, jars

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(2400)]

ROLES = dict.fromkeys(("h1", "h2", "h3"), "zookeeper master marathon agent")


def add_java_8(cluster, host):
    archive = subprocess.run(["tar", "-cC", install_java(8).parent, "java-8"], capture_output=True, check=True).stdout
    cluster.lab.exec(host, ["tar", "-xC", "/opt"], stdin=archive).check_returncode()
    add_work(cluster, host, "add_billing")


def reaches(cluster, host, address):
    return cluster.lab.exec(host, ["ip", "netns", "exec", "vm1", "ping", "-c1", "-W3", address]).returncode == 0


def assert_site_works(cluster):
    assert reaches(cluster, "h1", "192.168.77.2")
    assert not reaches(cluster, "h1", "192.168.78.3"), "h1 has become a router"
    assert reaches(cluster, "h3", "192.168.77.2")
    assert reaches(cluster, "h3", "192.168.78.3")
    assert "dev vnet3" in cluster.sh("h1", "ip route get 172.17.5.5")
    assert "/java-8/" in cluster.sh("h2", "readlink -f /usr/bin/keytool")
    cluster.sh("h2", "systemctl restart billing")
    eventually(lambda: is_listening(cluster.entry("h2"), 9111))


def follow_advice(cluster, **expected):
    """Check that `bootstrap` is refused with these ids by host, and run the commands that it prints."""
    message = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    refusals = parse_refusals(message)
    assert {host: id for host, id, _ in refusals} == expected, message
    for host, _, command in refusals:
        cluster.sh(host, f"! command -v dockerd && {command}")


def serves_nginx(cluster):
    tasks = cluster.report("app", "show", "nginx")["app"]["tasks"]
    return any(
        "Welcome to nginx!" in page(f"http://{cluster.entry(task['host'])}:{task['ports'][0]}") for task in tasks
    )


def test_the_sites_work_survives(state_home, tmp_path):
    with (
        temporary_lab("work", 3, ImageKind.PLAIN) as lab,
        lab_proxy.running(lab.host("h1").address, tmp_path / "proxy") as proxy,
    ):
        lab_proxy.cut_off(lab)
        cluster = initialized(lab, ROLES, tmp_path / "inventory.yaml")
        cluster.edit(lambda document: document.update(proxy=proxy.url))
        add_work(cluster, "h1", "add_guests")
        add_work(cluster, "h2", "add_incomplete_python")
        add_work(cluster, "h3", "add_guests", "add_routing")
        add_java_8(cluster, "h2")
        assert_site_works(cluster)

        follow_advice(cluster, h2="java-replaced", h3="docker-forwarding")
        cluster.mesosctl("bootstrap", "--yes")
        assert_site_works(cluster)

        cluster.mesosctl("start-cluster")
        load(lab, "nginx")
        cluster.mesosctl("app", "apply", "--yes", str(APP))
        eventually(lambda: serves_nginx(cluster))
        cluster.comes_to_break(set())
        assert "zookeeper" in cluster.sh("h2", "zkCli.sh ls /")
        assert_site_works(cluster)

        reboot(cluster, *ROLES)
        cluster.green_status()
        eventually(lambda: serves_nginx(cluster))
        cluster.mesosctl("plan")
        assert_site_works(cluster)

        cluster.mesosctl("reset", "--data", "--yes-really", lab.name)
        assert_site_works(cluster)
        reboot(cluster, *ROLES)
        assert_site_works(cluster)


def test_the_ansible_roles_refuse_and_protect_the_same(state_home, tmp_path):
    roles = {"h1": "agent", "h2": ROLES["h2"], "h3": "agent"}
    with temporary_lab("roles", 3, ImageKind.PLAIN) as lab:
        cluster = initialized(lab, roles, tmp_path / "inventory.yaml")
        add_work(cluster, "h1", "add_guests")
        add_work(cluster, "h2", "add_incomplete_python")
        add_work(cluster, "h3", "add_guests", "add_routing")
        add_java_8(cluster, "h2")
        cluster.sh("h2", f"{INSTALL} firewalld && systemctl start firewalld && firewall-cmd --add-port=9111/tcp")
        cluster.sh("h1", "apt-get update && apt-mark hold docker.io")
        assert_site_works(cluster)

        refusals = collect_playbook_refusals(cluster)
        assert {(host, id) for host, id, _ in refusals} == {
            ("h1", "package-held"),
            ("h2", "java-replaced"),
            ("h2", "firewall-unsaved"),
            ("h3", "docker-forwarding"),
        }
        accepted = "mesosctl_accept=java-replaced,firewall-unsaved,docker-forwarding"
        assert [id for _, id, _ in collect_playbook_refusals(cluster, "-e", accepted)] == ["package-held"]
        for host, _, command in refusals:
            cluster.sh(host, f"! command -v dockerd && ! test -e /var/lib/mesosctl && {command}")

        assert all(play(cluster).values())
        assert_site_works(cluster)
        cluster.comes_to_break(set())
        cluster.mesosctl("plan")

        reboot(cluster, *ROLES)
        cluster.green_status()
        assert_site_works(cluster)


def test_apaches_zookeeper_runs_with_tls_on_the_hosts_java_8_and_firewalld_keeps_its_ports(state_home, tmp_path):
    release = tmp_path / "apache-zookeeper-3.6.2-bin.tar.gz"
    with tarfile.open(release, "w:gz", compresslevel=1) as archive:
        archive.add(jars("3.6"), "apache-zookeeper-3.6.2-bin/lib")
    tarball = {"location": str(release), "sha256": hashlib.sha256(release.read_bytes()).hexdigest()}

    with temporary_lab("java8", 1, ImageKind.PLAIN) as lab:
        cluster = initialized(lab, {"h1": ROLES["h1"]}, tmp_path / "inventory.yaml")
        cluster.edit(lambda document: document.update(zookeeper={"tarball": tarball}))
        add_java_8(cluster, "h1")
        cluster.sh("h1", f"{INSTALL} firewalld && systemctl start firewalld")
        cluster.sh("h1", "firewall-cmd --add-port=9112/tcp && firewall-cmd --add-service=imaps")
        cluster.sh("h1", "firewall-cmd --add-rich-rule='rule family=ipv4 port port=9111 protocol=tcp accept'")
        cluster.sh("h1", "firewall-cmd --add-rich-rule='rule family=ipv4 source address=10.99.0.1 reject'")
        cluster.sh("h1", "firewall-cmd --direct --add-rule ipv4 filter INPUT 0 -s 10.99.0.2 -j DROP")
        alternatives = cluster.sh("h1", "update-alternatives --query java")

        follow_advice(cluster, h1="firewall-unsaved")
        done = cluster.mesosctl("bootstrap", "--yes")
        assert "drops 2 unsaved rules" in " ".join((done.stdout + done.stderr).split())
        cluster.mesosctl("start-cluster")
        cluster.comes_to_break(set())
        cluster.mesosctl("plan")

        assert is_listening(cluster.entry("h1"), 9111)
        assert cluster.sh("h1", "update-alternatives --query java") == alternatives
        cluster.sh("h1", "grep -q ssl.trustStore /etc/zookeeper/conf/zoo.cfg && zkCli.sh ls /")
