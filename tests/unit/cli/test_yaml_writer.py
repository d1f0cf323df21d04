"""The YAML that commands print has the same values as their JSON."""

import json
from unittest.mock import Mock

import pytest
import yaml
from hypothesis import example, given
from hypothesis import strategies as st

from mesosctl.errors import ExitCode
from mesosctl.support.yaml_writer import format_yaml

TEXTS = st.text(" \n\r\t\x85\u2028\u2029\ufeff\xa0\x1b\0#:-'\"\\a1.é😀") | st.sampled_from(
    ["no", "~", "<<", "=", "1:30"]
)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | TEXTS,
    lambda values: st.lists(values) | st.dictionaries(TEXTS, values),
    max_leaves=10,
)


@given(VALUES, st.booleans())
@example([1, True, 1.0, "1", 0, False, 0.0, -0.0, 1e17, "", [], {}], True)
@example({"long " * 300: "a\x85b " * 100}, False)
def test_both_parsers_read_the_same_values_back(value: object, is_compact: bool) -> None:
    text = format_yaml(value, is_compact=is_compact)
    for loader in (yaml.SafeLoader, yaml.CSafeLoader):
        assert json.dumps(yaml.load(text, loader)) == json.dumps(value)


def test_the_layout() -> None:
    shared = (ExitCode.OK, "é")
    document = {"b": shared, "a": [{"c": shared}]}
    assert format_yaml(document) == "b: [0, é]\na:\n- c: [0, é]\n"
    assert format_yaml(document, sort_keys=True, is_compact=False) == "a:\n- c:\n  - 0\n  - é\nb:\n- 0\n- é\n"


def test_a_file_name_that_is_not_utf_8_is_escaped() -> None:
    assert format_yaml(["caf\udce9"]) == '["caf\\uDCE9"]\n'


def test_a_repeated_text_is_examined_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(yaml, "ScalarEvent", spy := Mock(wraps=yaml.ScalarEvent))
    assert format_yaml([{"a repeated key": "a repeated value"}] * 100).count("a repeated key") == 100
    assert spy.call_count == 2
