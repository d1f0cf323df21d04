"""Runs a function for each of many items in parallel, each in a forked process.

`mesosctl verify` uses this to check several hosts at once. A forked process inherits all data of its parent, including
secrets, so nothing has to be sent to it. It cannot use the parent's SSH connections, however. So it gets a proxy for
one object of the parent, the *service*, and a thread of the parent answers its calls.

A process must not be forked while other threads are at work. It would inherit their locks, and nobody would release
those. So the pool forks its *workers* at the start. A worker has no threads, and only forks a process for each item.

    main process           a thread for each worker, which calls the service
      worker               waits for an item
        item's process     runs the function, and uses the worker's pipe
"""

import gc
import multiprocessing
import os
import queue
import signal
import stat
import sys
import threading
import traceback
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from multiprocessing.connection import Connection
from typing import Any, NamedTuple, NoReturn

from mesosctl.errors import MesosctlError

FORK = multiprocessing.get_context("fork")
_STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
_REPEAT_SIGNAL_SECONDS = 0.5


class _Start(NamedTuple):
    item: Any


class _Call(NamedTuple):
    method: str
    arguments: tuple[Any, ...]


class _Returned(NamedTuple):
    """The result of a `_Call`, or of the function for an item."""

    value: Any


class _Raised(NamedTuple):
    description: str


class _Exited(NamedTuple):
    exit_code: int


def list_open_channels() -> dict[int, int]:
    """Return the inode number of each socket and pipe of this process by descriptor, without the standard streams."""
    channels = {}
    for descriptor in map(int, os.listdir("/dev/fd")):
        with suppress(OSError):
            status = os.fstat(descriptor)
            if descriptor > 2 and (stat.S_ISSOCK(status.st_mode) or stat.S_ISFIFO(status.st_mode)):
                channels[descriptor] = status.st_ino
    return channels


class ProcessPool[Item, Result, Service]:
    """Runs `work(item, service)` for up to `size` items at a time. Create it while no other thread is at work.

    `private_channels` is an earlier result of `list_open_channels`. The forked processes let go of those sockets and
    pipes. Otherwise the other end, such as an `ssh` process, would not notice when this process closes them.
    """

    def __init__(
        self,
        work: Callable[[Item, Service], Result],
        service: Service,
        *,
        size: int,
        private_channels: Mapping[int, int],
    ) -> None:
        self._service = service
        self._workers = [_Worker(work, private_channels) for _ in range(size)]

    def map(self, items: Sequence[Item]) -> Iterator[Result]:
        """Yield the result for each item as it arrives. Raises MesosctlError if a process exits without a result."""
        waiting = list(reversed(items))
        results: queue.SimpleQueue[_Returned | BaseException] = queue.SimpleQueue()

        def feed_worker(worker: _Worker) -> None:
            while True:
                try:
                    item = waiting.pop()
                except IndexError:
                    return
                try:
                    results.put(worker.run(item, self._service))
                except BaseException as error:
                    results.put(error)
                    return

        for worker in self._workers:
            threading.Thread(target=feed_worker, args=(worker,), daemon=True).start()
        for _ in items:
            result = results.get()
            if isinstance(result, BaseException):
                raise result
            yield result.value

    def close(self) -> None:
        """Terminate all processes, including those that are still at work."""
        for worker in self._workers:
            worker.process.terminate()
        for worker in self._workers:
            worker.process.join(_REPEAT_SIGNAL_SECONDS)
            # Python runs no handler for a signal that arrives just before a blocking call, until that call returns.
            while worker.process.is_alive():
                worker.process.terminate()
                worker.process.join(_REPEAT_SIGNAL_SECONDS)


class _Worker:
    """The main process's end of a worker."""

    def __init__(self, work: Callable[[Any, Any], object], private_channels: Mapping[int, int]) -> None:
        self._pipe, worker_pipe = FORK.Pipe()
        unwanted = {**private_channels, self._pipe.fileno(): os.fstat(self._pipe.fileno()).st_ino}
        self.process = FORK.Process(target=_serve_items, args=(work, worker_pipe, unwanted), daemon=True)
        with warnings.catch_warnings(), _hold_stop_signals():
            # Python warns of any other thread. Those of idle SSH connections only wait for data, and hold no lock.
            warnings.simplefilter("ignore", DeprecationWarning)
            self.process.start()
        worker_pipe.close()

    def run(self, item: object, service: object) -> _Returned:
        """Have an item worked on, answer the calls of its process, and return its result."""
        result = None
        try:
            self._pipe.send(_Start(item))
            while not isinstance(message := self._pipe.recv(), _Exited):
                if isinstance(message, _Call):
                    self._pipe.send(_answer_call(service, message))
                else:
                    result = message
        except EOFError, OSError:
            raise MesosctlError(f"the process for {item} was killed") from None

        if not isinstance(result, _Returned):
            raise MesosctlError(f"the process for {item} ended with {message.exit_code}")
        return result


@contextmanager
def _hold_stop_signals() -> Iterator[None]:
    """Keep the signals pending, also in a process that is forked meanwhile.

    A new process inherits our handlers, and Python discards the signals that these catch right after the fork.
    """
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)


def _answer_call(service: object, call: _Call) -> _Returned | _Raised:
    try:
        return _Returned(getattr(service, call.method)(*call.arguments))
    except Exception as error:
        # Not every exception can be pickled.
        return _Raised(f"{type(error).__name__}: {error}")


class _ServiceProxy:
    """Calls the methods of the service in the main process, one at a time."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe
        self._lock = threading.Lock()

    def __getattr__(self, method: str) -> Callable[..., Any]:
        return partial(self._call, method)

    def _call(self, method: str, *arguments: object) -> Any:
        with self._lock:
            self._pipe.send(_Call(method, arguments))
            answer = self._pipe.recv()
        if isinstance(answer, _Raised):
            raise RuntimeError(answer.description)
        return answer.value


def _serve_items(work: Callable[[Any, Any], object], pipe: Connection, unwanted_channels: Mapping[int, int]) -> None:
    """Be a worker: fork a process for each item that arrives, until the main process ends."""
    # Ctrl-C reaches the worker too. Ignore it, because the main process terminates its workers.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _STOP_SIGNALS)
    # A garbage collection would write to every inherited object, and so copy all of the parent's memory.
    gc.freeze()
    _release_channels(unwanted_channels)

    with suppress(EOFError, OSError):
        while isinstance(message := pipe.recv(), _Start):
            # SIGTERM is held back until its handler knows the new process.
            with _hold_stop_signals():
                pid = os.fork()
                signal.signal(signal.SIGTERM, partial(_exit_with_child, pid) if pid else signal.SIG_DFL)
            if pid == 0:
                _work_on_item(work, message.item, pipe)

            _, status = os.waitpid(pid, 0)
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            pipe.send(_Exited(os.waitstatus_to_exitcode(status)))


def _release_channels(channels: Mapping[int, int]) -> None:
    """Point these descriptors to /dev/null. They are not closed, because inherited objects still have their numbers."""
    open_channels = list_open_channels()
    with open(os.devnull, "r+b") as null:
        for descriptor, inode in channels.items():
            if open_channels.get(descriptor) == inode:
                os.dup2(null.fileno(), descriptor, inheritable=False)


def _exit_with_child(pid: int, *_: object) -> NoReturn:
    with suppress(OSError):
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    os._exit(1)


def _work_on_item(work: Callable[[Any, Any], object], item: object, pipe: Connection) -> NoReturn:
    exit_code = 1
    try:
        result = work(item, _ServiceProxy(pipe))
        with suppress(OSError, ValueError):
            sys.stdout.flush()
        pipe.send(_Returned(result))
        exit_code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(exit_code)
