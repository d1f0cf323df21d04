"""Finds which of many strings occur in a text, without searching the text once for each of them.

mesosctl uses this to find the secrets that it must mask in its output.
"""

from __future__ import annotations

from collections.abc import Iterable

PIECE = 8


class Substrings:
    """A set of strings that is indexed for finding them in texts.

    A text is cut into pieces of `PIECE` characters. If a string of at least twice that length occurs in the text, one
    of those pieces begins within the string's first `PIECE` characters and lies entirely inside it. So each long string
    is indexed under the pieces at those offsets, and is searched for only if the text has one of them. Shorter strings
    are searched for one by one.
    """

    def __init__(self, strings: Iterable[str]) -> None:
        self._short: set[str] = set()
        self._by_piece: dict[str, list[str]] = {}
        for string in strings:
            if len(string) < 2 * PIECE:
                self._short.add(string)
                continue
            for start in range(PIECE):
                self._by_piece.setdefault(string[start : start + PIECE], []).append(string)

    def find_in(self, text: str) -> list[str]:
        """Return the strings that occur in the text, the longest first."""
        pieces = {text[start : start + PIECE] for start in range(0, len(text), PIECE)}
        candidates = self._short.union(*(self._by_piece[piece] for piece in pieces if piece in self._by_piece))
        return sorted((string for string in candidates if string in text), key=len, reverse=True)
