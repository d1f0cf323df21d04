"""Tasks of a real agent while a real Docker engine with live-restore is away."""

import json
import re
import signal
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime import agent_protocol, docker_down
from mesosctl.runtime.protocol.basics import DurationInfo, Parameter, TaskID
from mesosctl.runtime.protocol.containers import CommandInfo, KillPolicy
from mesosctl.runtime.protocol.tasks import HealthCheck, TaskStatus
from tests.helpers import processes
from tests.helpers.logs import assert_no_traceback
from tests.helpers.tiers import needs
from tests.helpers.waiting import eventually
from tests.integration.agent import TERMINAL, AgentProcess
from tests.integration.containers import Docker, container, containers_of, ended, remove_containers_of
from tests.integration.docker_engine import IMAGE, OwnEngine, make_image, own_engine
from tests.integration.fake_master import FRAMEWORK_ID, FakeMaster

pytestmark = pytest.mark.slow

SERVER = """cd $MESOS_SANDBOX; trap 'echo >>signals; sleep 1; echo stopped; exit 0' INT TERM; touch ready
while [ ! -e end ]; do [ -e speak ] && echo spoken; sleep 0.1; done; exit $(cat end)"""
"""Like PostgreSQL, it has a stop signal of its own, and needs a moment to stop."""
GRACE_SECONDS = 3
OUTAGE_SECONDS = 2 * GRACE_SECONDS
CHECK = HealthCheck(
    type=HealthCheck.Type.COMMAND,
    command=CommandInfo(value="echo >>$MESOS_SANDBOX/checks; sleep 0.3; [ ! -e $MESOS_SANDBOX/sick ]"),
    delay_seconds=0,
    interval_seconds=0.1,
    timeout_seconds=2,
    consecutive_failures=2,
    grace_period_seconds=60,
)


@dataclass
class Site:
    engine: OwnEngine
    master: FakeMaster
    agent: AgentProcess

    def run(self, name: str, command: str = SERVER, **fields: Any) -> int:
        """Return the pid of the container's first process, once it is ready."""
        docker = Docker(IMAGE, parameters=(Parameter("stop-signal", "SIGINT"),))
        policy = KillPolicy(DurationInfo(GRACE_SECONDS * 10**9))
        self.master.run(name, command, container=container(docker), kill_policy=policy, **fields)
        *_, running = self.master.statuses_until(lambda status: status.state == "TASK_RUNNING")
        if "health_check" in fields:
            self.master.statuses_until(lambda status: status.healthy is True)
        eventually(self.file(name, "ready").exists)
        assert running.data is not None
        return int(json.loads(running.data)[0]["State"]["Pid"])

    def file(self, task: str, name: str) -> Path:
        return self.agent.sandbox(task) / name

    def kill(self, name: str) -> None:
        self.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name)))

    def statuses(self) -> list[TaskStatus]:
        return self.master.statuses_until(lambda status: status.state in TERMINAL, seconds=90)


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OwnEngine]:
    needs.require(needs.HOSTS, "docker")
    with own_engine(tmp_path_factory.mktemp("docker"), "--live-restore") as own:
        make_image()
        yield own


@pytest.fixture
def site(engine: OwnEngine, master: FakeMaster, tmp_path: Path) -> Iterator[Site]:
    tmp_path.chmod(0o755)
    agent = AgentProcess(master.address, tmp_path, "--containerizers=docker,mesos")
    try:
        master.registrations.get(timeout=60)
        yield Site(engine, master, agent)
        assert_no_traceback(agent.log.read_text())
    finally:
        engine.start()
        master.send(agent_protocol.ShutdownFramework(FRAMEWORK_ID))
        try:
            eventually(lambda: not containers_of(agent))
        finally:
            agent.stop()
            remove_containers_of(agent)


def test_checks_and_output_pause_with_the_engine(site: Site) -> None:
    site.run("a", health_check=CHECK)
    site.engine.stop()
    time.sleep(OUTAGE_SECONDS)
    site.engine.start()

    site.file("a", "checks").unlink()
    site.file("a", "speak").touch()
    eventually(site.file("a", "checks").exists)
    eventually(lambda: "spoken" in site.file("a", "stdout").read_text())

    site.file("a", "sick").touch()
    statuses = site.statuses()
    assert [status.message for status in statuses[:2]] == ["The check's command returned 1"] * 2
    assert statuses[-1].state == "TASK_KILLED"


def test_no_line_is_lost_or_doubled_while_the_engine_restarts(site: Site) -> None:
    count = "i=$((i+1)); echo line $i; echo $i >>written; sleep 0.05"
    site.run("a", f"cd $MESOS_SANDBOX; touch written ready; while [ ! -e end ]; do {count}; done")

    def read_written() -> list[str]:
        return site.file("a", "written").read_text().split()

    for change in (site.engine.stop, site.engine.start) * 2:
        change()
        goal = len(read_written()) + 30
        eventually(lambda goal=goal: len(read_written()) >= goal)

    site.file("a", "end").touch()
    assert ended(site.master).state == "TASK_FINISHED"
    assert re.findall(r"line (\d+)", site.file("a", "stdout").read_text()) == read_written()


def test_an_engine_that_does_not_answer_ends_no_task(site: Site) -> None:
    site.run("a", health_check=CHECK)
    with site.engine.frozen():
        time.sleep(4 * CHECK.timeout_seconds)

    site.file("a", "end").write_text("0")
    assert ended(site.master).state == "TASK_FINISHED"


def test_the_signal_and_the_grace_period_wait_for_the_engine(site: Site) -> None:
    site.run("a")
    site.engine.stop()
    site.kill("a")
    time.sleep(OUTAGE_SECONDS)
    site.engine.start()

    status = ended(site.master)
    assert (status.state, status.message) == ("TASK_KILLED", "Container exited with status 0")
    assert site.file("a", "signals").read_text() == "\n"


def test_a_host_shuts_down_cleanly_without_the_engine(site: Site) -> None:
    pids = [
        site.run("server"),
        site.run("shell", "touch $MESOS_SANDBOX/ready; sleep 1000; echo next"),
        site.run("deaf", "trap '' INT TERM; touch $MESOS_SANDBOX/ready; while :; do sleep 0.1; done"),
    ]
    site.engine.stop()
    site.agent.process.send_signal(signal.SIGUSR2)

    ends = {status.task_id.value: status.message or "" for status in (site.statuses()[-1] for _ in pids)}
    site.agent.process.wait(60)
    assert [name for name, message in ends.items() if "grace period" in message] == ["deaf"]
    assert site.file("server", "signals").read_text() == "\n"
    eventually(lambda: not any(Path(f"/proc/{pid}").exists() for pid in pids))


def test_a_container_that_ends_meanwhile_keeps_its_exit_status(site: Site) -> None:
    pid = site.run("a")
    site.engine.stop()
    site.file("a", "end").write_text("7")
    eventually(lambda: not Path(f"/proc/{pid}").exists())
    site.engine.start()

    status = ended(site.master)
    assert (status.state, status.message) == ("TASK_FAILED", "Container exited with status 7")


def test_a_health_check_notices_such_an_end_without_the_engine(site: Site) -> None:
    pid = site.run("a", health_check=CHECK)
    site.engine.stop()
    processes.kill(pid)

    status = ended(site.master)
    assert (status.healthy, status.message) == (False, "The container has ended while Docker's engine is away")


def test_a_container_whose_executor_is_gone_ends_when_the_engine_is_back(site: Site) -> None:
    site.run("a")
    site.engine.stop()
    site.master.send(agent_protocol.ShutdownFramework(FRAMEWORK_ID))
    eventually(lambda: "will be stopped when the engine responds" in site.agent.log.read_text())

    site.engine.start()
    eventually(lambda: not containers_of(site.agent))


def test_without_the_engine_a_container_is_turned_away_and_a_command_runs(site: Site) -> None:
    site.engine.stop()
    eventually(lambda: "Docker is down" in site.agent.log.read_text())

    site.master.run("a", "true", container=container(Docker(IMAGE)))
    assert docker_down.marks_status(ended(site.master))
    site.master.run("b", "true")
    assert ended(site.master).state == "TASK_FINISHED"

    site.engine.start()
    eventually(lambda: "Docker is back" in site.agent.log.read_text())
    site.run("c")
