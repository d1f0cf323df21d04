"""The checks of `verify` put a bounded load on the servers, and leave no errors in a working ZooKeeper's log."""

import os
import subprocess
from itertools import accumulate

import pytest

from mesosctl.model import Cluster, Host, Role
from mesosctl.verify import pacing
from mesosctl.verify.peer_ports import list_peer_ports_to_probe

SERVERS = tuple(
    Host(name=f"m{number}", address=f"192.0.2.{number}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=number)
    for number in (1, 2, 3)
)


def run_paced(shell, function, commands, folder):
    scripts = (f"{function}\n{script}" for script in pacing.pace_commands(commands))
    outputs = (subprocess.check_output([shell, "-c", script], cwd=folder, text=True, timeout=60) for script in scripts)
    return "".join(outputs).split()


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize("count", [1, 26])
def test_all_commands_run_but_only_a_few_at_a_time(shell, count, tmp_path, monkeypatch):
    monkeypatch.setattr(pacing, "PATIENCE_SECONDS", 60)
    function = "work() { echo 1 >>log; sleep 0.02; echo -1 >>log; echo $1; }"

    printed = run_paced(shell, function, [f"work {number}" for number in range(count)], tmp_path)

    assert sorted(map(int, printed)) == list(range(count))
    assert max(accumulate(map(int, (tmp_path / "log").read_text().split()))) <= pacing.QUEUES


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_a_command_that_hangs_does_not_block_its_queue(shell, tmp_path, monkeypatch):
    monkeypatch.setattr(pacing, "PATIENCE_SECONDS", 0.05)
    monkeypatch.setattr(pacing, "QUEUES", 1)
    os.mkfifo(tmp_path / "pipe")

    assert run_paced(shell, "release() { echo late >pipe; }", ["cat pipe", "release"], tmp_path) == ["late"]


@pytest.mark.parametrize(
    ("modes", "expected"),
    [
        (("follower", "leader", "follower"), "m3:2888"),
        (("leader", "follower", ""), "m2:2888 m3:2888 m3:3888"),
        (("", "leader", "follower"), "m2:2888 m2:3888 m3:2888 m3:3888"),
    ],
)
def test_ports_that_the_quorum_uses_are_not_probed(modes, expected, tmp_path):
    modes_by_name = {server.name: mode for server, mode in zip(SERVERS, modes, strict=True)}
    cluster = Cluster(name="c", hosts=SERVERS, path=tmp_path, state_dir=tmp_path)
    targets = list_peer_ports_to_probe(cluster, SERVERS[0], modes_by_name)
    assert " ".join(f"{server.name}:{port}" for server, port in targets) == expected
