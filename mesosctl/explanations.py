"""What the ids of checks, refusals and failures mean. The only source is docs/reference/checks.md."""

from __future__ import annotations

import difflib
import importlib.resources
import re
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.errors import UsageError

_LINK = re.compile(r"\[([^\]]+)\]\([^)]+\)")


class Explanation(NamedTuple):
    """A row of one of the page's tables."""

    ids: tuple[str, ...]
    section: str
    fields: dict[str, str]
    """The row's other cells, by the headings of their columns."""


def explanations() -> Iterator[Explanation]:
    page = importlib.resources.files("mesosctl").joinpath("checks.md").read_text(encoding="utf-8")
    section, headings = "", [""]
    for line in _LINK.sub(r"\1", page).splitlines():
        cells = [cell.strip() for cell in line.strip("|").split("|")]
        if line.startswith("## "):
            section = line.removeprefix("## ")
        elif not line.startswith("|"):
            headings = [""]
        elif cells[0] == "id":
            headings = cells
        elif headings[0] == "id" and (ids := re.findall(r"`([a-z-]+)", cells[0])):
            fields = {heading: cell for heading, cell in zip(headings[1:], cells[1:], strict=True) if cell}
            yield Explanation(tuple(ids), section, fields)


def explain(id: str) -> list[Explanation]:
    """All rows about an id, which may be written as messages show it: `[package-removal:podman]`."""
    id = id.strip("[]").partition(":")[0].lower()
    rows = list(explanations())
    if matching := [row for row in rows if id in row.ids]:
        return matching
    similar = difflib.get_close_matches(id, {known for row in rows for known in row.ids})
    hint = f"did you mean {' or '.join(similar)}? " if similar else ""
    raise UsageError(f"unknown id {id!r}", fix=f"{hint}`mesosctl explain` lists all ids")
