"""Locks and waits on hosts with a real sshd, when mesosctl is interrupted, killed, or meets another one."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.resources.program import APPLY, STATE_DIR, Lock, compile_program
from mesosctl.resources.types import Command
from tests.bench.targets import ROOT, Target, Targets, inventory, is_possible
from tests.helpers import processes
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.skipif(not is_possible(), reason="needs root and mount namespaces")

LOCK = Path("/run/mesosctl.lock")
WAIT = f"touch {ROOT}/begun; until [ -e {ROOT}/go ]; do sleep 0.1; done; touch {ROOT}/done"
WORK = WAIT.replace("sleep", "command sleep")
"""Like dpkg, it must not be cut in the middle."""

OPERATION = f"""
import sys, click
from pathlib import Path
from mesosctl import cli
from mesosctl.cli.common import RunOptions
from mesosctl.cli.cluster_view import ReportView
from mesosctl.cli.session import Session
from mesosctl.engine.step import Step
from mesosctl.operations.base import StepsOperation
from mesosctl.resources.types import Command
from mesosctl.tasks import Stage

@click.command()
def patch():
    command = Command(name="the step", check="[ -e {ROOT}/done ]", apply=sys.argv[2])
    steps = [Step(Stage("patch", "Patch", ()), lambda *_: [command])]
    session = Session(Path(sys.argv[1]), RunOptions(limit=("h2",)))
    return session.perform(StepsOperation(action="patch", steps=steps), ReportView(session), yes=True, dry_run=False)

cli.root = patch
cli.main([])
"""


class Site:
    """Two hosts and a control machine. Operations work on h2."""

    def __init__(self, targets: Targets, folder: Path) -> None:
        self.host: Target = targets.list[1]
        self.targets = targets
        self.folder = folder
        self.inventory = folder / "inventory.yaml"
        hosts = targets.list
        self.inventory.write_text(
            inventory([h.name for h in hosts], self.host.port, [h.host_key for h in hosts], targets.key)
        )
        self.started: list[subprocess.Popen[str]] = []

    def _start(self, *arguments: str, state: str) -> subprocess.Popen[str]:
        process = subprocess.Popen(
            [sys.executable, *arguments],
            env=os.environ | {"MESOSCTL_STATE": str(self.folder / state)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )
        self.started.append(process)
        return process

    def operation(self, step: str, state: str = "state") -> subprocess.Popen[str]:
        return self._start("-c", OPERATION, str(self.inventory), step, state=state)

    def begun(self, step: str) -> subprocess.Popen[str]:
        process = self.operation(step)
        eventually(lambda: self.has("begun") or process.poll() is not None)
        assert process.poll() is None, process.communicate()
        return process

    def unlock(self, *options: str, state: str = "state") -> subprocess.Popen[str]:
        return self._start("-m", "mesosctl", "unlock", str(self.inventory), *options, state=state)

    def has(self, name: str) -> bool:
        return self.host.path(ROOT / name).exists()

    def let_go(self) -> None:
        self.host.path(ROOT / "go").touch()

    def is_locked(self) -> bool:
        return self.host.path(LOCK).exists()

    def sh(self, program: str) -> str:
        command = ["nsenter", "--mount", "--target", str(self.host.process.pid), "sh", "-s"]
        return subprocess.run(command, input=program, capture_output=True, text=True, timeout=60).stdout


def ended(process: subprocess.Popen[str], code: int) -> str:
    output = "".join(process.communicate(timeout=90))
    assert process.returncode == code, output
    return output


@pytest.fixture(scope="module")
def targets(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Targets]:
    with Targets(tmp_path_factory.mktemp("targets"), 2) as started:
        yield started


@pytest.fixture
def site(targets: Targets, tmp_path: Path) -> Iterator[Site]:
    site = Site(targets, tmp_path)
    site.host.reset()
    yield site
    for process in site.started:
        process.kill()
        process.communicate()
    if site.has("begun") and site.is_locked():
        site.let_go()
        eventually(lambda: site.has("done"))


def test_ctrl_c_ends_a_wait_and_releases_the_lock(site: Site) -> None:
    process = site.begun(WAIT)
    program = int(site.host.path(LOCK).read_text().split()[3])
    process.send_signal(signal.SIGINT)
    ended(process, 130)
    eventually(lambda: not processes.is_alive(program))
    assert not site.is_locked()
    assert not site.has("done")


def test_a_long_sleep_ends_with_a_killed_client(site: Site) -> None:
    site.begun(f"touch {ROOT}/begun; sleep 3600; touch {ROOT}/done").kill()
    eventually(lambda: not site.is_locked())
    assert not site.has("done")


def test_work_outlives_ctrl_c_and_keeps_the_lock_until_it_ends(site: Site) -> None:
    first = site.begun(WORK)
    first.send_signal(signal.SIGINT)
    assert "h2 is still working on the step (process " in ended(first, 130)
    assert "h2 is still working on the step" in ended(site.unlock("--yes"), 4)
    second = site.operation("exit 1")
    assert second.stderr
    assert second.stderr.readline().startswith("Cluster: ")
    assert second.stderr.readline().startswith("h2: waiting up to 2 minutes for the step (process ")
    site.let_go()
    ended(second, 0)
    assert not site.is_locked()


def test_a_live_run_is_respected_from_another_state_folder(site: Site) -> None:
    first = site.begun(WAIT)
    refusal = ended(site.operation("true", state="other"), 4)
    assert refusal.count("locked by") == 1
    assert " for patch since " in refusal
    assert "mesosctl unlock" in refusal
    assert f"as process {first.pid}" in ended(site.unlock("--yes", state="other"), 4)
    site.let_go()
    ended(first, 0)
    assert not site.is_locked()


def test_a_lock_with_only_its_first_line_is_respected_until_it_is_released(site: Site) -> None:
    site.host.path(LOCK).write_text(f"run1 laptop-1000 {int(time.time()) + 600} 1 eve@laptop\n")
    assert "h2 is locked by eve@laptop (run run1)" in ended(site.operation("true"), 4)
    unlock = site.unlock("--yes", "-o", "json")
    document = json.loads(unlock.communicate(timeout=90)[0])
    assert (unlock.returncode, document["locks"][0]["owner"], document["released"]) == (0, "eve@laptop", ["h2"])
    assert not site.is_locked()


def program(step: str = "true", *, unlock: bool = False, held: bool = False) -> str:
    lock = Lock(run="run1", control_machine="c1", seconds=600, owner="anna@c1", action="secure --rotate", held=held)
    command = Command(name="x", check=step, apply=step)
    return compile_program([command], APPLY, nonce="N", step_timeout=60, lock=lock, unlock=unlock)


def test_a_last_program_that_fails_releases_the_lock(site: Site) -> None:
    """Every program of Ansible's is a last one."""
    assert "N 0 failed" in site.sh(program("false", unlock=True))
    assert not site.is_locked()


def test_a_lock_that_was_taken_away_is_not_taken_again(site: Site) -> None:
    assert "N cause lock-lost" in site.sh(program(f"touch {ROOT}/done", held=True))
    assert not site.has("done")
    assert not site.is_locked()


def test_a_run_that_changes_nothing_leaves_nothing_on_a_new_host(site: Site) -> None:
    site.host.path(ROOT / "done").touch()
    ended(site.operation("false"), 0)
    assert list(site.host.path(Path(STATE_DIR)).iterdir()) == []  # a mount point here, so it stays itself

    site.host.path(ROOT / "done").unlink()
    ended(site.operation(f"touch {ROOT}/done"), 0)
    assert "the step" in site.host.path(Path(STATE_DIR, "changes")).read_text()
