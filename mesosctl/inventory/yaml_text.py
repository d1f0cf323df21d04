"""Values and comments as the text of an inventory."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Mapping
from typing import Any

_WIDTH = 100


def comment(text: str, indent: str) -> list[str]:
    """A text as comment lines."""
    return [f"{indent}# {line}" for line in textwrap.wrap(text, _WIDTH - len(indent), break_long_words=False)]


def flow(value: Any) -> str:
    """A value of the model as YAML on one line."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, (int, float)):
        return f"{value:g}" if isinstance(value, float) else str(value)
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{flow(key)}: {flow(item)}" for key, item in value.items()) + "}"
    if isinstance(value, tuple | list):
        return "[" + ", ".join(flow(item) for item in value) + "]"
    return _text(str(value))


def _text(text: str) -> str:
    """Text without quotes, if every YAML reader takes it for text."""
    word = re.fullmatch(r"[A-Za-z/~][A-Za-z0-9_./~@+=-]*(:[A-Za-z0-9_./~@+-]+)*", text)
    address = re.fullmatch(r"[0-9]+(\.[0-9]+){3}(-[0-9.]+)?", text)
    if (word or address) and text.lower() not in ("true", "false", "yes", "no", "on", "off", "null", "y", "n", "~"):
        return text
    import json

    return json.dumps(text, ensure_ascii=False)
