"""Reads the list of this release's features, so that `rollback` can warn about those that the previous release lacks.

Each release of mesosctl has its list in `mesosctl/shared/features.txt`, which is installed on the hosts with the
runtime. The script `rollback.sh` compares the two releases' lists on a host.
"""

from __future__ import annotations

import importlib.resources

from mesosctl.tasks.earlier_releases.feature_modules import FEATURE_MODULES

FEATURE_LIST_PATH = "shared/features.txt"
"""The path of the list within the package `mesosctl`."""


def list_names() -> list[str]:
    """Return the names of this release's features."""
    lines = importlib.resources.files("mesosctl").joinpath(FEATURE_LIST_PATH).read_text().splitlines()
    return [line.split()[0] for line in lines if line.strip() and not line.startswith("#")]


def script_variables() -> dict[str, str]:
    """Return the variables with which rollback.sh compares the features of two releases on a host.

    Each feature is given as `NAME:MODULE`. An old release that has no list has the feature if it has that module.
    """
    words = [f"{name}:{FEATURE_MODULES.get(name, '')}" for name in list_names()]
    return {"feature_list": FEATURE_LIST_PATH, "features": " ".join(words)}
