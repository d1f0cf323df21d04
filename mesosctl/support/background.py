"""Runs a function in another thread, so that its waiting for the network overlaps with other work."""

import threading
from collections.abc import Callable
from concurrent.futures import Future


def run_in_background[Result](work: Callable[[], Result]) -> Future[Result]:
    """Call `work` in a new thread, and return a future for its result or its exception.

    Unlike the threads of a `ThreadPoolExecutor`, this thread does not keep the process from exiting after Ctrl-C.
    """
    future: Future[Result] = Future()

    def complete_future() -> None:
        try:
            future.set_result(work())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=complete_future, daemon=True).start()
    return future
