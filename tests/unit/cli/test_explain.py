"""`mesosctl explain` knows every id that a command can print."""

import pytest
from click.testing import CliRunner

from mesosctl.cli import root
from mesosctl.errors import UsageError
from mesosctl.explanations import explain, explanations
from tests.surface.identifiers import identifiers


def output(*arguments):
    return " ".join(CliRunner().invoke(root, ["explain", *arguments], catch_exceptions=False).output.split())


def test_every_check_refusal_and_cause_is_explained():
    lines = [line.split() for line in identifiers()]
    used = {words[2] for words in lines if words[1] in ("check", "refusal", "cause")}
    assert len(used) > 100
    assert used - {id for row in explanations() for id in row.ids} == set(), "add them to docs/reference/checks.md"


def test_a_refusal_is_explained_with_its_remedy_and_without_markup():
    assert output("agent-removed") == (
        "Safety checks Why it is refused: A host would lose the role `agent`, and its tasks would end. "
        "In a secured cluster, also an agent with tasks that is missing from the inventory. "
        "What to do: `mesosctl drain HOST` first, or `mesosctl remove HOST`."
    )


def test_an_id_with_several_meanings_shows_each():
    assert [row.section for row in explain("authentication")] == ["Preflight checks", "Connection failures"]


def test_an_id_can_be_pasted_from_a_message():
    assert explain("[package-removal:podman,runc]") == explain("package-removal")


def test_without_an_id_all_are_listed():
    assert set(output().replace(",", "").split()) >= {id for row in explanations() for id in row.ids}


def test_a_mistyped_id_gets_a_suggestion():
    with pytest.raises(UsageError, match="did you mean zookeeper-data"):
        explain("zookeper-data")


def test_no_explanation_only_points_to_a_row_or_a_link_that_the_reader_cannot_see():
    texts = [text for row in explanations() for text in row.fields.values()]
    assert [text for text in texts if text.startswith(("The same.", "As above", "See "))] == []
