"""Blocking helpers that poll for a condition, or retry a failing request, until a timeout.

A refused SSH login ends the waiting at once, even if its kind of error is ignored.
"""

import time
from collections.abc import Callable

from mesosctl.support.refused_logins import raise_if_refused, suppress_unless_refused

Errors = tuple[type[Exception], ...]


def wait_until[Result](
    condition: Callable[[], Result], *, timeout: float, interval: float, ignoring: Errors = ()
) -> Result | None:
    """Call `condition` every `interval` seconds, and return its first true result, or None after `timeout` seconds.

    The timeout is checked only after an attempt. So there is always at least one attempt, and the last one may end
    later than the timeout. An error in `ignoring` counts as a false result.
    """
    deadline = time.monotonic() + timeout
    while True:
        with suppress_unless_refused(*ignoring):
            if result := condition():
                return result
        if time.monotonic() > deadline:
            return None
        time.sleep(interval)


def retry[Result](request: Callable[[], Result], *, on: Errors, timeout: float, interval: float) -> Result:
    """Call `request` until it raises none of the errors in `on`, and return its result.

    After `timeout` seconds, the last such error is raised.
    """
    deadline = time.monotonic() + timeout
    while True:
        try:
            return request()
        except on as error:
            raise_if_refused(error)
            if time.monotonic() >= deadline:
                raise
        time.sleep(interval)
