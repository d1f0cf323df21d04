"""The oldest release of mesosctl that a running cluster may have, and the comparison of a version with it."""

import re
from typing import NamedTuple


class Release(NamedTuple):
    version: str
    commit: str


OLDEST_RELEASE = Release("0.12.0", "506f8c269")
"""The oldest release that a running cluster upgrades from, and rolls back to. Raise it only to delete something."""


def parse_runtime_version(version: str) -> tuple[int, ...]:
    """Return the three numbers that a version begins with, or () if it has another form."""
    match = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
    return tuple(map(int, match.groups())) if match else ()


def is_too_old(version: str) -> bool:
    """Return whether a version is before `OLDEST_RELEASE`. An unknown version is not."""
    return () < parse_runtime_version(version) < parse_runtime_version(OLDEST_RELEASE.version)
