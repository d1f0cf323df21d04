"""Speeds up the imports at the start of a server program."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

from mesosctl.runtime.certificates import defer_loading_certificates


@contextmanager
def speed_up_imports() -> Iterator[None]:
    """Suspend garbage collection in this block, and postpone loading the system's CA certificates."""
    gc.disable()  # imported objects stay, so the garbage collector can ignore them
    with defer_loading_certificates():
        yield
    gc.freeze()
    gc.enable()
