"""Starts the background tasks of our servers, and decides what happens when such a task dies.

asyncio does not report an exception in a task that nobody awaits. The server would look healthy, although a part of it
has stopped. So choose one of these functions instead of `asyncio.create_task`:

    function              use it for                                           after an exception
    keep_running          a loop, or anything else that can begin again        it is logged; the work is restarted
    start_essential       a step without which the server cannot go on         the server exits; systemd restarts it
    run_until_one_ends    the main parts of a server                           the caller gets the exception
    start_one_off         the work for one request, connection or container    it is logged; nothing else happens

`tests/unit/servers/test_background_tasks.py` fails if a server starts a task in another way and never reads the task's
result.
"""

from __future__ import annotations

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

log = logging.getLogger(__name__)

FIRST_PAUSE_SECONDS = 1.0
LONGEST_PAUSE_SECONDS = 60.0

_running: set[asyncio.Task[None]] = set()
"""Keeps the running tasks from being garbage-collected. The event loop holds only weak references to them."""


def keep_running(work: Callable[[], Awaitable[object]]) -> asyncio.Task[None]:
    """Run `work()` in the background, and call it again after each exception, until it returns or is cancelled."""
    return _start(_restart_after_failures(work), _name_of(work), _log_failure)


def start_essential(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Run `work` in the background. If it fails, the process exits with status 1."""
    return _start(work, _name_of(work), _exit_after_failure)


def start_one_off(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Run `work` in the background. If it fails, the exception is only logged.

    Use this function only if nothing depends on the success of the work.
    """
    return _start(work, _name_of(work), _log_failure)


async def run_until_one_ends(parts: Iterable[Coroutine[Any, Any, object]]) -> None:
    """Run all parts until one of them ends, and then cancel the others.

    If that part has failed, raise its exception.
    """
    tasks = [asyncio.create_task(part) for part in parts]
    try:
        ended, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in ended:
            task.result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


@contextmanager
def skip_on_failure(logger: logging.Logger, action: str) -> Iterator[None]:
    """Log any exception of the block as "Cannot ACTION", and continue after the block.

    Use this in a loop, around the work for each item. Otherwise one bad item would end the loop, and a restarted loop
    would fail on the same item again.
    """
    try:
        yield
    except OSError as error:
        logger.warning("Cannot %s: %s", action, error)
    except Exception:
        logger.exception("Cannot %s", action)


def _start(
    work: Coroutine[Any, Any, None], name: str, on_failure: Callable[[str, BaseException], None]
) -> asyncio.Task[None]:
    """Run `work` as a task, and call `on_failure` with its name and exception if it fails."""

    def check_result(task: asyncio.Task[None]) -> None:
        _running.discard(task)
        if not task.cancelled() and (error := task.exception()):
            on_failure(name, error)

    task = asyncio.create_task(work, name=name)
    _running.add(task)
    task.add_done_callback(check_result)
    return task


async def _restart_after_failures(work: Callable[[], Awaitable[object]]) -> None:
    """Call `work()` until it returns, with a growing pause after each exception.

    The pause is reset if the work has run for longer than `LONGEST_PAUSE_SECONDS`.
    """
    this_task = asyncio.current_task()
    assert this_task is not None

    pause = FIRST_PAUSE_SECONDS
    while True:
        began = time.monotonic()
        try:
            await work()
            return
        except (Exception, asyncio.CancelledError):
            # CancelledError is also raised when the work awaits something else that was cancelled. So stop only if this
            # task itself is being cancelled.
            if this_task.cancelling():
                raise
            if time.monotonic() - began > LONGEST_PAUSE_SECONDS:
                pause = FIRST_PAUSE_SECONDS
            log.exception("The background task %s has failed, and will be restarted in %g s", _name_of(work), pause)

        # The pause grows, so that a lasting fault does not flood the log.
        await asyncio.sleep(pause)
        pause = min(2 * pause, LONGEST_PAUSE_SECONDS)


def _log_failure(name: str, error: BaseException) -> None:
    log.error("The background task %s has failed", name, exc_info=error)


def _exit_after_failure(name: str, error: BaseException) -> None:
    """Exit without cleaning up, because the server's state can no longer be trusted."""
    log.critical("Stopping, because the background task %s has failed", name, exc_info=error)
    logging.shutdown()
    os._exit(1)


def _name_of(work: object) -> str:
    """Return the name of a function or a coroutine. Its arguments are left out, because they may hold secrets."""
    function = work.func if isinstance(work, partial) else work
    return getattr(function, "__qualname__", type(function).__name__)
