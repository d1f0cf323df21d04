"""What `make test-slow` runs again and what it reports, in a repository of three small modules."""

import os
import shutil
import signal
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.needs("git")]

MODULES = ("health", "names", "volumes")
MODULE = """\
import os, pathlib, time
import pytest

pytestmark = pytest.mark.slow
ORDER = os.environ.get("{name}")


@pytest.fixture(scope="module", autouse=True)
def lab():
    yield
    assert ORDER != "fail in teardown"


def test_first():
    pathlib.Path("build/ran/{name}").touch()


def test_second():
    assert ORDER != "fail"
    if ORDER == "skip":
        pytest.skip("needs more")
    if ORDER == "crash":
        os._exit(1)
    if ORDER == "edit":
        pathlib.Path("new.py").touch()
    if ORDER == "hang":
        pathlib.Path("build/hangs").touch()
        time.sleep(600)
"""


@dataclass
class Run:
    status: int
    ran: list[str]
    summary: str


@dataclass
class Repository:
    root: Path

    def commit(self) -> None:
        identity = ["-c", "user.name=Test", "-c", "user.email=test@example.invalid"]
        for command in (["init"], ["add", "."], [*identity, "commit", "--allow-empty", "--message=Change"]):
            subprocess.run(["git", *command], cwd=self.root, check=True, capture_output=True)

    def start(self, *arguments: str, **orders: str) -> subprocess.Popen[str]:
        """`orders` are environment variables. The one with a module's name says what its second test does."""
        shutil.rmtree(self.root / "build/ran", ignore_errors=True)
        (self.root / "build/ran").mkdir(parents=True)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
        return subprocess.Popen(
            [sys.executable, "-m", "tests.helpers.tiers.slow_run", "--workers=1", *arguments],
            cwd=self.root,
            env=inherited | orders,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    def finish(self, process: subprocess.Popen[str]) -> Run:
        output = process.communicate()[0]
        ran = sorted(path.name for path in (self.root / "build/ran").iterdir())
        return Run(process.returncode, ran, output.rpartition("Slow tests ")[2])

    def run(self, *arguments: str, **orders: str) -> Run:
        return self.finish(self.start(*arguments, **orders))


@pytest.fixture
def repository(tmp_path: Path) -> Repository:
    (tmp_path / "tests").mkdir()
    shutil.copy(Path(__file__).parents[2] / "__init__.py", tmp_path / "tests")
    shutil.copytree(Path(__file__).parents[2] / "helpers", tmp_path / "tests/helpers")
    for name in MODULES:
        (tmp_path / "tests/cluster" / name).mkdir(parents=True)
        (tmp_path / f"tests/cluster/{name}/test_{name}.py").write_text(MODULE.format(name=name))
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = slow\n")
    (tmp_path / ".gitignore").write_text("build\n__pycache__\n")

    made = Repository(tmp_path)
    made.commit()
    return made


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGKILL])
def test_a_stopped_run_continues(repository: Repository, stop: signal.Signals) -> None:
    process = repository.start(names="hang")
    eventually((repository.root / "build/hangs").exists)
    eventually(lambda: list(repository.root.glob("build/test-slow/*/tests/cluster/health/test_health.result")))
    os.killpg(process.pid, stop)
    assert repository.finish(process).status != 0

    shown = repository.run("--summary")
    assert (shown.status, shown.ran) == (1, [])
    assert "1  passed: cluster/health/test_health\n" in shown.summary
    assert "2  not run: cluster/names/test_names, cluster/volumes/test_volumes" in shown.summary

    continued = repository.run()
    assert (continued.status, continued.ran) == (0, ["names", "volumes"])
    assert "3  passed" in continued.summary


@pytest.mark.parametrize(
    ("order", "status", "result"),
    [
        ("fail", 1, "failed"),
        ("fail in teardown", 1, "failed"),
        ("crash", 1, "failed"),
        ("skip", 0, "skipped some or all tests"),
    ],
)
def test_a_module_that_has_not_passed_runs_again(repository: Repository, order: str, status: int, result: str) -> None:
    first = repository.run(volumes=order)
    assert first.status == status
    assert f"1  {result}: cluster/volumes/test_volumes" in first.summary
    assert repository.run().ran == ["volumes"]


def test_a_complete_run_fails_if_a_test_is_skipped(repository: Repository) -> None:
    assert repository.run("--complete", volumes="skip").status == 1
    assert repository.run("--complete").status == 0


def test_a_result_holds_for_its_commit_until_it_is_run_again(repository: Repository) -> None:
    assert repository.run("names").ran == ["names"]
    assert repository.run("names").ran == []
    assert repository.run("names", "--again", names="fail").status == 1
    assert repository.run("names").ran == ["names"]

    repository.commit()
    assert repository.run("names").ran == ["names"]


def test_uncommitted_changes_neither_use_results_nor_leave_any(repository: Repository) -> None:
    repository.run("health")
    edited = repository.run(names="edit")
    assert "passed" not in edited.summary

    dirty = repository.run()
    assert dirty.ran == list(MODULES)
    assert "passed" not in dirty.summary

    (repository.root / "new.py").unlink()
    assert repository.run().ran == ["names", "volumes"]


def test_some_tests_of_a_module_do_not_stand_for_it(repository: Repository) -> None:
    partial = repository.run("names", PYTEST_ADDOPTS="-k first")
    assert (partial.status, partial.ran) == (1, ["names"])
    assert "1  not run" in partial.summary
