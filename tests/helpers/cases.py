"""How many generated cases the unit tests try."""

import os
from random import Random

_TRIES_ALL = bool(os.environ.get("MESOSCTL_TESTS_ALL_CASES") or os.environ.get("MESOSCTL_TESTS_BY_CHANCE"))


def limit_cases(count):
    """Return `count` in `.ci/run`, the slow tier and `make fuzz`, and otherwise a fifth of it."""
    return count if _TRIES_ALL else max(1, count // 5)


def sample_cases(cases, seed=0):
    """Return as many cases of a sweep as `limit_cases` allows, in their order. A seed always selects the same ones.

    Taking every fifth case could miss a value of a product altogether.
    """
    cases = list(cases)
    positions = Random(seed).sample(range(len(cases)), min(len(cases), limit_cases(len(cases))))
    return [cases[position] for position in sorted(positions)]
