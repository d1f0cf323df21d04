"""Executors that were started before their agent asked for tokens and TLS, or that no longer trust it: tasks go on."""

import http.client
import json
import signal
import ssl
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.basics import ExecutorID, TaskID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo, HealthCheck, TaskInfo
from tests.helpers.processes import processes_of
from tests.helpers.sites.authority import Authority
from tests.helpers.waiting import eventually
from tests.integration.fake_master import AGENT_ID, FRAMEWORK_ID, FakeMaster
from tests.integration.restarting_agent import CHECKPOINTED, SLEEP, Site

CHECK_SECONDS = 2.0
ASK = """
import os, time, urllib.error, urllib.request
while not os.path.exists("go"):
    time.sleep(0.05)
address = "http://" + os.environ["AGENT"] + "/api/v1"
request = urllib.request.Request(address, b'{"type": "GET_HEALTH"}', {"Content-Type": "application/json"})
try:
    found = urllib.request.urlopen(request).status
except urllib.error.HTTPError as error:
    found = error.code
open("found.new", "w").write(str(found))
os.rename("found.new", "found")
time.sleep(1000)
"""


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with FakeMaster() as master:
        site = Site(master, tmp_path)
        yield site
        site.end()


def run_pod(site: Site, name: str) -> None:
    executor = ExecutorInfo(executor_id=ExecutorID("pod"), framework_id=FRAMEWORK_ID, type=ExecutorInfo.Type.DEFAULT)
    task = TaskInfo(name=name, task_id=TaskID(name), agent_id=AGENT_ID, command=CommandInfo(value=f"exec {SLEEP}71"))
    site.master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,), executor, group=True))
    site.master.states_until("RUNNING", name)


def metrics_by_tls(port: int, authority: Path) -> Any:
    context = ssl.create_default_context(cafile=str(authority))
    connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=30, context=context)
    try:
        connection.request("GET", "/metrics/snapshot")
        return json.loads(connection.getresponse().read())
    except OSError:
        return {}
    finally:
        connection.close()


def test_tasks_go_on_when_tokens_and_tls_are_turned_on(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """But a task cannot speak for its executor."""
    site.start()
    port = site.agent.port
    program = site.folder / "ask.py"
    program.write_text(ASK)
    site.running("a", f"AGENT=127.0.0.1:{port} exec {sys.executable} {program}")
    run_pod(site, "b")
    site.kill()

    site.folder.joinpath("key").write_text("0123456789abcdef" * 2)
    site.folder.joinpath("operators").write_text("ops secret")
    secured = [f"--jwt_secret_key={site.folder}/key", f"--http_credentials={site.folder}/operators"]
    secured += ["--authenticate_http_executors", "--authenticate_http_readwrite"]
    register = site.start(*secured)
    assert {running.task.task_id.value for running in register.tasks} == {"a", "b"}
    sandbox = site.agent.sandbox("a").resolve()
    sandbox.joinpath("go").touch()
    eventually(sandbox.joinpath("found").exists)
    assert sandbox.joinpath("found").read_text() == "401"
    site.kill()

    authority = Authority(site.folder)
    with monkeypatch.context() as patch:
        for name, value in authority.variables().items():
            patch.setenv(name, value)
        site.launch(*secured)
    eventually(lambda: metrics_by_tls(port, authority.file).get("slave/executors_running") == 2)
    with pytest.raises((OSError, http.client.HTTPException)):
        site.agent.get("/state")
    site.kill()
    register = site.start()
    assert {running.task.task_id.value for running in register.tasks} == {"a", "b"}


def run_checked_pod(site: Site, name: str) -> Path:
    """Two failed checks in a row would kill it. Returns a file that gains a line with each check."""
    checks = site.folder / "checks"
    checks.touch()
    check = HealthCheck(
        type=HealthCheck.Type.COMMAND,
        command=CommandInfo(value=f"echo >>{checks}"),
        delay_seconds=0,
        interval_seconds=0.1,
        timeout_seconds=CHECK_SECONDS,
        consecutive_failures=2,
    )
    executor = ExecutorInfo(executor_id=ExecutorID("pod"), framework_id=FRAMEWORK_ID, type=ExecutorInfo.Type.DEFAULT)
    command = CommandInfo(value=f"exec {SLEEP}72")
    task = TaskInfo(name=name, task_id=TaskID(name), agent_id=AGENT_ID, command=command, health_check=check)
    site.master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,), executor, group=True))
    site.master.statuses_until(lambda status: status.healthy is True)
    return checks


def assert_still_checked(checks: Path) -> None:
    """A task that is being killed is no longer checked."""
    before = checks.stat().st_size
    eventually(lambda: checks.stat().st_size >= before + 3)
    assert processes_of(f"{SLEEP}72")


@pytest.mark.slow
def test_a_frozen_agent_fails_no_check_of_a_pod(site: Site) -> None:
    site.start()
    checks = run_checked_pod(site, "b")

    site.agent.process.send_signal(signal.SIGSTOP)
    time.sleep(4 * CHECK_SECONDS)
    site.agent.process.send_signal(signal.SIGCONT)

    assert_still_checked(checks)


@pytest.mark.slow
def test_tasks_outlast_the_certificate_of_their_agent(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also a restart of the agent, to which executors refuse to subscribe until its certificate is renewed."""
    authority = Authority(site.folder)
    variables = {**authority.variables(days=20 / 86400), "LIBPROCESS_SSL_SUPPORT_DOWNGRADE": "true"}  # for the master
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    site.start()
    site.running("a", f"exec {SLEEP}73")
    checks = run_checked_pod(site, "b")

    complaints = site.agent.sandbox("pod") / "stderr"
    eventually(lambda: "certificate has expired" in complaints.read_text())
    site.kill()
    patient, site.flags[0] = site.flags[0], "--executor_reregistration_timeout=1secs"
    register = site.start()
    assert {(task.task.task_id.value, task.status.state) for task in register.tasks} == {
        ("a", "TASK_RUNNING"),
        ("b", "TASK_RUNNING"),
    }
    assert site.agent.get("/metrics/snapshot")["slave/executors_running"] == 0, "nobody has accepted the certificate"

    site.kill()
    authority.variables()  # writes a new certificate
    site.flags[0] = patient
    site.start()
    assert site.agent.get("/metrics/snapshot")["slave/executors_running"] == 2
    assert processes_of(f"{SLEEP}73")
    assert_still_checked(checks)
    lines = complaints.read_text().splitlines()
    assert len(lines) == len(set(lines)), "an absence of months must not fill the disk"
    assert '"result": "failed"' not in site.agent.log.read_text()
