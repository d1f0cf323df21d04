"""Parses integers in the query of a URL, more strictly than `int` does."""

from __future__ import annotations

import re

_NUMBER = re.compile(r"[+-]?[0-9]{1,18}")


def parse_whole_number(text: str) -> int:
    """Parse an optional sign and up to 18 ASCII digits, which fit into 64 bits. Raises ValueError for anything else."""
    if not _NUMBER.fullmatch(text):
        raise ValueError(f"'{text}' is not a whole number")
    return int(text)
