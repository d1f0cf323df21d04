"""On an unsupported platform, programs print one sentence and exit with 4."""

import subprocess
import sys

import pytest

# click and shutil are imported first, because on "win32" they would load modules that only a real Windows has.
PRETEND = """
import click, runpy, shutil, sys
sys.platform, module = sys.argv.pop(1), sys.argv.pop(1)
if sys.platform == "win32":
    sys.modules.update(dict.fromkeys(["fcntl", "termios", "pwd", "grp", "resource"]))
runpy.run_module(module, run_name="__main__")
"""


def run(platform: str, command: str) -> subprocess.CompletedProcess[str]:
    arguments = [sys.executable, "-c", PRETEND, platform, *command.split()]
    return subprocess.run(arguments, capture_output=True, text=True, check=False, timeout=60)


@pytest.mark.parametrize(
    ("platform", "command", "sentence"),
    [
        ("darwin", "mesosctl dev --dry-run", "`dev` needs Linux"),
        ("darwin", "mesosctl lab up --dry-run", "`lab` needs Linux"),
        ("win32", "mesosctl dev --dry-run", "run mesosctl in WSL 2"),
        ("win32", "mesosctl validate", "run mesosctl in WSL 2"),
        ("darwin", "mesosctl.runtime.master", "needs Linux"),
        ("darwin", "mesosctl.runtime.marathon", "needs Linux"),
        ("win32", "mesosctl.runtime.agent", "needs Linux"),
        ("win32", "mesosctl.runtime.executor", "needs Linux"),
    ],
)
def test_unsupported_platform_gets_one_sentence(platform: str, command: str, sentence: str) -> None:
    result = run(platform, command)
    [line] = result.stderr.splitlines()
    assert sentence in line
    assert (result.returncode, result.stdout) == (4, "")


@pytest.mark.parametrize(("platform", "command"), [("darwin", "mesosctl schema"), ("win32", "mesosctl --version")])
def test_what_needs_no_linux_still_works(platform: str, command: str) -> None:
    assert run(platform, command).returncode == 0
