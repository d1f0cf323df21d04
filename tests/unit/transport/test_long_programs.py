"""A long program reaches the host's `sh` cheaply and intact, whichever shell that is."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from mesosctl.transport.sessions.shell import PROGRAM_LOOP_COMMAND, encode_program

PADDING = "# äöü\n" * 3000


@pytest.fixture(params=["bash", "sh"])
def environment(request: pytest.FixtureRequest, tmp_path: Path) -> dict[str, str]:
    (tmp_path / "sh").symlink_to(shutil.which(request.param))
    return {"PATH": f"{tmp_path}:{os.environ['PATH']}"}


def run_in_loop(data: bytes, environment: dict[str, str]) -> tuple[int, str]:
    command = ["sh", "-c", PROGRAM_LOOP_COMMAND]
    result = subprocess.run(command, input=b"marker\n" + data, env=environment, capture_output=True, timeout=60)
    return result.returncode, result.stdout.decode()


@pytest.mark.parametrize(
    ("body", "result"),
    [
        ("cat <<'END'\n\\ $HOME ü\nEND\ntrue", (0, "\\ $HOME ü\nmarker\n")),
        ("trap 'echo bye' EXIT; (exit 3)", (3, "bye\n")),
        ("set -e; false; echo unreachable", (1, "")),
    ],
)
def test_output_and_status_are_those_of_the_program(
    environment: dict[str, str], body: str, result: tuple[int, str]
) -> None:
    assert run_in_loop(encode_program(f"{PADDING}{body}; exit\n"), environment) == result


def test_a_program_that_is_cut_off_does_nothing(environment: dict[str, str]) -> None:
    data = encode_program(f"main() {{\necho ran\n{PADDING}}}\nmain; exit\n")
    status, output = run_in_loop(data[:-100], environment)
    assert (status != 0, output) == (True, "")


@pytest.mark.parametrize("environment", ["bash"], indirect=True)
def test_bash_does_not_read_byte_by_byte(environment: dict[str, str]) -> None:
    _, output = run_in_loop(encode_program(f"{PADDING}cat /proc/$$/io; exit\n"), environment)
    assert int(re.search(r"syscr: (\d+)", output)[1]) < 1000
