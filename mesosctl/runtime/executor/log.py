"""Writes an executor's own messages."""

import os
from contextlib import suppress

_STDERR = 2


def log(text: str) -> None:
    """Write a line to the sandbox's stderr."""
    with suppress(OSError):  # a full disk must not stop the task
        os.write(_STDERR, f"mesos-executor: {text}\n".encode(errors="replace"))
