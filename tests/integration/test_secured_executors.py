"""Executors that were started before their agent asked for tokens and TLS: their tasks go on."""

from __future__ import annotations

import http.client
import json
import ssl
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.basics import ExecutorID, TaskID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo
from tests.authority import Authority
from tests.integration.fake_master import AGENT_ID, FRAMEWORK_ID, FakeMaster
from tests.integration.restarting_agent import CHECKPOINTED, SLEEP, Site
from tests.waiting import eventually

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
