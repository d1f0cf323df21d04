"""The programs with which the engine asks hosts are clean in every shell that may read them."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from mesosctl import engine, facts, inspection, operations

PACKAGES = (engine, facts, inspection, operations)
SCRIPTS = sorted(path for package in PACKAGES for path in Path(package.__path__[0]).rglob("*.sh"))


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.name)
@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_syntax(path: Path, shell: str) -> None:
    subprocess.run([shell, "-n", str(path)], check=True)


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.name)
def test_shellcheck(path: Path) -> None:
    if not shutil.which("shellcheck"):
        pytest.skip("no shellcheck here")
    # SC2154: variables are set by the head of the program
    done = subprocess.run(
        ["shellcheck", "--shell=sh", "--exclude=SC2154", str(path)], capture_output=True, text=True, check=False
    )
    assert done.stdout == ""


def test_installed_services_are_found_in_the_notes_on_a_host(tmp_path: Path) -> None:
    (tmp_path / "manifest").write_text("enabled zookeeper\nenabled docker\npackage curl\n")
    script = (Path(facts.__path__[0]) / "mesos.sh").read_text().partition("# Everything that was installed here")[2]
    head = f"n=x S={tmp_path} components='zookeeper|marathon'\n#"
    done = subprocess.run(["sh", "-c", head + script], capture_output=True, text=True, check=True)
    assert done.stdout == "x mesos_record enabled zookeeper\nx mesos_package curl\n"


def test_the_path_of_the_masters_is_read_without_the_login(tmp_path: Path) -> None:
    (tmp_path / "zk").write_text("zk://me:secret@a:2181,b:2181/deep/mesos\n")
    script = (Path(facts.__path__[0]) / "mesos.sh").read_text().partition("# Running programs")[0]
    script += f'tell() {{ echo "$2"; }}; mesos_seeks a file://{tmp_path}/zk; mesos_seeks b m:5050'
    assert subprocess.run(["sh", "-c", script], capture_output=True, text=True).stdout == "a /deep/mesos\n"
