"""A program carries the functions of the prelude that it calls, and few others."""

import re
import subprocess
from importlib.resources import files

import pytest

from mesosctl.resources.program import PRELUDE_FILES, assemble_program

DEFINITION = re.compile(r"^(\w+)\(\)", re.MULTILINE)
FUNCTIONS = DEFINITION.findall(
    "".join(files("mesosctl.resources").joinpath(f"{n}.sh").read_text() for n in PRELUDE_FILES)
)


def carried(body: str, *, write: bool = False) -> set[str]:
    return set(DEFINITION.findall(assemble_program([f"{body}\n"], nonce="n", write=write))) - {"main"}


def test_every_function_is_left_out_unless_it_is_called() -> None:
    assert carried(":") == {"speak"}
    assert [name for name in FUNCTIONS if name not in carried(name)] == []


def test_functions_bring_those_that_they_call() -> None:
    assert carried("strangers marathon 8080") >= {"servers_at", "servers", "program_of", "command_line"}


def test_a_dry_run_lacks_the_functions_that_only_changes_need() -> None:
    body, writers = "block; packages; service; archive", {"commit_block", "apt_update", "control", "unpack_beside"}
    assert carried(body, write=True) >= writers
    assert not carried(body) & writers


def test_a_return_inside_a_branch_does_not_end_the_function() -> None:
    assert "home_ascend" in carried("home_keep")


@pytest.mark.parametrize("call", ["$(label)", "a&&label", "a|label;b", "eval 'label'", "label>x", "patiently 1 label"])
def test_a_call_is_found_wherever_it_stands(call: str) -> None:
    assert "label" in carried(call)


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize("write", [False, True])
def test_the_whole_prelude_is_valid(shell: str, write: bool) -> None:
    program = assemble_program([f": {' '.join(FUNCTIONS)}\n"], nonce="n", write=write)
    assert subprocess.run([shell], input=program, capture_output=True, text=True, check=True).stdout == "n end\n"


@pytest.mark.parametrize(
    ("cgroup", "main_pid", "unit"),
    [
        ("/system.slice/other.service", 7, "other.service"),
        ("/mesos/agent/leaf", 7, "mesos-agent.service"),
        ("/mesos/agent/leaf", 8, ""),
    ],
)
def test_an_agent_that_left_the_cgroup_of_its_unit_still_belongs_to_it(tmp_path, cgroup, main_pid, unit):
    (tmp_path / "proc/7").mkdir(parents=True)
    (tmp_path / "proc/7/cgroup").write_text(f"0::{cgroup}\n")
    systemctl = f'systemctl() {{ [ "$4" = mesos-agent.service ] && echo MainPID={main_pid} || echo MainPID=0; }}'
    functions = files("mesosctl.resources").joinpath("unmanaged_servers.sh").read_text()

    script = f"root={tmp_path}\n{systemctl}\n{functions}\nunit_of 7"
    assert subprocess.check_output(["sh", "-c", script], text=True).strip() == unit
