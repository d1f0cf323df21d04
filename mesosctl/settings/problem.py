"""Errors and warnings about an inventory file, and how they are printed.

An `InventoryProblem` is printed like a compiler's message, with the line of the file and a caret under the position.
`InvalidInventory` is the exception that carries all problems of a file.
"""

import re
from collections.abc import Iterable
from pathlib import Path
lazy import difflib
lazy import unicodedata

from mesosctl.errors import InventoryError, Severity
from mesosctl.support.frozen import frozen
from mesosctl.support.text import printable_line


@frozen(kw_only=True)
class InventoryProblem:
    """An error or a warning at a place in a file."""

    severity: Severity
    file: Path
    line: int
    """The line, starting at 1. It is 0 if the problem concerns the whole file, for example because it is unreadable."""
    column: int
    """The column in characters, starting at 1. It is 0 if the problem concerns the whole file."""
    message: str
    expected: str = ""
    suggestion: str = ""
    """The nearest valid name or value."""
    source: str = ""
    """The line of the file, or the part of a long line around `column`. Anything that may be a secret is masked."""
    caret: int = 0
    """The index in `source` of the character that `column` refers to."""

    @property
    def place(self) -> str:
        return printable_line(f"{self.file}:{self.line}:{self.column}" if self.line else str(self.file))

    @property
    def summary(self) -> str:
        """The position, the message and the advice on one line, without the source line."""
        advice = (
            f"did you mean {self.suggestion}?" if self.suggestion else self.expected and f"expected {self.expected}"
        )
        return printable_line(f"{self.place}: {self.message}" + (f" ({advice})" if advice else ""))

    def __str__(self) -> str:
        """Return the position and the message, followed by the source line, what was expected and a suggestion."""
        lines = [f"{self.place}: {self.severity}: {printable_line(self.message)}"]
        if self.source.strip():
            shown = printable_line(self.source)
            padding = "".join(map(_make_padding, shown[: self.caret]))
            lines += [f"  {shown}", f"  {padding}^"]
        if self.expected:
            lines.append(f"  expected: {printable_line(self.expected)}")
        if self.suggestion:
            lines.append(f"  did you mean {printable_line(self.suggestion)}?")
        return "\n".join(lines)

    def as_dict(self) -> dict[str, object]:
        """The fields for machine-readable output."""
        return {
            "severity": str(self.severity),
            "file": str(self.file),
            "line": self.line,
            "column": self.column,
            "message": self.message,
            "expected": self.expected,
            "suggestion": self.suggestion,
            "source": self.source,
        }


class InvalidInventory(InventoryError):
    """An inventory with at least one error. `problems` holds all errors and warnings in the file's order."""

    def __init__(self, file: Path, problems: Iterable[InventoryProblem]) -> None:
        self.problems = tuple(problems)
        count = sum(problem.severity is Severity.ERROR for problem in self.problems)
        details = "\n".join(str(p) for p in self.problems if p.severity is Severity.ERROR)
        super().__init__(f"{count} error{'s' if count != 1 else ''}\n{details}", where=printable_line(str(file)))


def find_closest_match(word: str, choices: Iterable[str], *, min_similarity: float = 0.7) -> str:
    """Return the choice that a mistyped word most resembles, or "" if none is close. Ignores case and punctuation."""

    def normalize(text: str) -> str:
        return re.sub(r"[^a-z0-9]", "", text.lower())

    by_normalized = {normalize(choice): choice for choice in choices}
    matches = difflib.get_close_matches(normalize(word), by_normalized, n=1, cutoff=min_similarity)
    return by_normalized[matches[0]] if matches else ""


def _make_padding(character: str) -> str:
    """Return white space that is as wide on a terminal as the character."""
    if character == "\t" or character.isascii():
        return "\t" if character == "\t" else " "

    if unicodedata.combining(character):
        return ""
    # Wide (W) and fullwidth (F) characters take two columns.
    return "  " if unicodedata.east_asian_width(character) in "WF" else " "
