"""The host that was set up by hand, and its takeover."""

import json
import urllib.request
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import Lab
from mesosctl.model.distribution import Platform
from tests.cluster.conftest import Cluster, page
from tests.helpers.waiting import eventually

HOST = Platform(interpreter="/usr/bin/python3.11", python=(3, 11), architecture="x86_64", libc="glibc 2.36")
ACCEPTED = ("--accept", "zookeeper-foreign", "--accept", "mesos-foreign")


def set_up(lab: Lab, host: str, programs: Path, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """One host that was set up from this tarball as the guide says, and an operator who can log in there."""
    assert lab.exec(host, ["sh", "-c", "cat >/root/mesos.tar.gz"], stdin=programs.read_bytes()).returncode == 0
    script = Path(__file__).with_name("by_hand.sh").read_bytes()
    done = lab.exec(host, ["sh", "-s", "1", lab.host(host).address, "agent marathon"], stdin=script)
    assert done.returncode == 0, done.stderr
    monkeypatch.setenv("HOME", str(make_home(folder, lab.key, lab.state.known_hosts)))
    return Cluster(lab, folder / "inventory.yaml")


def make_home(folder: Path, key: Path, known_hosts: Path) -> Path:
    """Make the home directory of an operator who logs in with this key, and who knows these hosts."""
    ssh = folder / "home" / ".ssh"
    ssh.mkdir(parents=True, mode=0o700)
    ssh.joinpath("id_ed25519").write_bytes(key.read_bytes())
    ssh.joinpath("id_ed25519").chmod(0o600)
    ssh.joinpath("known_hosts").write_bytes(known_hosts.read_bytes())
    return ssh.parent


def take_over(cluster: Cluster, host: str) -> None:
    """Start an app, and check that its process runs on through the takeover."""
    address = cluster.lab.host(host).address
    marathon = f"http://{address}:8080"
    app = json.dumps({"id": "/keep", "cmd": "sleep 100000", "cpus": 0.1, "mem": 16}).encode()
    eventually(lambda: '"apps"' in page(f"{marathon}/v2/apps"))
    request = urllib.request.Request(f"{marathon}/v2/apps", app, {"Content-Type": "application/json"})
    urllib.request.urlopen(request, timeout=30).close()

    def tasks() -> str:
        return cluster.sh(host, "pgrep -fx 'sleep 100000' || :")

    eventually(lambda: bool(tasks()))
    running = tasks()
    told = cluster.mesosctl("init", "--from", address, "--output", str(cluster.inventory)).stdout
    assert f"{host} ({address}): zookeeper, master, agent, marathon" in told
    assert "next: mesosctl plan" in told
    assert "mesos-foreign" in cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    cluster.mesosctl("bootstrap", "--yes", *ACCEPTED)
    cluster.green_status()
    eventually(lambda: cluster.status()["marathon"]["tasks"] == 1)
    assert tasks() == running
    cluster.mesosctl("plan")
