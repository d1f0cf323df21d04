"""`doctor` lists the largest volumes on a disk that is filling up or full."""

import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor import largest_volumes
from mesosctl.inspection.status import disks
from mesosctl.model import Cluster, Host, Role
from mesosctl.shared.disk_space import DiskSpace
from mesosctl.tasks.status import HostStatus

AGENT = Host(name="a1", address="192.0.2.1", roles=frozenset({Role.AGENT}))
CLUSTER = Cluster(name="c", hosts=(AGENT,), path=Path("inventory.yaml"), state_dir=Path("state"))
RUN = SimpleNamespace(cluster=CLUSTER, alive=CLUSTER.hosts)
GB = 2**30


def volume(app, megabytes_used, path):
    fields = {"host": "a1", "id": f"{app}#data", "container_path": "data", "role": "r", "megabytes": 200.0}
    return StoredVolume(app=app, path=str(path), used_bytes=megabytes_used * 2**20, **fields)


def ask_this_machine(run, stage, body, hosts):
    answer = PrintedValues("N")
    for line in subprocess.check_output(["sh", "-c", f"n=N\n{TELL}{body(AGENT)}"], text=True).splitlines():
        answer.add_line(line)
    return {"a1": answer}


@pytest.fixture
def agent(monkeypatch, tmp_path):
    """Its four volumes in /proc stand for those on one disk. A larger one is on another."""
    sizes = {"/a": 10, "/db": 412, "/b": 30, "/c": 20}
    volumes = (*(volume(app, used, "/proc/self") for app, used in sizes.items()), volume("/other", 999, tmp_path))
    apis = Mock()
    apis.trash().holdings.return_value = [Holdings("a1", volumes=volumes)]
    monkeypatch.setattr(largest_volumes, "ClusterApis", lambda *_, **__: apis)
    monkeypatch.setattr(largest_volumes, "ask", ask_this_machine)
    return apis.trash()


def with_free(free_bytes):
    space = DiskSpace(free_bytes, 100 * GB, 0, 0)
    return [HostStatus(host="a1", disks={"/proc": space, "/var/lib/docker": space})]


@pytest.mark.parametrize("free_bytes", [15 * GB, 0], ids=["filling", "full"])
def test_the_three_largest_volumes_are_listed_with_their_own_disk(agent, free_bytes):
    hosts = with_free(free_bytes)
    full = [replace(problem, hosts=("a1",)) for problem in disks.find_full_disks(hosts[0].disks)]
    problems = largest_volumes.add_to_problems(
        [*full, *disks.find_warnings(CLUSTER, hosts)], largest_volumes.describe_troubled_disks(RUN, hosts)
    )

    volumes = "data of /db, 412 MB (200 MB are reserved); data of /b, 30 MB; data of /c, 20 MB"
    assert [problem.text.splitlines()[1:] for problem in problems] == [[f"its largest volumes on a1: {volumes}"], []]


def test_an_agent_with_enough_room_measures_nothing(agent):
    assert largest_volumes.describe_troubled_disks(RUN, with_free(50 * GB)) == {}
    agent.holdings.assert_not_called()
