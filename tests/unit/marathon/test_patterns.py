"""Users' regular expressions mean what they mean for `re`, and take bounded time."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mesosctl.shared import patterns
from mesosctl.shared.marathon_model import Constraint, allows
from mesosctl.shared.patterns import MatchOutcome, PatternError, check_pattern, match_whole

EXPRESSIONS = st.recursive(
    st.sampled_from(
        ["a", "b", ".", "[ab]", "[^]a]", r"[\]a-]", r"\d", r"\w", r"\x61", r"\142", r"\-", "{", "^", r"\A", "$", ""]
    ),
    lambda parts: st.one_of(
        st.tuples(parts, parts).map("".join),
        st.tuples(parts, parts).map(lambda pair: f"({pair[0]}|{pair[1]})"),
        st.tuples(parts, st.sampled_from(["*", "+", "?", "{0,2}", "{2}", "*?"])).map(lambda x: f"(?:{x[0]}){x[1]}"),
    ),
    max_leaves=5,
)
SLOW, SLOW_TEXT = "(a|aa)+$", "a" * 60 + "b"


def outcome_of_re(expression: str, text: str) -> MatchOutcome:
    return MatchOutcome.MATCH if re.fullmatch(expression, text) else MatchOutcome.MISMATCH


@given(EXPRESSIONS, st.text("ab1-", max_size=6))
def test_generated_expressions_match_as_in_re(expression: str, text: str) -> None:
    assert match_whole(expression, text) is outcome_of_re(expression, text)


@pytest.mark.filterwarnings("ignore:Possible nested set")
@pytest.mark.parametrize(
    ("expression", "text"),
    [
        ("(?!gpu).*", "gpu1"),
        ("(?!gpu).*", "cpu1"),
        (r".*(?<!-old)", "a-old"),
        (r"(a)\1\b", "aa"),
        ("(?i)RACK-[0-9]{1,3}", "rack-12"),
        ("a{e<=1}", "b"),
        ("a{e<=1}", "a{e<=1}"),
        ("[[:alpha:]]+", "abc"),
        ("[:a]+", ":a"),
        (r"\N{DIGIT ONE}", "1"),
        ("(?x) a # b \\\n c", "a"),
        ("(?x)a\N{NO-BREAK SPACE}{2}", "aa"),
        ("|".join(f"host-{number}" for number in range(1000)), "host-999"),
    ],
    ids=lambda value: ascii(value[:20]),
)
def test_syntax_that_the_library_reads_differently_keeps_its_meaning(expression: str, text: str) -> None:
    assert match_whole(expression, text) is outcome_of_re(expression, text)


@pytest.mark.parametrize(
    "expression",
    ["(", "(?R)", "a{99999999999}", "(" * 2000 + ")" * 2000, "(a{1000}){1000}", "(" * 30 + "a" + ")+" * 30, "(?au)a"],
    ids=lambda expression: expression[:20],
)
def test_an_expression_that_cannot_be_compiled_cheaply_is_refused_and_never_matches(expression: str) -> None:
    with pytest.raises(PatternError):
        check_pattern(expression)
    assert match_whole(expression, "a") is MatchOutcome.UNDECIDED


def test_a_slow_match_satisfies_neither_operator_and_is_paid_for_and_logged_once(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(patterns, "_slow_outcomes", {})
    for _ in range(3):
        assert not allows(Constraint("name", "LIKE", SLOW), SLOW_TEXT, ())
        assert not allows(Constraint("name", "UNLIKE", SLOW), SLOW_TEXT, ())
    assert caplog.text.count("takes too long") == 1
    assert allows(Constraint("name", "LIKE", SLOW), "aaa", ()), "other agents are still matched"
