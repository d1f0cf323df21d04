"""A measure of work that does not depend on the machine or its load."""

from __future__ import annotations

import cProfile
from collections.abc import Callable
from types import CodeType

import mesosctl


def calls(work: Callable[[], object]) -> int:
    """How many function calls `work` makes."""
    profile = cProfile.Profile()
    profile.runcall(work)
    return sum(entry.callcount for entry in profile.getstats())


def count_own_calls(work: Callable[[], object]) -> int:
    """Return how many calls of mesosctl's own functions `work` makes.

    Use this for a fixed budget, because the number of calls inside the standard library depends on Python's version.
    """
    profile = cProfile.Profile()
    profile.runcall(work)
    # The profiler names a built-in function by a string.
    in_python = (entry for entry in profile.getstats() if isinstance(entry.code, CodeType))
    return sum(entry.callcount for entry in in_python if entry.code.co_filename.startswith(mesosctl.__path__[0]))
