"""What users read is in the words of the field."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

SOURCES = Path(__file__).parents[3] / "mesosctl"

INSTEAD = {
    r"(?<!here )\b(is|are) no (?!longer)": "is not a valid …",
    # `beside try_…` is no message: it calls a shell function in the program of `proxy test`.
    r"\b(anew|beside(?! try_)|the like)\b": "again, next to, similar",
    r"\btak(e|es|en|ing) back\b|\btook back\b": "restore, undo, remove",
    r"\ball the same\b": "anyway",
    r"\bgo(es)? on\b": "continue, keep running",
    r"\b(is|are) held by\b": "is used by",
    r"\bput(s)? right\b": "fix",
    r"\bcannot be asked\b": "is not responding",
    r"\bsomebody\b|\bnobody is there\b": "someone, a person's role",
    r"\bthere is no way\b": "cannot",
    r"\bshall\b": "must, will",
    r"\bexists? already\b": "already exists",
    r"\bone after the other\b": "one at a time",
    r"\bfor ever\b": "permanently, no limit",
}


def texts(source: Path) -> Iterator[tuple[int, str]]:
    """String literals, without docstrings."""
    nodes = list(ast.walk(ast.parse(source.read_text())))
    documents = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in documents:
            yield node.lineno, node.value


def test_messages_avoid_phrases_that_read_as_translated() -> None:
    any_phrase = re.compile("|".join(INSTEAD), re.IGNORECASE)
    found = [
        f"{source.relative_to(SOURCES)}:{line}: {text!r}, instead of {match[0]!r} write: {better}"
        for source in SOURCES.rglob("*.py")
        for line, text in texts(source)
        if any_phrase.search(text)
        for pattern, better in INSTEAD.items()
        if (match := re.search(pattern, text, re.IGNORECASE))
    ]
    assert not found, "\n".join(found)
