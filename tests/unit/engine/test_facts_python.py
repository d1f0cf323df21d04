"""Which Python interpreters the facts find, and in which order."""

import re
import subprocess
from pathlib import Path

import pytest

from mesosctl.tasks.mesos.python import OLDEST_PYTHON

ROOT = Path(__file__).parents[3]
SCRIPT = (ROOT / "mesosctl/facts/host.sh").read_text()
SUPPORTED = [f"python3.{minor}" for minor in range(OLDEST_PYTHON[1], 22)]


def find_pythons(folder, *installed):
    for name in installed:
        (folder / name).touch(mode=0o755)
    program = [
        'note_python() { echo "${1##*/}"; }',
        re.search(r"(?ms)^locate\(\) \{.*?^\}", SCRIPT)[0],
        re.search(r"(?ms)^list_python_names\(\) \{.*?^\}", SCRIPT)[0],
        re.search(r"(?ms)^\tlist_python_names$.*?^\tdone", SCRIPT)[0],
    ]
    return subprocess.check_output(["/bin/sh", "-c", "\n".join(program)], env={"PATH": str(folder)}, text=True).split()


@pytest.mark.parametrize("name", SUPPORTED)
def test_each_supported_version_is_found_by_its_name(tmp_path, name):
    assert find_pythons(tmp_path, name) == [name]


@pytest.mark.parametrize("in_use", ["python3", "python3.11", "python3.12", "python3.13", "python3.14"])
def test_a_host_keeps_the_interpreter_that_an_earlier_release_chose(tmp_path, in_use):
    assert find_pythons(tmp_path, "python3.15", in_use)[0] == in_use


def test_the_order_of_all_versions(tmp_path):
    order = ["python3", "python3.14", "python3.12", "python3.11", "python3.15", "python3.16", "python3.20"]
    assert find_pythons(tmp_path, *order, "python3.9", "python3.10", "python3.16-config") == order
