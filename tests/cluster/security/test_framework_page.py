"""docs/framework.md from top to bottom, on a secured cluster. The commands and the code are taken from the page."""

import os
import re
import shlex
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
import yaml

from mesosctl.lab import ImageKind
from tests.clients.environment import mesoshttp_interpreter
from tests.cluster.labs import initialized

pytestmark = pytest.mark.slow
ROOT = Path(__file__).parents[3]
PAGE = (ROOT / "docs/framework.md").read_text()
EXAMPLES = re.findall(r"(?ms)^```\w+\n(.*?)^```", PAGE + (ROOT / "mesosctl/runtime/framework/README.md").read_text())

TASK = """
from mesosctl.runtime.protocol.basics import *
from mesosctl.runtime.protocol.containers import *
from mesosctl.runtime.protocol.resources import *
from mesosctl.runtime.protocol.tasks import *

remember, known_tasks = print, []

def task_for(offer):
    needs = [Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(size))
             for name, size in (("cpus", 0.1), ("mem", 64))]
    executor = ExecutorInfo(executor_id=ExecutorID("own"), command=CommandInfo(value={command!r}), resources=needs)
    return TaskInfo(name="t", task_id=TaskID("t"), agent_id=offer.agent_id, resources=needs, executor=executor)
"""
"""What the page leaves to the reader."""
KILL_AND_LEAVE = """
                if status.state is TaskState.TASK_RUNNING:
                    await scheduler.kill(status.task_id, status.agent_id)
                else:
                    await scheduler.teardown()"""
LEAVE_WITH_AN_OFFER = """
def leave(offers):
    print("offered", flush=True)
    client.get_driver().tearDown()
    client.tearDown()

client.on(MesosClient.OFFERS, leave)
client.register()
"""


def example(word: str) -> str:
    return next(text for text in EXAMPLES if word in text)


def as_program(code: str, head: str = "") -> str:
    return f"{head}\nimport asyncio\nasync def main():\n{textwrap.indent(code, '    ')}\nasyncio.run(main())\n"


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("framework") / "inventory.yaml"
    roles = {"h1": "zookeeper master marathon agent"}
    made = initialized(make_lab("framework", 1, ImageKind.BAKED), roles, inventory)
    made.edit(lambda document: document.update(yaml.safe_load(example("frameworks:"))))
    made.mesosctl("bootstrap", "--yes")
    made.mesosctl("start-cluster")

    (command,) = re.findall(r"\$\(mesosctl (.*)\)", example("eval"))
    with pytest.MonkeyPatch.context() as patch:
        for line in made.mesosctl(*command.split()).stdout.splitlines():
            _export, assignment = shlex.split(line)
            patch.setenv(*assignment.split("=", 1))
        yield made


def python(*arguments: str, interpreter: str | Path = sys.executable) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([interpreter, *arguments], capture_output=True, text=True, timeout=60)
    print(done.stdout, done.stderr)
    return done


def run_example() -> subprocess.CompletedProcess[str]:
    return python(*shlex.split(os.path.expandvars(example("framework.example")))[1:])


@pytest.mark.parametrize("address", ["MESOS_MASTER_URLS", "MESOS_MASTER"])
def test_mesoshttp_gets_offers(cluster, address):
    program = example("MesosClient").replace('env["MESOS_MASTER_URLS"]', f'env["{address}"]') + LEAVE_WITH_AN_OFFER
    assert "offered" in python("-c", program, interpreter=mesoshttp_interpreter()).stdout


def test_the_example_runs_its_commands(cluster):
    done = run_example()
    assert (done.returncode, done.stdout.count("TASK_FINISHED"), done.stderr) == (0, 2, "")


def test_without_the_authority_the_secret_is_not_sent(cluster, monkeypatch):
    monkeypatch.delenv("MESOS_CA_FILE")
    done = run_example()
    assert (done.returncode, done.stderr.count("cannot be verified")) == (1, 1)


def test_without_a_credential_it_says_what_the_master_wants(cluster, monkeypatch):
    monkeypatch.delenv("MESOS_PRINCIPAL")
    assert "HTTP basic authentication" in run_example().stderr


def test_the_scheduler_starts_and_kills_a_task_of_the_executor(cluster):
    interpreter = re.findall(r"`(/opt/mesos/\S+/python\S*)`", PAGE)[0]
    command = shlex.join([interpreter, "-c", as_program(example("Executor()"))])

    scheduler = example("Scheduler(").replace("[task]", "[task_for(offers[0])]")
    scheduler = scheduler.replace("await scheduler.decline(", "await scheduler.suppress(); await scheduler.decline(")
    scheduler = scheduler.replace("status.state)", f"status.state, status.message){KILL_AND_LEAVE}")

    done = python("-c", as_program(scheduler, TASK.format(command=command)))
    assert (done.returncode, re.findall(r"TASK_\w+", done.stdout)) == (0, ["TASK_RUNNING", "TASK_KILLED"])
