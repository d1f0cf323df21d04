"""Finds which of many strings occur in a text, without searching the text once for each of them.

mesosctl uses this to find the secrets that it must mask in its output.
"""

from collections.abc import Iterable

PIECE_LENGTH = 8


class Substrings:
    """A set of strings that is indexed for finding them in texts.

    `find_in` cuts the text into consecutive pieces of `PIECE_LENGTH` (8) characters. Wherever a string of 16 or
    more characters occurs in the text, it contains a whole piece, which begins at one of the string's offsets 0 to 7.

    So each such string is indexed under its 8-character slices at these eight offsets. The text is searched for the
    string only if one of its pieces equals one of these slices. Shorter strings are searched for one by one.
    """

    def __init__(self, strings: Iterable[str]) -> None:
        self._short: set[str] = set()
        self._by_piece: dict[str, list[str]] = {}
        for string in strings:
            if len(string) < 2 * PIECE_LENGTH:
                self._short.add(string)
                continue
            for start in range(PIECE_LENGTH):
                self._by_piece.setdefault(string[start : start + PIECE_LENGTH], []).append(string)

    def find_in(self, text: str) -> list[str]:
        """Return the strings that occur in the text, the longest first."""
        pieces = {text[start : start + PIECE_LENGTH] for start in range(0, len(text), PIECE_LENGTH)}
        candidates = self._short.union(*(self._by_piece[piece] for piece in pieces if piece in self._by_piece))
        return sorted((string for string in candidates if string in text), key=len, reverse=True)
