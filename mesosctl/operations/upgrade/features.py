"""The features that a previous release may lack. Each release lists its own in `mesosctl/shared/features.txt`."""

from __future__ import annotations

import importlib.resources

from mesosctl.tasks.earlier_releases.feature_modules import FEATURE_MODULES

LIST = "shared/features.txt"
"""Where a release has its list, below the package."""


def names() -> list[str]:
    """The features of this release."""
    lines = importlib.resources.files("mesosctl").joinpath(LIST).read_text().splitlines()
    return [line.split()[0] for line in lines if line.strip() and not line.startswith("#")]


def script_variables() -> dict[str, str]:
    """What rollback.sh needs to compare two releases on a host."""
    words = [f"{name}:{FEATURE_MODULES.get(name, '')}" for name in names()]
    return {"feature_list": LIST, "features": " ".join(words)}
