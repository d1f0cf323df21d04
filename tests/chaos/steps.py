"""Steps of a run that can fail: what was done, and what came in its way, become one message."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from mesosctl.errors import MesosctlError
from mesosctl.support.polling import wait_until

PATIENCE = 300.0
"""Seconds for what must hold between faults, on a busy machine."""
TROUBLE = (AssertionError, MesosctlError, OSError, subprocess.SubprocessError, ValueError)
"""What hosts, programs and answers that are not as they should be raise."""


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


@contextmanager
def step(name: str) -> Iterator[None]:
    """Tell that it begins. Raises MesosctlError, which names the step, where it cannot be done."""
    say(f"{name} …")
    try:
        yield
    except TROUBLE as error:
        raise MesosctlError(str(error) or type(error).__name__, where=name) from error


def until(what: str, holds: Callable[[], bool]) -> None:
    """Wait until something holds. Raises MesosctlError that says what does not."""
    if not wait_until(holds, timeout=PATIENCE, interval=0.5):
        raise MesosctlError(f"waited {PATIENCE:.0f} s in vain until {what}")
