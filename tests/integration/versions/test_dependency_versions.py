"""mesosctl works with the oldest packages that pyproject.toml allows, and with today's newest Python and packages."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1500)]

SOURCE = Path(__file__).parents[3]
PROJECT = tomllib.loads((SOURCE / "pyproject.toml").read_text())["project"]
UV = Path(sys.executable).with_name("uv")

IMPORT_ALL = """
import importlib, pkgutil, mesosctl
for module in pkgutil.walk_packages(mesosctl.__path__, "mesosctl."):
    if not module.name.endswith("__main__") and not module.name.startswith("mesosctl.ansible"):
        importlib.import_module(module.name)
"""
TESTS_WITH_REAL_PROGRAMS = (
    "tests/integration/logins/test_transport.py::TestSudo::test_with_password",  # paramiko, fabric
    "tests/integration/logins/test_transport.py::TestSudo::test_put",
    "tests/integration/apps/test_demo.py",  # aiohttp, msgspec, protobuf
)


def run(*command, folder=SOURCE):
    # The variables of the surrounding make and pytest would select other targets and tests.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "PYTEST_"))}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def newest_python():
    path = os.environ.get("MESOSCTL_TESTS_NEWEST_PYTHON")
    if not path:
        pytest.skip("needs the newest Python in MESOSCTL_TESTS_NEWEST_PYTHON, which make test-slow installs")
    return path


@pytest.fixture(scope="module")
def python_with_oldest_packages(tmp_path_factory):
    """Return the Python of a virtual environment in which each dependency has the lowest version that we allow."""
    folder = tmp_path_factory.mktemp("oldest")
    python = folder / "bin" / "python"
    lowest_versions = folder / "lowest.txt"

    run(UV, "venv", "--python", sys.executable, folder)
    run(UV, "pip", "install", "--python", python, "--resolution=lowest-direct", "--requirements=pyproject.toml")
    lowest_versions.write_text(run(UV, "pip", "freeze", "--python", python))
    # Constraints would not do: the type stubs of Paramiko ask for a newer cryptography than mesosctl needs.
    run(UV, "pip", "install", "--python", python, "--overrides", lowest_versions, "--editable", ".[dev]")
    return python


def test_the_tests_pass_with_the_oldest_packages(python_with_oldest_packages):
    run(python_with_oldest_packages, "-c", IMPORT_ALL)

    pytest_command = (python_with_oldest_packages, "-m", "pytest", "--quiet", "-p", "no:cacheprovider")
    run(*pytest_command, "-m", "not needs and not slow", "tests/unit")
    run(*pytest_command, *TESTS_WITH_REAL_PROGRAMS)


def test_the_oldest_packages_have_every_argument_that_we_pass(python_with_oldest_packages, tmp_path):
    """This also covers the calls that no unit test makes. Other complaints only show that older types are vaguer."""
    mypy = [python_with_oldest_packages, "-m", "mypy", "--cache-dir", tmp_path]
    report = subprocess.run(mypy, cwd=SOURCE, capture_output=True, text=True).stdout.splitlines()

    assert "source files" in report[-1], "mypy did not finish"
    assert [line for line in report if line.endswith("[call-arg]")] == []


def test_the_oldest_pip_runs_on_the_newest_python(newest_python, tmp_path):
    """mesosctl runs pip to fetch the runtime's packages for the hosts."""
    [requirement] = [line for line in PROJECT["dependencies"] if line.startswith("pip>=")]
    python = tmp_path / "venv" / "bin" / "python"
    run(UV, "venv", "--python", newest_python, tmp_path / "venv")
    run(UV, "pip", "install", "--python", python, requirement.replace(">=", "=="))

    for_a_host = ["--no-deps", "--only-binary=:all:", "--python-version=3.11", f"--target={tmp_path / 'fetched'}"]
    run(python, "-m", "pip", "install", *for_a_host, "msgspec")

    assert (tmp_path / "fetched" / "msgspec").is_dir()


def test_make_test_passes_with_the_newest_python_and_packages(newest_python, tmp_path):
    checkout = tmp_path / "mesosctl"
    shutil.copytree(
        SOURCE, checkout, symlinks=True, ignore=shutil.ignore_patterns(".git", ".venv", "build", "__pycache__")
    )

    assert "make test has passed" in run(
        "make", "test", "COMPLETE=1", "UNPINNED=1", f"PYTHON={newest_python}", folder=checkout
    )
