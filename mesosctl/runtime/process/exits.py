"""Lets asyncio code wait for a process to exit, without reaping it.

The cheapest way is a pidfd, but that is not always available. conda's Python is built without `os.pidfd_open`, kernels
before 5.3 lack the call, and some seccomp profiles forbid it. Without a pidfd, a child process is waited for in a
thread, and any other process is polled.
"""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Callable
from contextlib import suppress

from mesosctl.runtime.process.processes import is_alive, start_time

_POLL_SECONDS = 0.1


def watch_exit(pid: int) -> asyncio.Future[None]:
    """Return a future that is done once the process is a zombie or gone. Cancel the future to stop watching.

    This function does not reap the process. If the process is a child, its pid therefore cannot be reused until the
    caller reaps it. That pid is also the id of the child's process group and session. So the caller can kill the group
    or the session first, without the risk of hitting an unrelated process.
    """
    loop = asyncio.get_running_loop()
    exited: asyncio.Future[None] = loop.create_future()

    def finish() -> None:
        if not exited.done():
            exited.set_result(None)

    def close(_: object) -> None:
        loop.remove_reader(pidfd)
        os.close(pidfd)

    def poll(original_start_time: int | None) -> None:
        # A different start time means that the pid has been reused.
        if not exited.done() and is_alive(pid) and start_time(pid) == original_start_time:
            loop.call_later(_POLL_SECONDS, poll, original_start_time)
        else:
            finish()

    try:
        pidfd = os.pidfd_open(pid)
    except (AttributeError, OSError):
        try:
            _wait_in_thread(pid, lambda: loop.call_soon_threadsafe(finish))
        except (ChildProcessError, RuntimeError):
            poll(start_time(pid))
    else:
        loop.add_reader(pidfd, finish)
        exited.add_done_callback(close)
    return exited


def _wait_in_thread(pid: int, on_exit: Callable[[], object]) -> None:
    """Start a thread that calls `on_exit` when a child process exits.

    Raises ChildProcessError if the process is not a child, and RuntimeError if no thread can be started.
    """

    def wait() -> None:
        with suppress(ChildProcessError):  # somebody else has already reaped the process
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        with suppress(RuntimeError):  # the loop is closed, so nobody is waiting any more
            on_exit()

    # This call does not wait. It only raises ChildProcessError if the process is not a child.
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT | os.WNOHANG)
    threading.Thread(target=wait, daemon=True).start()
