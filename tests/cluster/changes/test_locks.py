"""A control machine that is killed or interrupted, and two control machines at once."""

import re
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cluster.background import LOCK, holder, start, wait_for_line
from tests.cluster.conftest import Cluster
from tests.cluster.control_machines import with_mounts
from tests.helpers.waiting import TIMEOUT, eventually

HOSTS = ("h1", "h2", "h3", "h4", "h5")
RUN_ID = r"\d{8}T\d{6}-[0-9a-f]{6}"
LIMITS = "/etc/security/limits.d/mesosctl.conf"


@pytest.fixture
def drifted(cluster: Cluster) -> Cluster:
    """The next run has work to do in an early stage, and restarts the agents in a late one."""
    for host in HOSTS:
        cluster.sh(host, f"rm -f {LIMITS}")
    for agent in ("h4", "h5"):
        cluster.sh(agent, "echo '# by hand' >>/usr/local/etc/mesos/mesos-agent-env.sh")
    return cluster


def is_idle(cluster: Cluster, host: str) -> bool:
    """Whether no program has the host's lock. One that has just been sent takes it only after a moment."""
    works = f"read -r _ _ _ pid _ <{LOCK}; [ ! -d /proc/$pid ] || echo working"
    return not cluster.sh(host, f"{works}; sleep 2; {works}")


def test_the_lock_of_a_killed_run_is_taken_over(drifted: Cluster) -> None:
    process = start(drifted)
    wait_for_line(process, "^== prepare")
    # A program that loses its connection releases the lock, so the run is killed between two programs.
    process.send_signal(signal.SIGSTOP)
    eventually(lambda: is_idle(drifted, "h1"))
    killed = holder(drifted, "h1")
    process.kill()
    process.communicate()
    assert killed
    assert holder(drifted, "h1") == killed, "nobody gave it back"
    drifted.mesosctl("bootstrap", "--yes", "--limit", "prepare")  # the next test repairs the agents
    assert holder(drifted, "h1") == ""


def test_ctrl_c_says_what_was_done(drifted: Cluster) -> None:
    process = start(drifted)
    said = wait_for_line(process, "^== configure")
    process.send_signal(signal.SIGINT)
    rest, _ = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 130, said + rest
    summary = next(line for line in rest.splitlines() if line.startswith("bootstrap "))
    assert f"interrupted, {len(HOSTS)} hosts changed" in summary
    assert "Traceback" not in said + rest
    for host in HOSTS:
        assert "nofile" in drifted.sh(host, f"cat {LIMITS}")
    drifted.mesosctl("bootstrap", "--yes")
    assert drifted.changed("bootstrap", "--yes") == []


@pytest.fixture
def paused(drifted: Cluster) -> Iterator[subprocess.Popen[str]]:
    """A run that has the locks and does not go on: the hosts give them back in its last stage, without it too."""
    process = start(drifted)
    wait_for_line(process, "^== prepare")
    process.send_signal(signal.SIGSTOP)
    yield process
    process.send_signal(signal.SIGCONT)
    process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0, "the first run was not disturbed"


def changes_of_other_runs(cluster: Cluster) -> list[str]:
    """The hosts' logs of changes, without the paused run: its programs may still be finishing their stage."""
    paused_run = holder(cluster, "h1")
    lines = [line for host in HOSTS for line in cluster.sh(host, "cat /var/lib/mesosctl/changes").splitlines()]
    assert re.fullmatch(RUN_ID, paused_run)
    assert lines
    return [line for line in lines if paused_run not in line]


def test_a_second_run_is_refused_on_this_machine_and_on_another(
    drifted: Cluster, paused: subprocess.Popen[str], tmp_path: Path
) -> None:
    before = changes_of_other_runs(drifted)
    refused = drifted.mesosctl("bootstrap", "--yes", expect=4).stderr
    assert f"process {paused.pid}" in refused
    assert f"@{socket.gethostname()}" in refused
    assert "bootstrap" in refused
    assert changes_of_other_runs(drifted) == before
    drifted.mesosctl("plan", expect=2)  # looking is allowed

    other = tmp_path / "machine-id"
    other.write_text("0123456789abcdef0123456789abcdef\n")
    process = start(
        drifted, prefix=with_mounts({Path("/etc/machine-id"): other}), MESOSCTL_STATE=str(tmp_path / "state")
    )
    said, _ = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 4, said
    assert re.search(rf"h1-h5 are locked by \w+@{socket.gethostname()} for bootstrap since ", said), said
    assert changes_of_other_runs(drifted) == before


def test_a_lock_of_another_machine_ends(cluster: Cluster) -> None:
    cluster.sh("h1", f"echo another-run another-machine $(($(date +%s) + 600)) 1 eve@elsewhere >{LOCK}")
    refused = cluster.mesosctl("bootstrap", "--yes", expect=4).stderr
    assert "h1 is locked by eve@elsewhere" in refused
    assert holder(cluster, "h1") == "another-run"
    assert holder(cluster, "h2") == "", "the other hosts' locks are given back"
    cluster.sh("h1", f"echo another-run another-machine $(($(date +%s) - 1)) 1 eve@elsewhere >{LOCK}")
    cluster.mesosctl("bootstrap", "--yes")
