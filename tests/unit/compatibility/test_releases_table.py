"""The table of releases agrees with the recorded data, the manual, the changelog and today's version."""

import re
from pathlib import Path

from packaging.version import Version

from mesosctl import __version__
from tests.helpers.recordings import recorded
from tests.helpers.releases import COMMITS

ROOT = Path(__file__).parents[3]


def test_the_releases_are_those_whose_data_are_recorded():
    assert sorted(COMMITS.values()) == recorded.releases("zookeeper.json.gz")


def test_the_manual_lists_each_release_with_its_commit():
    page = (ROOT / "docs/upgrades.md").read_text()
    assert re.findall(r"^\| ([\d.]+) \| `(\w+)` \|$", page, re.MULTILINE) == list(reversed(COMMITS.items()))


def test_the_versions_rise_up_to_todays():
    versions = [Version(version) for version in (*COMMITS, __version__)]
    assert versions == sorted(set(versions))


def test_the_changelog_begins_with_todays_version():
    assert re.findall(r"^## (.+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)[0] == __version__
