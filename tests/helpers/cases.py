"""How many generated cases the unit tests try."""

import os

_TRIES_ALL = bool(os.environ.get("MESOSCTL_TESTS_ALL_CASES") or os.environ.get("MESOSCTL_TESTS_BY_CHANCE"))


def limit_cases(count):
    """Return `count` in `.ci/run`, the slow tier and `make fuzz`, and otherwise a fifth of it."""
    return count if _TRIES_ALL else max(1, count // 5)
