"""Masks anything that may be a secret in a line of a user's file, so that a message can quote the line.

The line need not be valid YAML. It may be a whole file of JSON, so each pattern takes time in proportion to the line:
once a pattern has scanned a word, it consumes that word, even if the optional part with the secret does not match.
"""

import re
from bisect import bisect_right
from typing import NamedTuple

MASK = "***"

# One kind of secret is the value of a key such as `password`, unless the value is only a reference (`env:` or `file:`).
# In block style that value extends to the end of the line, and in braces it ends at a comma or brace. The others are a
# URL's password and its query. The patterns are only compiled when needed, so that a valid inventory is read quickly.
_SECRET_KEY = r"(?i)(?:pas|pwd|secret|token)\w*+"
_AFTER_KEY = r"""["']?\s*+:(?:\s++|(?=["']))(?!["']?(?:env|file):)"""
_BLOCK_VALUE = r"[^\s#{\[&*].*"
_FLOW_VALUE = r"""(?:"(?:[^"\\]|\\.)*+")|'(?:[^']|'')*'|[^\s,}][^,}]*"""
_URL_PASSWORD = r"(?<!\S)(?>\S*?(?:[^\s@:/]|//):(?!//))(?P<secret>\S+)@"
_URL_QUERY = r"""://[^\s?]*+(?:\?(?P<secret>[^\s"'}\]]+))?"""


class _Mask(NamedTuple):
    """Where a secret begins and ends in a text, and where its mask begins in the masked text."""

    start: int
    end: int
    masked_start: int


class MaskedLine:
    """A line without its secrets, which is `text`."""

    def __init__(self, line: str) -> None:
        self.text = line
        self._passes: list[list[_Mask]] = []

        value = _FLOW_VALUE if "{" in line else _BLOCK_VALUE
        for pattern in (f"{_SECRET_KEY}(?:{_AFTER_KEY}(?P<secret>{value}))?", _URL_PASSWORD, _URL_QUERY):
            self._apply_pattern(pattern)

    def locate(self, index: int) -> int:
        """Return the index in `text` of a character of the original line, or of the mask that has replaced it."""
        for masks in self._passes:
            if count := bisect_right(masks, index, key=lambda mask: mask.start):
                _, end, masked_start = masks[count - 1]
                index = masked_start if index < end else masked_start + len(MASK) + index - end
        return min(index, len(self.text))

    def _apply_pattern(self, pattern: str) -> None:
        masks, visible_parts = [], []
        position = masked_length = 0
        for match in re.finditer(pattern, self.text):
            if match["secret"]:
                start, end = match.span("secret")
                visible_parts.append(self.text[position:start])
                masks.append(_Mask(start, end, masked_length + start - position))
                position, masked_length = end, masks[-1].masked_start + len(MASK)

        self.text = MASK.join([*visible_parts, self.text[position:]])
        self._passes.append(masks)
