"""Finds which of many strings occur in a text, in time that does not grow with their number."""

from __future__ import annotations

from collections.abc import Iterable

PIECE = 8


class Substrings:
    """A text is cut into pieces of equal length. Wherever a long string occurs, one of these pieces begins within its
    first `PIECE` characters and lies inside it. Shorter strings are searched one by one."""

    def __init__(self, strings: Iterable[str]) -> None:
        self._short: set[str] = set()
        self._by_piece: dict[str, list[str]] = {}
        for string in strings:
            if len(string) < 2 * PIECE:
                self._short.add(string)
                continue
            for start in range(PIECE):
                self._by_piece.setdefault(string[start : start + PIECE], []).append(string)

    def found_in(self, text: str) -> list[str]:
        """Return those that occur, the longest first."""
        pieces = {text[start : start + PIECE] for start in range(0, len(text), PIECE)}
        candidates = self._short.union(*(self._by_piece[piece] for piece in pieces if piece in self._by_piece))
        return sorted((string for string in candidates if string in text), key=len, reverse=True)
