"""constraints.txt pins everything that the Makefile installs. `make constraints` renews it."""

import tomllib
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[3]


def read_pins():
    """Return the pinned version of each package. A line with an option or a URL raises an error."""
    pins = {}
    for line in (ROOT / "constraints.txt").read_text().splitlines():
        if line.startswith("#"):
            continue
        pin = Requirement(line)
        (specifier,) = pin.specifier
        assert specifier.operator == "=="
        if pin.marker is None or pin.marker.evaluate():
            pins[pin.name] = specifier.version
    return pins


def read_requirements():
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())
    groups = [
        settings["build-system"]["requires"],
        settings["project"]["dependencies"],
        *settings["project"]["optional-dependencies"].values(),
        *settings["dependency-groups"].values(),
    ]
    return [Requirement(line) for group in groups for line in group if not line.startswith("mesosctl")]


def test_each_requirement_is_pinned_within_its_range():
    pins = read_pins()
    for requirement in read_requirements():
        assert pins[canonicalize_name(requirement.name)] in requirement.specifier
