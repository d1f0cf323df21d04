"""The process that waits for a PID namespace passes on how the namespace ended."""

import multiprocessing
import signal

import pytest

from mesosctl.runtime.process import spawn


@pytest.mark.parametrize(
    ("wait_status", "exit_code"),
    [(3 << 8, 3), (signal.SIGTERM, -signal.SIGTERM), (signal.SIGKILL, -signal.SIGKILL)],
    ids=["exit code", "SIGTERM", "SIGKILL"],
)
def test_it_exits_with_the_same_code_or_by_the_same_signal(wait_status, exit_code):
    process = multiprocessing.get_context("spawn").Process(target=spawn._exit_with_status, args=(wait_status,))
    process.start()
    process.join()

    assert process.exitcode == exit_code
