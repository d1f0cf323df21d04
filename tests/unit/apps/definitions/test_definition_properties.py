"""Generated texts in every place of a definition: none is changed without a message that names its line."""

import json
import random
import re
from collections.abc import Iterator

import pytest

from mesosctl.apps.definitions.documents import parse_text
from mesosctl.errors import UsageError
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases

ALL_SEEDS = range(limit_cases(4))
SEEDS = ALL_SEEDS if CHANCE else ALL_SEEDS[:1]
"""Only unquoted text reaches further branches of the parser with further seeds."""
TEXTS_PER_SEED = 150
PIECES = (
    *("a", "b", "high", "--tables", "é", "0", "7", "010", "1.10", "22:22", "1e3", "no", "null", "2026-01-02", "<<"),
    *(",", ",", ",", ", ", " ", " ", ":", "/", ".", "-", "=", "~", "$PORT0", "${PORT0}", "\\"),
    *"#&*!|>%@`?'\"{}[]",
)
PLACES = {
    "variable": ("id: a\nenv:\n  A: VALUE\n  LAST: z\n", ("env", "A")),
    "variable in braces": ("id: a\nenv: {FIRST: z, A: VALUE, LAST: z}\n", ("env", "A")),
    "last label in braces": ("id: a\nlabels: {A: VALUE}\ncmd: z\n", ("labels", "A")),
    "variable of a pod": ("id: a\ncontainers:\n  - {environment: {A: VALUE}}\n", ("containers", 0, "environment", "A")),
    "app in a group": ("id: g\napps:\n  - id: a\n    env: {A: VALUE, LAST: z}\n", ("apps", 0, "env", "A")),
    "variable of a job": ("id: j\nrun:\n  env: {\n    A: VALUE\n  }\n", ("run", "env", "A")),
    "command of a job": ("id: j\nrun: {cmd: echo VALUE, mem: 32}\n", ("run", "cmd")),
    "schedule": ("id: j\nschedules:\n  - {id: s, cron: 0 9 VALUE}\n", ("schedules", 0, "cron")),
    "argument": ("id: a\nargs:\n  - VALUE\n", ("args", 0)),
}
"""For each place, a file and the path of its value. Text before `VALUE` in the same value is a part of that value."""


def generate_texts(seed: int) -> Iterator[str]:
    generator = random.Random(seed)
    for _ in range(TEXTS_PER_SEED):
        yield "".join(generator.choices(PIECES, k=generator.randint(1, 4)))


def split_template(template: str) -> tuple[str, str]:
    """Return the template without the start of its value, and that start."""
    start = re.search(r"(echo |0 9 )?VALUE", template)[1] or ""
    return template.replace(start + "VALUE", "VALUE"), start


def read_value(text: str, path: tuple, variables: dict | None = None) -> tuple[object, tuple[str, ...]]:
    [value], warnings, doubts, _ = parse_text(text, "f.yaml", variables or {})
    for part in path:
        value = value[part]
    return value, (*warnings, *(doubt.message for doubt in doubts))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("place", PLACES)
def test_quoted_text_is_stored_exactly(place: str, seed: int) -> None:
    template, _ = split_template(PLACES[place][0])
    for text in generate_texts(seed):
        for quoted in (json.dumps(text), "'" + text.replace("'", "''") + "'"):
            assert read_value(template.replace("VALUE", quoted), PLACES[place][1]) == (text, ()), quoted


@pytest.mark.parametrize("seed", ALL_SEEDS)
@pytest.mark.parametrize("place", PLACES)
def test_unquoted_text_is_never_cut_or_emptied_silently(place: str, seed: int) -> None:
    template, start = split_template(PLACES[place][0])
    line = template[: template.index("VALUE")].count("\n") + 1
    kept = reported = 0
    for generated in generate_texts(seed):
        text = (start + generated).strip()
        # Skip what YAML's own syntax gives a meaning: quotes, null and comments.
        if not text or text[0] in "\"'" or " #" in text or re.fullmatch(r"([&!]\S* )?(null|~)", text):
            continue
        # In braces that span several lines, a comma may end a line, and a bracket pairs up with one of another line.
        if "VALUE\n  }" in template and re.search(r",$|[\[\]{}]", text):
            continue

        try:
            value, messages = read_value(template.replace("VALUE", text), PLACES[place][1])
        except UsageError as error:
            value, messages = None, (str(error),)
        is_cut = (
            isinstance(value, str) and re.search(rf"{re.escape(value)} *,", text) and value.count(",") < text.count(",")
        )
        if is_cut or value in ("", None):
            assert any(re.search(rf"f\.yaml:{line}:|in line {line}\b", message) for message in messages), (
                text,
                messages,
            )
            reported += 1
        kept += value == text
    assert min(kept, reported) > 5


@pytest.mark.parametrize("seed", SEEDS)
def test_the_suggested_line_stores_the_whole_text(seed: int) -> None:
    generator = random.Random(seed)
    for _ in range(TEXTS_PER_SEED):
        words = generator.choices(("a", "b", "1", "x y", "c:80", "é", "a=b", "/p"), k=generator.randint(2, 5))
        text = generator.choice((",", ", ")).join(words)
        with pytest.raises(UsageError) as raised:
            parse_text(f"env: {{A: {text}, B: z}}", "f.yaml")
        assert read_value(raised.value.fix.removeprefix("write: "), ("env",)) == ({"A": text, "B": "z"}, ())


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("place", PLACES)
def test_the_value_of_a_variable_is_stored_exactly(place: str, seed: int) -> None:
    template, _ = split_template(PLACES[place][0])
    file = template.replace("VALUE", '"${var.X}"')
    for text in (*generate_texts(seed), "a\nid: b", "${var.X}", r"\1", ""):
        assert read_value(file, PLACES[place][1], {"X": text}) == (text, ())


def test_trailing_comments_null_and_aliases_keep_their_meaning() -> None:
    text = """
        _shared: &shared {MODE: 0755, LIST: &list "a,b"}  # a comment
        id: a  # a comment
        labels:  # none yet
        env:
          <<: *shared
          A: abc #1
          B: null
          C: ~
          D: *list
          E:
        container: {
          type: DOCKER,  # a comment
          docker: {image: *list},
        }
    """
    [app], warnings, doubts, _ = parse_text(text, "f.yaml")
    assert doubts == ()
    assert app["env"] == {"MODE": "0755", "LIST": "a,b", "A": "abc", "B": None, "C": None, "D": "a,b", "E": ""}
    assert (app["labels"], app["container"], warnings) == (None, {"type": "DOCKER", "docker": {"image": "a,b"}}, ())
