"""The process that waits for a PID namespace passes on how the namespace ended."""

import signal
import subprocess
import sys

import pytest


@pytest.mark.parametrize(
    ("wait_status", "exit_code"),
    [(3 << 8, 3), (signal.SIGTERM, -signal.SIGTERM), (signal.SIGKILL, -signal.SIGKILL)],
    ids=["exit code", "SIGTERM", "SIGKILL"],
)
def test_it_exits_with_the_same_code_or_by_the_same_signal(wait_status, exit_code):
    program = f"from mesosctl.runtime.process import spawn; spawn._exit_with_status({wait_status:d})"

    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == exit_code
