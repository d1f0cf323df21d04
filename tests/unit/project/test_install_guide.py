"""The table that maps the install guide to mesosctl names keys, commands and files that exist."""

import re
from pathlib import Path

import pytest
import yaml

from mesosctl.cli import COMMANDS
from mesosctl.inventory.spec_lists import LISTS
from tests.helpers.repository.every_key import every_key

ROOT = Path(__file__).parents[3]
TABLE = (ROOT / "docs/migrating.md").read_text().partition("| chapter |")[2].partition("\n\n")[0]
ROWS = [line.split("|")[1:-1] for line in TABLE.splitlines()[2:]]


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row[0].strip())
def test_a_chapter_names_what_exists(row):
    keys, commands, files = (re.findall(r"`([^`]+)`", cell) for cell in row[1:])
    assert keys
    assert commands
    for key in keys:
        section = yaml.safe_load(every_key()) | dict.fromkeys(LISTS.values())
        for part in key.split("."):
            assert part in section, key
            section = section[part]
    assert {command.split()[0] for command in commands} <= COMMANDS.keys()
    resources = "".join(path.read_text() for path in (ROOT / "tests/unit/golden/guide/redhat").glob("*.resources"))
    assert set(files) <= set(re.findall(r"/\S+", resources))
