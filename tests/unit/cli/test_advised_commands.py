"""Every `mesosctl …` command that a fix, or any other message, names is one that the command line accepts."""

import ast
import re

import click
import pytest

from tests.helpers.repository.advice import commands_in, parse
from tests.helpers.repository.toolkit_source import HOME, parse_file

VALUE = "{}"
"""Stands for what is known only when the message is made."""


def texts(node):
    """The strings below a node, other than docstrings, each with its line."""
    match node:
        case ast.Expr(value=ast.Constant()):
            return
        case ast.Constant(value=str(text)):
            yield node.lineno, text
        case ast.JoinedStr(values=parts):
            yield node.lineno, "".join(part.value if isinstance(part, ast.Constant) else VALUE for part in parts)
            yield from (text for part in parts if not isinstance(part, ast.Constant) for text in texts(part))
        case _:
            yield from (text for child in ast.iter_child_nodes(node) for text in texts(child))


def test_every_advised_command_parses():
    advised = [
        (f"{path.relative_to(HOME)}:{line}", words)
        for path in sorted(HOME.rglob("*.py"))
        if re.search(r"mesosctl(?!\.)", path.read_text())  # most modules have the word only in their imports
        for line, text in texts(parse_file(path))
        for words in commands_in(text)
    ]
    assert len(advised) > 300
    wrong = []
    for place, words in advised:
        try:
            parse(words)
        except click.UsageError as error:
            wrong.append(f"{place}: mesosctl {' '.join(words)}: {error.message}")
    assert not wrong, "correct these, or put a command in backticks if its sentence goes on:\n" + "\n".join(wrong)


@pytest.mark.parametrize(
    "fix",
    [
        "run: mesosctl bootsrap",
        "`mesosctl app resize {}` does it",
        "then mesosctl drain {} --now, and wait",
        "`mesosctl bootstrap --limit`",
        "mesosctl bootstrap h1",
        "mesosctl bootstrap --accept agent-gone",
        "mesosctl status --output xml shows it",
    ],
)
def test_a_wrong_command_is_noticed(fix):
    [words] = commands_in(fix)
    with pytest.raises(click.UsageError):
        parse(words)
