"""A released name disappears only through the changelog, and nothing is offered without being recorded."""

import ast
from pathlib import Path

import pytest

from tests.surface import released
from tests.surface.collect import surface
from tests.surface.documents import STEPS, fields
from tests.surface.identifiers import defined_in

CHANGELOG = """# Changelog

## 2.0.0

### What breaks, and what to do

| name | meaning |
| --- | --- |
| `id refusal mentioned` | It is only mentioned. |

### Removed names

| name | what to do |
| --- | --- |
| `inventory old`, `id refusal old` | Use `id refusal successor`. |
| `id refusal without-step` | |

## 1.0.0

### Removed names

| name | what to do |
| --- | --- |
| `id refusal returned` | Nothing. |
"""


def test_what_is_offered_is_what_is_recorded() -> None:
    promised = set(released.lines()).difference(released.lines("document"))
    released.check(surface(), promised, "python -m tests.surface")


def test_every_command_with_json_output_has_its_fields_recorded() -> None:
    options = (line.removeprefix("option mesosctl ") for line in released.lines("option"))
    commands = {option.removesuffix(" --output json") for option in options if option.endswith(" --output json")}
    toured = {command for _, command, _ in STEPS}
    assert commands <= toured, "add a step to TOUR in tests/surface/documents.py"
    recorded = {line.removeprefix("document ").partition(":")[0] for line in released.lines("document")}
    assert commands == toured == recorded, "run: python -m tests.surface --documents"


@pytest.mark.parametrize(("offered", "message"), [([], r"Keep these.*\nold"), (["old", "new"], r"`record`:\nnew")])
def test_a_missing_name_and_an_unrecorded_one_both_fail(offered: list[str], message: str) -> None:
    with pytest.raises(AssertionError, match=message):
        released.check(offered, ["old"], "record")


class TestRemoval:
    @pytest.fixture(autouse=True)
    def files(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(released, "FILE", tmp_path / "released.txt")
        monkeypatch.setattr(released, "CHANGELOG", tmp_path / "CHANGELOG.md")
        released.CHANGELOG.write_text(CHANGELOG)

    @pytest.mark.parametrize("name", ["id refusal old", "inventory old", "inventory old.key", "inventory old = 1"])
    def test_the_changelog_removes_a_name_with_its_parts(self, name: str) -> None:
        released.FILE.write_text(f"{name}\ninventory kept\n")
        released.check(["inventory kept"], released.lines(), "record")

        released.add([])
        assert released.FILE.read_text() == f"{released.HEAD}\ninventory kept\n"

    @pytest.mark.parametrize("id", ["older", "old-too", "mentioned", "successor", "without-step", "returned"])
    def test_any_other_name_must_stay(self, id: str) -> None:
        released.FILE.write_text(f"id refusal {id}\n")
        released.add([])
        with pytest.raises(AssertionError, match=rf"Keep these.*\nid refusal {id}$"):
            released.check([], released.lines(), "record")

    def test_a_removed_name_must_be_gone(self) -> None:
        released.FILE.write_text("inventory old.key\n")
        with pytest.raises(AssertionError, match=r"still exist:\ninventory old.key$"):
            released.check(["inventory old.key"], released.lines(), "record")


def test_an_id_counts_only_where_it_is_defined() -> None:
    source = 'print("data"); Stage("a", "title"); Stage(name="b" if full else "c")'
    assert set(defined_in(ast.parse(source))) == {"id stage a", "id stage b", "id stage c"}


def test_fields_of_a_document_are_listed_without_the_names_that_users_chose() -> None:
    document = {"hosts": {"m1": {"stages": [{"name": "a"}, {"more": 1}]}}}
    assert list(fields("plan", document)) == [
        "document plan: hosts",
        "document plan: hosts.*",
        "document plan: hosts.*.stages",
        "document plan: hosts.*.stages[].name",
        "document plan: hosts.*.stages[].more",
    ]
