"""A cluster that was set up by hand is taken over while its app runs."""

from __future__ import annotations

import json
import urllib.request
from pathlib import Path

import pytest

from mesosctl.distribution import bundled
from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.by_hand import ACCEPTED, HOST
from tests.cluster.conftest import Cluster, page
from tests.conftest import LabFactory
from tests.waiting import eventually


@pytest.fixture
def by_hand(make_lab: LabFactory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """One host that was set up as the guide says, and an operator who can log in there."""
    lab = make_lab("hand", 1, ImageKind.BAKED)
    programs = bundled.bundle(HOST, tmp_path / "bundles").path.read_bytes()
    assert lab.exec("h1", ["sh", "-c", "cat >/root/mesos.tar.gz"], stdin=programs).returncode == 0
    script = Path(__file__).with_name("by_hand.sh").read_bytes()
    done = lab.exec("h1", ["sh", "-s", "1", lab.host("h1").address, "agent marathon"], stdin=script)
    assert done.returncode == 0, done.stderr
    ssh = tmp_path / "home" / ".ssh"
    ssh.mkdir(parents=True, mode=0o700)
    ssh.joinpath("id_ed25519").write_bytes(lab.key.read_bytes())
    ssh.joinpath("id_ed25519").chmod(0o600)
    ssh.joinpath("known_hosts").write_bytes(lab.state.known_hosts.read_bytes())
    monkeypatch.setenv("HOME", str(ssh.parent))
    return Cluster(lab, tmp_path / "inventory.yaml")


def test_tasks_run_on_while_a_cluster_is_taken_over(by_hand: Cluster) -> None:
    address = by_hand.lab.host("h1").address
    marathon = f"http://{address}:8080"
    app = json.dumps({"id": "/keep", "cmd": "sleep 100000", "cpus": 0.1, "mem": 16}).encode()
    eventually(lambda: '"apps"' in page(f"{marathon}/v2/apps"))
    request = urllib.request.Request(f"{marathon}/v2/apps", app, {"Content-Type": "application/json"})
    urllib.request.urlopen(request, timeout=30).close()

    def tasks() -> str:
        return by_hand.sh("h1", "pgrep -fx 'sleep 100000' || :")

    eventually(lambda: bool(tasks()))
    running = tasks()
    told = by_hand.mesosctl("init", "--from", address, "--output", str(by_hand.inventory)).stdout
    assert f"h1 ({address}): zookeeper, master, agent, marathon" in told
    assert "next: mesosctl plan" in told
    assert "mesos-foreign" in by_hand.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    by_hand.mesosctl("bootstrap", "--yes", *ACCEPTED)
    by_hand.green_status()
    eventually(lambda: by_hand.status()["marathon"]["tasks"] == 1)
    assert tasks() == running
    assert by_hand.sh("h1", "systemctl is-enabled mesos-slave || :").strip() == "disabled"
    by_hand.mesosctl("plan")
