"""Waiting for a condition, and repeating a request that fails for a while."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

Result = TypeVar("Result")
Errors = tuple[type[Exception], ...]


def wait_until(
    condition: Callable[[], Result], *, timeout: float, interval: float, ignoring: Errors = ()
) -> Result | None:
    """The first true result of `condition`, or None if there is none within `timeout` seconds.

    The last attempt ends after the timeout, so there is always one. An error in `ignoring` counts as "not yet".
    """
    deadline = time.monotonic() + timeout
    while True:
        with suppress(*ignoring):
            if result := condition():
                return result
        if time.monotonic() > deadline:
            return None
        time.sleep(interval)


def retry(request: Callable[[], Result], *, on: Errors, timeout: float, interval: float) -> Result:
    """The result of the first `request` that raises none of the errors `on`. After the timeout, its error is raised."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            return request()
        except on:
            if time.monotonic() >= deadline:
                raise
        time.sleep(interval)
