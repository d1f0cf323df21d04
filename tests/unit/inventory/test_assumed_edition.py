"""`render` and `validate --effective` say when `bootstrap` may choose another edition than the one they show."""

import json

import pytest

from mesosctl.inventory.editions import LATEST
from tests import forked

LISTS = "masters: [192.0.2.1]\nagents: [192.0.2.2]\n"
NOTE = f"this shows edition 1 of the defaults, but `bootstrap` gives a new cluster edition {LATEST}"


@pytest.fixture
def run(tmp_path):
    def run(inventory, *arguments):
        (tmp_path / "inventory.yaml").write_text(inventory)
        done = forked.mesosctl(arguments, tmp_path, {"HOME": str(tmp_path)})
        assert done.returncode == 0, done.stderr
        return done

    return run


@pytest.mark.parametrize("command", ["render out", "validate --effective"])
@pytest.mark.parametrize(("line", "is_noted"), [("", True), ("defaults: 1\n", False), (f"defaults: {LATEST}\n", False)])
def test_only_an_open_edition_is_noted(run, command, line, is_noted):
    assert ("note: this shows edition" in run(LISTS + line, *command.split()).stderr) is is_noted


def test_the_note_belongs_to_the_list_of_settings(run):
    assert json.loads(run(LISTS, "validate", "--effective", "-o", "json").stdout)["notes"][-1].startswith(NOTE)
    assert NOTE not in run(LISTS, "validate").stderr
