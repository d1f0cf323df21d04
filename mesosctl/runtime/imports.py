"""Cheaper imports for the start of a program."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

from mesosctl.runtime.certificates import read_when_needed


@contextmanager
def importing() -> Iterator[None]:
    """Imports in the body neither collect garbage nor read the system's certificates."""
    gc.disable()  # imported objects stay, so the garbage collector can ignore them
    with read_when_needed():
        yield
    gc.freeze()
    gc.enable()
