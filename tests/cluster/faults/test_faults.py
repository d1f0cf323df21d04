"""What goes wrong on real hosts: each fault drops its own host only and is named with its cause and what to do; once it
is repaired the next run completes."""

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster, srvr_mode
from tests.cluster.labs import cluster_of, full, leftovers
from tests.cluster.playbooks import ROLES, run
from tests.conftest import LabFactory
from tests.helpers.sites.lab_proxy import MIRRORS

pytestmark = pytest.mark.slow

MESOS = "/usr/local/etc/mesos"
FORGET_JAVA = "dpkg --force-depends --remove default-jre-headless"
"""The package without content that stands for the runtime."""
JAVA_STATUS = "dpkg-query -W -f '${db:Status-Status}' default-jre-headless"
RIVAL = """
mkdir -p /tmp/rival/DEBIAN
printf '%s\\n' 'Package: rival' 'Version: 1' 'Architecture: all' 'Maintainer: x <x@e.org>' 'Description: x' \\
	'Conflicts: default-jre-headless' >/tmp/rival/DEBIAN/control
dpkg-deb -b /tmp/rival && dpkg -i /tmp/rival.deb
"""


@pytest.fixture(scope="module")
def five(make_lab: LabFactory, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A server and four agents."""
    roles = {"h1": "zookeeper master marathon", "h2": "agent", "h3": "agent", "h4": "agent", "h5": "agent"}
    folder = tmp_path_factory.mktemp("faults")
    with cluster_of(make_lab, "faults", roles, ImageKind.BAKED, folder) as cluster:
        yield cluster


@pytest.fixture
def ready(five: Cluster) -> Cluster:
    """The same hosts, as the inventory has them."""
    five.mesosctl("bootstrap", "--yes")
    return five


def demand_missing_java(cluster: Cluster) -> None:
    """Remove Java's package from h1, and name it in the inventory. Otherwise the remaining runtime would suffice."""
    cluster.edit(lambda document: document.update(java={"package": "default-jre-headless"}))
    cluster.sh("h1", FORGET_JAVA)


def failures(report: dict[str, Any]) -> dict[str, dict[str, str]]:
    return {name: host["failure"] for name, host in report["hosts"].items() if host["failure"]}


def causes(report: dict[str, Any]) -> dict[str, str]:
    return {name: failure["cause"] for name, failure in failures(report).items()}


def test_every_fault_is_named_and_the_others_finish(
    five: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(tmp_path / "unknown")], check=True)
    monkeypatch.setenv("OPW_PASSWORD", "not-the-password")
    login = {
        "user": "opw",
        "key": str(tmp_path / "unknown"),
        "password": "env:OPW_PASSWORD",
        "sudo": True,
        "sudo_password": "env:OPW_PASSWORD",
    }
    correct_inventory = five.inventory.read_text()

    def spoil(document: dict[str, Any]) -> None:
        hosts = document["hosts"]
        hosts["h4"]["host_keys"] = hosts["h1"]["host_keys"]
        hosts["h5"]["ssh"] = login

    five.edit(spoil)
    five.lab.stop("h3")
    with full(five, "h2", MESOS, "size=4k"):
        report = five.report("bootstrap", "--yes", expect=1)
        found = causes(report)
        assert found.pop("h3") in ("unreachable", "timeout")
        assert found == {"h2": "no-space", "h4": "host-key-changed", "h5": "authentication"}
        assert srvr_mode(five.lab.host("h1").address), "the others finish"
        assert five.sh("h1", f"ls {MESOS}/mesos-master-env.sh")
        assert leftovers(five, "h1") + leftovers(five, "h2") == []
        assert not five.sh("h2", f"ls -A {MESOS} | grep -v -e filler -e template || :"), "nothing half-written"

        messages = {name: failure["message"] for name, failure in failures(report).items()}
        assert MESOS in messages["h2"]
        assert "No space left on device" in messages["h2"]
        assert f"{five.lab.host('h3').address} port 22" in messages["h3"]
        assert "CHANGED" in messages["h4"]
        assert "password" in messages["h5"]
        assert all(failure["fix"] for failure in failures(report).values())

        screen = five.mesosctl("bootstrap", "--yes", expect=1).stdout
        assert "4 of 5 hosts failed" in screen
        for name, failure in failures(report).items():
            if name == "h3":  # the cause may be the other one this time
                assert "h3: unreachable: " in screen or "h3: timeout: " in screen
                continue
            assert f"{name}: {failure['cause']}: " in screen
            assert f"→ {failure['fix']}" in screen
        assert "not-the-password" not in screen

    five.lab.start("h3")
    monkeypatch.setenv("OPW_PASSWORD", five.lab.state.password.read_text())
    five.inventory.write_text(correct_inventory)
    five.edit(lambda document: document["hosts"]["h5"].update(ssh=login))
    five.report("bootstrap", "--yes")
    for name in ("h2", "h3", "h4", "h5"):
        assert five.sh(name, f"ls {MESOS}/mesos-agent-env.sh")

    five.inventory.write_text(correct_inventory)
    five.report("bootstrap", "--yes")
    assert five.changed("bootstrap", "--yes") == []


@pytest.mark.parametrize(
    "options",
    [
        pytest.param("size=64k", id="no block left"),
        pytest.param("size=1m,nr_inodes=60", id="no inode left"),
    ],
)
def test_no_room_for_what_is_remembered_of_a_host(ready: Cluster, options: str) -> None:
    look = "cat /etc/wgetrc /var/lib/mesosctl/manifest; ls -A /etc/profile.d /etc/apt/apt.conf.d /etc/sudoers.d"
    # The next note on the host begins in the last bytes of a block, and has no room for the rest.
    pad = "printf 'user %s\\n' $(head -c $(((8166 - $(wc -c <manifest) % 4096) % 4096)) /dev/zero | tr '\\0' x)"
    ready.sh("h2", f"cd /var/lib/mesosctl && {pad} >>manifest")
    before = ready.sh("h2", look)
    with full(ready, "h2", "/var/lib/mesosctl", options):
        proxy = {"http": "http://127.0.0.9:3128", "no_proxy": {"domains": MIRRORS}}
        ready.edit(lambda document: document.update(proxy=proxy))
        report = ready.report("bootstrap", "--yes", "--limit", "h2,prepare", expect=1)
        assert causes(report) == {"h2": "no-space"}
        assert "/var/lib/mesosctl" in failures(report)["h2"]["message"]
        assert ready.sh("h2", look) == before
        assert leftovers(ready, "h2") == []
    assert ready.changed("bootstrap", "--yes", "--limit", "h2,prepare")
    with full(ready, "h2", "/var/lib/mesosctl", options):
        ready.edit(lambda document: document.pop("proxy"))
        report = ready.report("bootstrap", "--yes", "--limit", "h2,prepare", expect=1)
        assert causes(report) == {"h2": "no-space"}
    ready.report("bootstrap", "--yes")
    assert ready.changed("bootstrap", "--yes") == []
    assert ready.sh("h2", look) == before


def test_a_file_system_that_became_read_only(ready: Cluster) -> None:
    ready.edit(lambda document: document.update(mesos={"agent": {"attributes": {"rack": "r1"}}}))
    before = ready.sh("h3", f"cat {MESOS}/*")
    ready.sh("h3", f"mount --bind {MESOS} {MESOS} && mount -o remount,bind,ro {MESOS}")
    try:
        report = ready.report("bootstrap", "--yes", expect=1)
        assert causes(report) == {"h3": "read-only"}
        assert ready.sh("h3", f"cat {MESOS}/*") == before
    finally:
        ready.sh("h3", f"umount {MESOS}")
    ready.report("bootstrap", "--yes")
    assert "r1" in ready.sh("h3", f"cat {MESOS}/mesos-agent-env.sh")
    assert ready.changed("bootstrap", "--yes") == []


def test_package_sources_out_of_reach(ready: Cluster) -> None:
    demand_missing_java(ready)
    ready.sh("h1", "rm -rf /var/lib/apt/lists/*")
    ready.edit(lambda document: document.update(proxy={"http": "http://127.0.0.1:9"}))
    report = ready.report("bootstrap", "--yes", "--accept", "proxy-unreachable", "--limit", "h1", expect=1)
    assert causes(report) == {"h1": "package-download"}
    assert "127.0.0.1:9" in failures(report)["h1"]["message"]
    ready.edit(lambda document: document.pop("proxy"))
    ready.report("bootstrap", "--yes")
    assert ready.sh("h1", JAVA_STATUS) == "installed"


def test_software_that_is_in_the_way(ready: Cluster) -> None:
    demand_missing_java(ready)
    ready.sh("h1", RIVAL)
    before = ready.sh("h1", "dpkg -l; cat /var/lib/mesosctl/manifest")
    accept = ("--accept", "package-removal:rival")
    said = ready.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    assert "h1: installing default-jre-headless would remove rival" in said
    assert " ".join(accept) in said
    assert "would remove rival" in run(["ansible-playbook", "site.yml"], ROLES, ready.environment(), works=False)
    plan = ready.mesosctl("plan", *accept, "--limit", "h1", expect=ExitCode.CHANGES_PENDING).stdout
    assert "install default-jre-headless and remove rival" in plan
    assert ready.sh("h1", "dpkg -l; cat /var/lib/mesosctl/manifest") == before
    ready.mesosctl("bootstrap", "--yes", *accept, "--limit", "h1")
    assert ready.sh("h1", JAVA_STATUS) == "installed"


def test_hosts_that_take_the_key_and_give_no_shell(five: Cluster) -> None:
    """A cloud image's answer to root, and a host that is closed to all others."""
    keys = "/root/.ssh/authorized_keys"
    answer = 'command="echo Please login as the user ops rather than the user root.; exit 142"'
    five.sh("h2", f"cp -a {keys} /root/kept; sed -i 's/^ssh-/{answer} &/' {keys}")
    five.sh("h3", "echo Closed until noon. >/etc/nologin")
    five.edit(lambda document: document["hosts"]["h3"].update(ssh={"user": "ops", "sudo": True}))
    try:
        found = failures(five.report("bootstrap", "--yes", "--limit", "h2,h3", expect=1))
        assert {name: failure["cause"] for name, failure in found.items()} == {
            "h2": "wrong-user",
            "h3": "logins-closed",
        }
        assert found["h2"]["fix"] == "set ssh.user: ops and ssh.sudo: true in the inventory"
        assert "/etc/nologin" in found["h3"]["fix"]
        for command in (["check"], ["verify"], ["exec", "true"]):
            done = five.mesosctl(command[0], "--limit", "h2,h3", *command[1:], expect=1)
            screen = " ".join((done.stdout + done.stderr).split())
            assert "Please login as the user ops" in screen
            assert "Closed until noon." in screen
            assert all(failure["fix"] in screen for failure in found.values())
    finally:
        five.edit(lambda document: document["hosts"]["h3"].pop("ssh"))
        five.sh("h2", f"mv /root/kept {keys}")
        five.sh("h3", "rm /etc/nologin")
