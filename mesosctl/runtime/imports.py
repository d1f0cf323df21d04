"""Speeds up the imports at the start of a server program."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

from mesosctl.runtime.certificates import read_when_needed


@contextmanager
def importing() -> Iterator[None]:
    """Suspend garbage collection in this block, and postpone loading the system's CA certificates."""
    gc.disable()  # imported objects stay, so the garbage collector can ignore them
    with read_when_needed():
        yield
    gc.freeze()
    gc.enable()
