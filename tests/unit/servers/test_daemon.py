"""The main function that master, agent and Marathon share."""

from __future__ import annotations

import subprocess
import sys

import pytest

CODE = """
from msgspec.structs import replace
from mesosctl.runtime.daemon import main
from mesosctl.runtime.marathon import program

async def run(flags):
    raise program.{error}

main(replace(program.DAEMON, run=run))
"""


def test_a_failure_is_told_with_its_exit_status() -> None:
    for error, status, told in (
        ("LostLeadershipError('another leads')", 103, "another leads\n"),
        ("TooLargeError('an app')", 101, "Cannot store state: an app\n"),
    ):
        command = [sys.executable, "-c", CODE.format(error=error), "--master", "127.0.0.1:1"]
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        assert (ended.returncode, ended.stderr) == (status, told)


LATE_CALLBACK = """
import asyncio
from mesosctl.runtime.daemon import Daemon, main
from mesosctl.runtime.flags.marathon import MarathonFlags

def write(name):
    raise RuntimeError(f"the {name} file is closed")

async def run(flags):
    asyncio.get_running_loop().call_soon(write, "first")
    await asyncio.sleep(0)
    asyncio.get_running_loop().call_soon(write, "second")

main(Daemon("marathon", MarathonFlags, run, failures=()))
"""


def test_only_a_callback_that_fails_before_the_end_has_a_traceback() -> None:
    command = [sys.executable, "-c", LATE_CALLBACK, "--master", "127.0.0.1:1"]
    ended = subprocess.run(command, capture_output=True, text=True, check=True)
    *traceback, last = ended.stderr.splitlines()
    assert traceback[-1] == "  RuntimeError: the first file is closed"
    assert last.endswith("Unfinished work was dropped while stopping: RuntimeError('the second file is closed')")


DEBUG_MESSAGE = """
import logging
from mesosctl.runtime.daemon import Daemon, main
from mesosctl.runtime.flags.marathon import MarathonFlags

async def run(flags):
    logging.getLogger("test").debug("a detail")
    logging.getLogger("kazoo.client").debug("stored data")

main(Daemon("marathon", MarathonFlags, run, failures=()))
"""


@pytest.mark.parametrize(("level", "is_logged"), [("info", False), ("debug", True), ("trace", True), ("all", True)])
def test_marathon_logs_debug_messages_at_the_levels_below_info(level: str, is_logged: bool) -> None:
    command = [sys.executable, "-c", DEBUG_MESSAGE, "--master", "127.0.0.1:1", "--logging_level", level]
    ended = subprocess.run(command, capture_output=True, text=True, check=True)
    assert ("D test: a detail" in ended.stderr) is is_logged
    assert "stored data" not in ended.stderr
