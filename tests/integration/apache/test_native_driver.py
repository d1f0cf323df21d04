"""A framework on the scheduler driver of Apache Mesos itself, with real masters and a real agent on loopback."""

import base64
import os
import signal
from pathlib import Path

import pytest

from tests.clients import environment
from tests.clients.driver import CLIENTS, Framework, task
from tests.integration.elected_masters import Cluster
from tests.integration.programs import Programs
from tests.integration.zookeeper import ZooKeeper

PYTHON = os.environ.get("MESOSCTL_TESTS_DRIVER", "")

NO_DRIVER = "needs Apache Mesos' driver: MESOSCTL_TESTS_DRIVER names a Python that can import mesos.scheduler"

pytestmark = [pytest.mark.slow, pytest.mark.skipif(not PYTHON, reason=NO_DRIVER)]


def on_libmesos() -> list[str]:
    return [PYTHON, str(CLIENTS / "native_framework.py")]


def test_tasks_and_a_failover_of_the_framework(programs: Programs, tmp_path: Path) -> None:
    master = f"127.0.0.1:{programs.master_port}"
    framework = Framework(master, tmp_path / "native.log", on_libmesos)
    again = None
    try:
        framework_id = framework.event("registered")["framework_id"]
        framework.order(launch=[task("good", "true")])
        assert framework.states("good", "TASK_FINISHED") == ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]
        framework.order(launch=[task("long", "sleep 1000")])
        assert framework.states("long", "TASK_RUNNING") == ["TASK_STARTING", "TASK_RUNNING"]
        framework.order(reconcile=["long"])
        assert framework.event("update")["status"]["reason"] == "REASON_RECONCILIATION"
        again = Framework(master, tmp_path / "again.log", on_libmesos, id={"value": framework_id})
        again.event("registered")
        assert framework.event("error")["message"] == "Framework failed over"
        again.order(kill="long")
        assert again.states("long", "TASK_KILLED") == ["TASK_KILLED"]
        again.stop(teardown=True)
        programs.wait(lambda: programs.state()["completed_frameworks"])
    finally:
        framework.close()
        if again:
            again.close()


def test_a_restarted_master(programs: Programs, tmp_path: Path) -> None:
    """The driver does not notice, but its next call brings the framework back."""
    framework = Framework(f"127.0.0.1:{programs.master_port}", tmp_path / "native.log", on_libmesos)
    try:
        framework.event("registered")
        framework.order(launch=[task("long", "sleep 1000")])
        framework.states("long", "TASK_RUNNING")
        programs.kill("master")
        programs.start_master()
        programs.wait(lambda: programs.state()["frameworks"])
        framework.order(kill="long")
        assert framework.states("long", "TASK_KILLED")[-1] == "TASK_KILLED"
        framework.stop(teardown=True)
        programs.wait(lambda: programs.state()["completed_frameworks"])
    finally:
        framework.close()


def test_messages_to_an_executor(programs: Programs, tmp_path: Path) -> None:
    framework = Framework(f"127.0.0.1:{programs.master_port}", tmp_path / "native.log", on_libmesos)
    try:
        framework.event("registered")
        command = f"exec {environment.interpreter()} {CLIENTS / 'pymesos_executor.py'}"
        executor = {"executor_id": {"value": "sleeper"}, "command": {"value": command}}
        framework.order(launch=[task("long", data=base64.b64encode(b"1000").decode(), executor=executor)])
        status = framework.event("update")["status"]
        framework.order(message=["sleeper", status["agent_id"]["value"], base64.b64encode(b"abc").decode()])
        assert base64.b64decode(framework.event("message")["data"]) == b"cba"
        framework.stop(teardown=True)
    finally:
        framework.close()


def test_a_new_leader(zookeeper: ZooKeeper, tmp_path: Path) -> None:
    """The driver finds it in ZooKeeper, and its task keeps running."""
    cluster = Cluster(tmp_path, zookeeper.url("native"))
    framework = None
    try:
        for port in cluster.masters:
            cluster.start_master(port)
        cluster.start_agent()
        framework = Framework(cluster.url, tmp_path / "native.log", on_libmesos)
        framework.event("registered")
        framework.order(launch=[task("long", "sleep 1000")])
        framework.states("long", "TASK_RUNNING")
        leader = cluster.leader()
        cluster.send(leader, signal.SIGKILL)
        cluster.ended(leader)
        framework.event("disconnected")
        framework.event("registered")
        cluster.wait(lambda: cluster.slaves(cluster.leader()))
        framework.order(kill="long")
        assert framework.states("long", "TASK_KILLED")[-1] == "TASK_KILLED"
        framework.stop(teardown=True)
    finally:
        if framework:
            framework.close()
        cluster.stop()
