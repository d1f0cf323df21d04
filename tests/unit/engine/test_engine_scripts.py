"""The programs with which the engine asks hosts are clean in every shell that may read them."""

import subprocess
from pathlib import Path

import pytest

from mesosctl import engine, facts, inspection, operations
from mesosctl.facts import mesos
from mesosctl.facts.answer import PrintedValues
from mesosctl.resources.program import PLAN, compile_program
from mesosctl.resources.types import Command

PACKAGES = (engine, facts, inspection, operations)
SCRIPTS = sorted(path for package in PACKAGES for path in Path(package.__path__[0]).rglob("*.sh"))


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.name)
@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_every_shell_accepts_the_syntax(path: Path, shell: str) -> None:
    subprocess.run([shell, "-n", str(path)], check=True)


@pytest.mark.needs("shellcheck")
@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: path.name)
def test_shellcheck_finds_nothing(path: Path) -> None:
    # SC2154: variables are set by the head of the program
    done = subprocess.run(
        ["shellcheck", "--shell=sh", "--exclude=SC2154", str(path)], capture_output=True, text=True, check=False
    )
    assert done.stdout == ""


@pytest.mark.needs("shellcheck")
def test_shellcheck_finds_nothing_in_the_scripts_for_bash() -> None:
    scripts = [path for package in PACKAGES for path in Path(package.__path__[0]).rglob("*.bash")]
    done = subprocess.run(["shellcheck", *scripts], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "")


def test_the_path_of_the_masters_is_read_without_the_login(tmp_path: Path) -> None:
    (tmp_path / "zk").write_text("zk://me:secret@a:2181,b:2181/deep/mesos\n")
    script = (Path(facts.__path__[0]) / "mesos.sh").read_text().partition("# Running programs")[0]
    script += f'tell() {{ echo "$2"; }}; mesos_seeks a file://{tmp_path}/zk; mesos_seeks b m:5050'
    assert subprocess.run(["sh", "-c", script], capture_output=True, text=True).stdout == "a /deep/mesos\n"


def test_installed_services_are_found_in_the_notes_on_a_host() -> None:
    answer = PrintedValues("x")
    for line in (
        *("components zookeeper|marathon", "enabled zookeeper", "enabled docker", "package curl"),
        *("recorded /etc/systemd/system/marathon.service", "recorded /var/lib/zookeeper"),
    ):
        answer.add_line(f"x {line}")
    host = mesos.read(answer)
    assert (host.installed_services, host.own_packages) == ({"zookeeper", "marathon"}, ("curl",))


@pytest.mark.parametrize(
    ("check", "is_plain"),
    [
        ("[ ! -e /var/lib/x ]", True),
        (":", True),
        ("true; exit", False),
        ("grep -q '^a = $b; c' /etc/x 2>/dev/null", True),
        ("grep -q a /etc/x; exit", False),
        ("grep -q a /etc/x && cd /tmp", False),
        ("[ ${x:=1} = 1 ]", False),
        ("grep -q 'a'$(x=1) /etc/x", False),
        ("grep note /etc/x", False),
    ],
)
def test_only_a_plain_check_runs_without_a_subshell(check: str, is_plain: bool) -> None:
    program = compile_program([Command(name="x", check=check, apply="true")], PLAN, nonce="n", step_timeout=1)
    assert (" '' '' 1\n" in program) is is_plain
