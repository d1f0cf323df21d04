"""A clock for the time that a command reports. It leaves out the waits for the operator's answers."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

_pauses: list[float] = []


def read() -> float:
    """Return the seconds since an arbitrary moment, without the pauses that have ended."""
    return time.monotonic() - sum(_pauses)


@contextmanager
def pause() -> Iterator[None]:
    began = time.monotonic()
    try:
        yield
    finally:
        _pauses.append(time.monotonic() - began)
