"""The tree that `yaml_parser` makes of a YAML document. Each node knows its place in the text.

Scalars stay text. The kind of their key interprets them later.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple


class Mark(NamedTuple):
    """A place in the text, both 1-based; the column counts characters."""

    line: int
    column: int


@dataclass(slots=True)
class Scalar:
    mark: Mark
    end: Mark
    text: str
    plain: bool
    """Written without quotes."""

    @property
    def null(self) -> bool:
        return self.plain and self.text in ("", "~", "null", "Null", "NULL")


@dataclass(slots=True)
class Sequence:
    mark: Mark
    items: list[Node] = field(default_factory=list)


@dataclass(slots=True)
class Mapping:
    mark: Mark
    entries: dict[str, tuple[Scalar, Node]] = field(default_factory=dict)
    """Key text to key and value."""
    is_flow: bool = False
    """Written in braces."""


Node = Scalar | Sequence | Mapping


def words(scalar: Scalar, separators: str = ",") -> Iterator[Scalar]:
    """The parts of a text between separators and white space. Each has its own place if the text is on one line."""
    start, end = scalar.mark, scalar.end
    quotes = 0 if scalar.plain else 1
    is_verbatim = start.line == end.line and end.column - start.column == len(scalar.text) + 2 * quotes
    for word in re.finditer(rf"[^{separators}\s]+", scalar.text):
        if is_verbatim:
            start, end = (Mark(scalar.mark.line, scalar.mark.column + quotes + offset) for offset in word.span())
        yield Scalar(start, end, word[0], plain=False)
