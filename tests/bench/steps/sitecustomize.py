"""Python loads this at its start where PYTHONPATH names this folder: the program writes down what keeps its event loop.

A step is what the loop does without a turn for anybody else. To the file with the process's id in the folder
BENCH_STEPS goes a line for each long one: when it ended (CLOCK_MONOTONIC), its CPU time in ms, and what it was.
"""

import os
import time
from asyncio import Handle, Task
from pathlib import Path

LEAST_MS = 1.0
_run = Handle._run
_folder = Path(os.environ["BENCH_STEPS"])


def _name(callback: object) -> str:
    """Without its arguments: printing a deployment of 20,000 apps takes longer than any step."""
    task = getattr(callback, "__self__", None)
    code = task.get_coro() if isinstance(task, Task) else getattr(callback, "func", callback)
    return getattr(code, "__qualname__", type(code).__name__)


def _timed(handle: Handle) -> None:
    callback = handle._callback
    start = time.thread_time()
    _run(handle)
    took = 1000 * (time.thread_time() - start)
    if took >= LEAST_MS:
        with (_folder / str(os.getpid())).open("a") as file:
            print(time.monotonic(), took, _name(callback), file=file)


Handle._run = _timed  # type: ignore[method-assign]
