"""Nothing that was released may disappear, and nothing is offered without being recorded."""

from __future__ import annotations

import ast

import pytest

from tests.surface import released
from tests.surface.collect import surface
from tests.surface.documents import STEPS, fields
from tests.surface.identifiers import defined_in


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
