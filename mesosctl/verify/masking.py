"""Keeps the cluster's secrets out of what `mesosctl verify` reports about a user's own tests.

Other commands pass their output through `Mask`, which recognizes only a whole secret. But pytest shortens long values,
and its diffs may split a secret into pieces. So this module masks the operands of a failed comparison before pytest
explains the failure. It also masks fragments of secrets.
"""

import re
from functools import cached_property
from urllib.parse import quote

import pytest

from mesosctl.model import Cluster
from mesosctl.settings.mask import HIDDEN, Mask
from mesosctl.settings.references import list_secret_texts

MIN_FRAGMENT_LENGTH = 8
"""The shortest fragment of a secret that is masked wherever it appears.

Shorter fragments would match ordinary words.
"""


class ReportMask:
    """Masks secrets, and fragments of them, in a text. As a plugin of pytest, it masks the operands of comparisons."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._mask = Mask(cluster)

    def __call__(self, text: str) -> str:
        """Return the text with all secrets hidden, including fragments of at least `MIN_FRAGMENT_LENGTH` characters."""
        # `Mask` treats a text without a line break as one line of a stream, and keeps state between such lines. If this
        # text began a private key, `Mask` would hide the texts of later calls too. The added line break prevents that.
        text = self._mask(f"{text}\n").removesuffix("\n")

        # Find the stretches of the text that are fragments of secrets. Overlapping stretches are merged.
        spans: list[list[int]] = []
        for start in range(len(text) - MIN_FRAGMENT_LENGTH + 1):
            end = start + MIN_FRAGMENT_LENGTH
            if text[start:end] not in self._fragments:
                continue
            if spans and start <= spans[-1][1]:
                spans[-1][1] = end  # extend the previous span
            else:
                spans.append([start, end])

        for start, end in reversed(spans):
            text = text[:start] + HIDDEN + text[end:]
        return text

    @cached_property
    def _spellings(self) -> set[str]:
        """The ways in which each secret may be written: plain, URL-encoded, and escaped by Python or pytest."""
        spellings = set()
        for secret in list_secret_texts(self._cluster):
            # Skip a whole key file. Each of its lines is also listed as a secret.
            if "\n" in secret.strip():
                continue
            # The URL of a webhook is a secret, but masking its scheme would damage every other URL.
            secret = re.sub(r"^https?://", "", secret.strip())
            # The slices remove the quotes, and the `b` of bytes.
            escaped = (repr(secret)[1:-1], ascii(secret)[1:-1], repr(secret.encode(errors="replace"))[2:-1])
            spellings |= {secret, quote(secret, safe="", errors="replace"), *escaped}
        return spellings

    @cached_property
    def _fragments(self) -> set[str]:
        return {
            spelling[start : start + MIN_FRAGMENT_LENGTH]
            for spelling in self._spellings
            for start in range(len(spelling) - MIN_FRAGMENT_LENGTH + 1)
        }

    @pytest.hookimpl(tryfirst=True)
    def pytest_assertrepr_compare(
        self, config: pytest.Config, op: str, left: object, right: object
    ) -> list[str] | None:
        """Explain a comparison of values that contain a secret. For any other, pytest's own explanation is used."""
        # If neither operand contains a secret, this hook returns None, and pytest then uses its own explanation.
        try:
            masked_left, masked_right = self._mask_value(left), self._mask_value(right)
            left_text, right_text = repr(masked_left), repr(masked_right)
            has_changed = (left_text, right_text) != (repr(left), repr(right))
        except Exception:  # the user's `__repr__` is broken, or the value contains itself
            return None

        # Mask the operands' `repr` too, because `_mask_value` cannot look inside arbitrary objects.
        summary = f"{self(left_text)} {op} {self(right_text)}"
        if not has_changed and summary == f"{left_text} {op} {right_text}":
            return None
        if op == "==" and left_text == right_text:
            return [summary, "The values differ only in a masked part."]
        if op != "==" or not (_is_plain_data(masked_left) and _is_plain_data(masked_right)):
            return [summary]

        # Let pytest's other hooks make the detailed diff, from the masked values.
        explain = config.pluginmanager.subset_hook_caller("pytest_assertrepr_compare", [self])
        explanations = explain(config=config, op=op, left=masked_left, right=masked_right)
        # Use the first explanation, if there is one, with our summary in place of its first line.
        return [summary, *next((list(lines)[1:] for lines in explanations), [])]

    def _mask_value(self, value: object) -> object:
        """Return a copy of plain data with its strings masked. Any other object is returned as it is."""
        if isinstance(value, str):
            masked = self(value)
            return value if masked == value else masked  # a member of a StrEnum keeps its type
        if isinstance(value, bytes):
            return self(value.decode(errors="surrogateescape")).encode(errors="surrogateescape")
        if type(value) is dict:
            return {self._mask_value(key): self._mask_value(item) for key, item in value.items()}
        if type(value) is list or type(value) is tuple or type(value) is set:
            return type(value)(map(self._mask_value, value))
        return value


def _is_plain_data(value: object) -> bool:
    """Return whether a value consists only of built-in types, so that `_mask_value` can find every string in it."""
    if type(value) is dict:
        return all(map(_is_plain_data, value.items()))
    if type(value) is list or type(value) is tuple or type(value) is set:
        return all(map(_is_plain_data, value))
    return value is None or isinstance(value, str | bytes | int | float)
