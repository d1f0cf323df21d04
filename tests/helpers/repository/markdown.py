"""Helps the tests of the manual to read and write Markdown."""

import re
import textwrap
from collections.abc import Iterable, Sequence

CODE_BLOCK = re.compile(r"^```\w*\n(?P<fenced>(?s:.*?))^```|(?<=\n\n)(?P<indented>(?: {4}.*\n)+)", re.MULTILINE)


def make_anchor(heading: str) -> str:
    """Return the anchor that GitHub gives a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def format_names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def format_table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [" | ".join(cell.replace("|", r"\|") for cell in row) for row in (header, ["---"] * len(header), *rows)]
    return "\n".join(f"| {line} |" for line in lines)


def get_first_sentence(text: str) -> str:
    return re.split(r"(?<=\.) ", text)[0]


def wrap(text: str, indent: str = "") -> str:
    """Break lines, but not inside code, where a line could then begin with something that Markdown interprets."""
    protected = re.sub(r"`[^`]+`", lambda code: code[0].replace(" ", "\0"), text)
    lines = textwrap.fill(protected, 120, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
    return lines.replace("\0", " ")
