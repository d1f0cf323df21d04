"""Processes each of many items in its own process, which starts as a copy of this one.

So it has all data of this process, including secrets, without sending them through a pipe; only the result is sent.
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

FORK = multiprocessing.get_context("fork")
THREAD_EXIT_SECONDS = 10.0
"""How long `wait_for_new_threads` waits. A thread that is still alive by then is blocked, and not about to exit."""


@contextmanager
def wait_for_new_threads() -> Iterator[None]:
    """At the end of the block, wait until the threads that it has started are gone, so that forking is safe.

    Joining them is not enough. An exiting thread still cleans up in OpenSSL after Python has forgotten it. A process
    that is forked in that moment inherits a lock that nobody will release, and hangs at its first SSH connection.
    """
    threads_before = _list_threads()
    yield
    wait_until(lambda: _list_threads() <= threads_before, timeout=THREAD_EXIT_SECONDS, interval=0.005)


def _list_threads() -> set[int]:
    """Return the ids of this process's threads. Only Linux also lists those that Python has forgotten."""
    try:
        return {int(name) for name in os.listdir("/proc/self/task")}
    except OSError:
        return {thread.native_id or 0 for thread in threading.enumerate()}


def map_forked(items: Sequence[Item], work: Callable[[Item], Found], at_most: int) -> Iterator[Found]:
    """Run `work` for each item in forked processes, some at a time, and yield results as they arrive.

    No other thread may run when this is called. Raises MesosctlError if a process ends without a result. Closing the
    iterator ends the remaining processes.
    """
    waiting = list(reversed(items))
    running: dict[Connection, _Fork[Item, Found]] = {}
    try:
        while waiting or running:
            while waiting and len(running) < at_most:
                fork = _Fork(waiting.pop(), work)
                running[fork.said] = fork
            for said in wait(list(running)):
                assert isinstance(said, Connection)
                yield running.pop(said).found()
    finally:
        for fork in running.values():
            fork.end()


class _Fork(Generic[Item, Found]):
    def __init__(self, item: Item, work: Callable[[Item], Found]) -> None:
        self.item = item
        self.said, own = FORK.Pipe(duplex=False)
        self._process: ForkProcess = FORK.Process(target=_do, args=(item, work, own), daemon=True)
        self._process.start()
        own.close()

    def found(self) -> Found:
        try:
            result: Found = self.said.recv()
        except EOFError:
            self._process.join()
            raise MesosctlError(f"the process for {self.item} ended with {self._process.exitcode}") from None
        self.end()
        return result

    def end(self) -> None:
        self._process.terminate()
        self._process.join()
        self.said.close()


def _do(item: Item, work: Callable[[Item], Found], own: Connection) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C reaches it, too, but it is ended by who began it
    gc.freeze()  # a collection would write to every inherited object, and so copy all memory
    own.send(work(item))
