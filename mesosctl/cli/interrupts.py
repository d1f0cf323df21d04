"""Keeps Python from losing a Ctrl-C.

Python raises KeyboardInterrupt in whatever code is running. If that is a finalizer, such as `__del__` or the callback
of a weak reference, Python only reports the exception, and the command carries on.

Before Python 3.13, the finalizer of a file-like object does not even report it. Such objects must be closed explicitly.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def repeat_lost_interrupts() -> Iterator[None]:
    """Raise a KeyboardInterrupt again after a finalizer in the `with` block has swallowed it."""
    report = sys.unraisablehook

    def repeat_or_report(unraisable: sys.UnraisableHookArgs) -> None:
        if issubclass(unraisable.exc_type, KeyboardInterrupt):
            # Sending the signal again would interrupt this hook, whose exceptions are lost too.
            sys.setprofile(_interrupt_next_call)
        else:
            report(unraisable)

    sys.unraisablehook = repeat_or_report
    try:
        yield
    finally:
        sys.unraisablehook = report


def _interrupt_next_call(frame: FrameType, event: str, argument: object) -> None:
    if event in ("call", "c_call"):
        sys.setprofile(None)
        raise KeyboardInterrupt
