"""Runs a function for each of many items in parallel, each in a forked process.

`mesosctl verify` uses this to check several hosts at once. A forked process inherits all data of its parent, including
secrets, so nothing has to be sent to it. Only its result comes back through a pipe.
"""

from __future__ import annotations

import gc
import multiprocessing
import os
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from multiprocessing.connection import Connection, wait
from multiprocessing.context import ForkProcess
from typing import Generic, TypeVar

from mesosctl.errors import MesosctlError
from mesosctl.support.polling import wait_until

Item = TypeVar("Item")
Found = TypeVar("Found")
"""The type of the result for one item."""

FORK = multiprocessing.get_context("fork")
THREAD_EXIT_SECONDS = 10.0
"""How long `wait_for_new_threads` waits. A thread that is still alive by then is blocked, and not about to exit."""


@contextmanager
def wait_for_new_threads() -> Iterator[None]:
    """At the end of a `with` block, wait until all threads that the block has started are gone.

    This makes it safe to fork afterwards. Joining the threads would not be enough. After Python regards a thread as
    ended, the thread still cleans up in OpenSSL, and holds a lock for that. A process that is forked in that moment
    inherits the lock, and nobody releases the lock. The process then hangs at its first SSH connection.
    """
    threads_before = _list_threads()
    yield
    wait_until(lambda: _list_threads() <= threads_before, timeout=THREAD_EXIT_SECONDS, interval=0.005)


def _list_threads() -> set[int]:
    """Return the ids of this process's threads.

    On Linux, this includes exiting threads that Python already regards as ended.
    """
    try:
        return {int(name) for name in os.listdir("/proc/self/task")}
    except OSError:
        return {thread.native_id or 0 for thread in threading.enumerate()}


def map_forked(items: Sequence[Item], work: Callable[[Item], Found], at_most: int) -> Iterator[Found]:
    """Run `work` for each item in a forked process, `at_most` at a time, and yield the results as they arrive.

    No other thread may be running when this is called. Raises MesosctlError if a process exits without a result.
    Closing the iterator terminates the remaining processes.
    """
    waiting = list(reversed(items))
    running: dict[Connection, _Fork[Item, Found]] = {}
    try:
        while waiting or running:
            while waiting and len(running) < at_most:
                fork = _Fork(waiting.pop(), work)
                running[fork.result_pipe] = fork
            for pipe in wait(list(running)):
                assert isinstance(pipe, Connection)
                yield running.pop(pipe).receive_result()
    finally:
        for fork in running.values():
            fork.terminate()


class _Fork(Generic[Item, Found]):
    """A forked process that works on one item, and the pipe that delivers its result."""

    def __init__(self, item: Item, work: Callable[[Item], Found]) -> None:
        self.item = item
        self.result_pipe, child_pipe = FORK.Pipe(duplex=False)
        self._process: ForkProcess = FORK.Process(target=_run_in_child, args=(item, work, child_pipe), daemon=True)
        self._process.start()
        child_pipe.close()

    def receive_result(self) -> Found:
        """Return the process's result, and clean up the process. Raises MesosctlError if it exited without a result."""
        try:
            result: Found = self.result_pipe.recv()
        except EOFError:
            self._process.join()
            raise MesosctlError(f"the process for {self.item} ended with {self._process.exitcode}") from None
        self.terminate()
        return result

    def terminate(self) -> None:
        self._process.terminate()
        self._process.join()
        self.result_pipe.close()


def _run_in_child(item: Item, work: Callable[[Item], Found], pipe: Connection) -> None:
    # Ctrl-C reaches the child too. Ignore it, because the parent terminates its children.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    # A garbage collection would write to every inherited object, and so copy all of the parent's memory.
    gc.freeze()
    pipe.send(work(item))
