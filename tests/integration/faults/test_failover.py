"""Masters elected by a real ZooKeeper: what a task, its agent and its framework see when the leader goes."""

import http.client
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.elected_masters import Cluster
from tests.integration.programs import Scheduler
from tests.integration.zookeeper import ZooKeeper


@pytest.fixture
def cluster(tmp_path: Path, zookeeper: ZooKeeper) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path, zookeeper.url(tmp_path.name, "mesos:secret"))
    for port in cluster.masters:
        cluster.start_master(port)
    cluster.start_agent()
    yield cluster
    cluster.stop()


def other(cluster: Cluster, port: int) -> int:
    (found,) = [each for each in cluster.masters if each != port]
    return found


def counted(file: Path) -> int:
    return len(file.read_text().splitlines()) if file.exists() else 0


def test_a_killed_leader_is_followed_without_loss(cluster: Cluster, tmp_path: Path) -> None:
    first = cluster.leader()
    second = other(cluster, first)
    cluster.wait(lambda: cluster.ask(second, "/state")[0] != 503)
    assert cluster.ask(second, "/state")[:2] == (307, f"//localhost:{first}/state")
    assert cluster.ask(second, "/redirect")[:2] == (307, f"//localhost:{first}")
    assert cluster.ask(second, "/flags")[0] == 200
    assert b"secret" not in cluster.ask(second, "/flags")[2]

    ticks, go_on = tmp_path / "ticks", tmp_path / "go_on"
    scheduler = Scheduler(first)
    scheduler.launch("long", f"while [ ! -e {go_on} ]; do echo >> {ticks}; sleep 0.1; done")
    scheduler.until("TASK_RUNNING")
    (agent,) = cluster.slaves(first)

    cluster.send(first, signal.SIGKILL)
    cluster.ended(first)
    go_on.touch()  # the task ends while nobody leads
    assert cluster.leader() == second
    cluster.wait(lambda: "of the exited process" in cluster.log(first))  # its session is released
    cluster.wait(lambda: cluster.slaves(second))
    (back,) = cluster.slaves(second)
    assert (back["id"], back["pid"]) == (agent["id"], agent["pid"])
    assert "reregistered_time" in back

    again = Scheduler(second, scheduler.framework_id)
    assert again.framework_id == scheduler.framework_id
    assert again.until("TASK_FINISHED") == ["TASK_FINISHED"]
    again.call("RECONCILE", tasks=[{"task_id": {"value": "long"}, "agent_id": {"value": agent["id"]}}])
    assert again.status()["state"] == "TASK_LOST"  # gone, to a framework that is not PARTITION_AWARE: not told twice

    cluster.start_master(first)
    assert cluster.leader() == second
    cluster.wait(lambda: cluster.ask(first, "/redirect")[1] == f"//localhost:{second}")
    again.call("TEARDOWN")


def test_a_leader_that_was_frozen_exits_without_side_effects(cluster: Cluster, tmp_path: Path) -> None:
    first = cluster.leader()
    second = other(cluster, first)
    ticks = tmp_path / "ticks"
    scheduler = Scheduler(first)
    scheduler.launch("long", f"while sleep 0.1; do echo >> {ticks}; done")
    scheduler.until("TASK_RUNNING")

    cluster.send(first, signal.SIGSTOP)
    cluster.wait(lambda: cluster.ask(second, "/state")[0] == 200)
    cluster.wait(lambda: cluster.slaves(second))
    again = Scheduler(second, scheduler.framework_id)
    again.call("RECONCILE", tasks=[])
    assert again.status()["state"] == "TASK_RUNNING"

    cluster.send(first, signal.SIGCONT)
    assert cluster.ended(first) == 1
    assert "Stopping: Lost" in cluster.log(first)
    with pytest.raises((EOFError, OSError, http.client.HTTPException)):
        scheduler.event("NEVER")
    assert cluster.slaves(second)
    seen = counted(ticks)
    cluster.wait(lambda: counted(ticks) > seen)
    again.call("KILL", task_id={"value": "long"})
    assert again.until("TASK_KILLED")[-1] == "TASK_KILLED"
    again.call("TEARDOWN")


def test_a_leader_that_loses_zookeeper_stops(tmp_path: Path) -> None:
    (tmp_path / "zookeeper").mkdir()
    zookeeper = ZooKeeper(tmp_path / "zookeeper")
    zookeeper.start()
    cluster = Cluster(tmp_path, zookeeper.url("mesos"))
    try:
        cluster.start_master(cluster.masters[0])
        first = cluster.leader()
        zookeeper.kill()
        assert cluster.ended(first) == 1
        assert "Stopping: Lost" in cluster.log(first)
    finally:
        zookeeper.kill()
        cluster.stop()
