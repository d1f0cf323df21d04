"""docs/framework.md from top to bottom, on a secured cluster. The commands and the code are taken from the page."""

import re
import shlex
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
import yaml

from mesosctl.lab import ImageKind
from tests.cluster.labs import initialized

pytestmark = pytest.mark.slow
PAGE = (Path(__file__).parents[3] / "docs" / "framework.md").read_text()
EXAMPLES = re.findall(r"(?ms)^```\w+\n(.*?)^```", PAGE)
SECRET = "0123456789abcdef"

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


def example(word: str) -> str:
    return next(text for text in EXAMPLES if word in text)


def as_program(code: str, head: str = "") -> str:
    return f"{head}\nimport asyncio\nasync def main():\n{textwrap.indent(code, '    ')}\nasyncio.run(main())\n"


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    inventory = tmp_path_factory.mktemp("framework") / "inventory.yaml"
    roles = {"h1": "zookeeper master marathon agent"}
    made = initialized(make_lab("framework", 1, ImageKind.BAKED), roles, inventory)
    made.mesosctl("bootstrap", "--yes")
    made.mesosctl("start-cluster")

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("MESOS_SECRET", SECRET)
        made.edit(lambda document: document.setdefault("mesos", {}).update(yaml.safe_load(example("mine:"))["mesos"]))
        made.mesosctl("bootstrap", "--yes")
        made.green_status()
        shutil.copy(re.findall(r"/\S+/ca\.pem", made.status_text())[0], inventory.parent)
        yield made


def python(cluster, *arguments: str) -> subprocess.CompletedProcess[str]:
    address = f"zk://{cluster.entry('h1')}:2181/mesos"
    command = [sys.executable, *(re.sub(r"zk://\S+/mesos", address, word) for word in arguments)]
    done = subprocess.run(command, cwd=cluster.inventory.parent, capture_output=True, text=True, timeout=60)
    print(done.stdout, done.stderr)
    return done


def run_example(cluster, *left_out: str) -> subprocess.CompletedProcess[str]:
    line = example("framework.example").partition("python ")[2].replace("\\\n", "")
    return python(cluster, *(word for word in shlex.split(line) if word not in left_out))


def test_the_example_runs_its_commands(cluster):
    done = run_example(cluster)
    assert (done.returncode, done.stdout.count("TASK_FINISHED"), done.stderr) == (0, 2, "")


def test_without_the_authority_the_secret_is_not_sent(cluster):
    done = run_example(cluster, "--ca", "ca.pem")
    assert (done.returncode, done.stderr.count("cannot be verified")) == (1, 1)


def test_without_a_credential_it_says_what_the_master_wants(cluster):
    assert "HTTP basic authentication" in run_example(cluster, "--principal", "mine").stderr


def test_the_scheduler_starts_and_kills_a_task_of_the_executor(cluster):
    interpreter = re.findall(r"`(/opt/mesos/\S+/python\S*)`", PAGE)[0]
    command = shlex.join([interpreter, "-c", as_program(example("Executor()"))])

    scheduler = example("Scheduler(").replace("[task]", "[task_for(offers[0])]")
    scheduler = scheduler.replace("await scheduler.decline(", "await scheduler.suppress(); await scheduler.decline(")
    scheduler = scheduler.replace("status.state)", f"status.state, status.message){KILL_AND_LEAVE}")

    done = python(cluster, "-c", as_program(scheduler, TASK.format(command=command)))
    assert (done.returncode, re.findall(r"TASK_\w+", done.stdout)) == (0, ["TASK_RUNNING", "TASK_KILLED"])
