"""The nodes of a parsed YAML document, as `yaml_parser` creates them for an inventory or a definition.

Each node's `mark` is the position where the node begins, so that an error message can point at the node. Scalars are
kept as text. They are interpreted later, according to the declared type of their key (see `kinds.py`).
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple


class Mark(NamedTuple):
    """A position in the text. Lines and columns start at 1, and columns count characters."""

    line: int
    column: int
    file: Path | None = None
    """The shared file that has the position, or None for the file that was asked for. See `inventory/extends.py`."""


@dataclass(slots=True)
class Scalar:
    mark: Mark
    end: Mark
    text: str
    plain: bool
    """Whether the scalar is written without quotes."""
    tag: str | None = None
    """The scalar's YAML tag in its long form, if it has one."""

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
    """Maps the text of each key to the key's node and the value's node."""
    is_flow: bool = False
    """Whether the mapping is written in braces."""
    written: list[tuple[Scalar, Node]] = field(default_factory=list)
    """The keys and values in the order of the text. Unlike `entries`, this has repeated keys and `<<` itself."""


Node = Scalar | Sequence | Mapping


def split_words(scalar: Scalar, separators: str = ",") -> Iterator[Scalar]:
    """Split a scalar at white space and at the characters in `separators`, and yield a scalar for each word.

    Each word gets its own position if the scalar is written on one line, without escapes. Otherwise all words get the
    position of the whole scalar.
    """
    start, end = scalar.mark, scalar.end
    quote_width = 0 if scalar.plain else 1
    # The scalar is written without escapes if its width in the file equals the length of its text plus its quotes.
    is_verbatim = start.line == end.line and end.column - start.column == len(scalar.text) + 2 * quote_width

    for word in re.finditer(rf"[^{separators}\s]+", scalar.text):
        if is_verbatim:
            text_column = scalar.mark.column + quote_width
            start = scalar.mark._replace(column=text_column + word.start())
            end = scalar.mark._replace(column=text_column + word.end())
        yield Scalar(start, end, word[0], plain=False)
