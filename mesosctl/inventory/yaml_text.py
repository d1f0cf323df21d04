"""Formats values and comments as YAML, for the commands that generate or edit an inventory file."""

import re
import textwrap
from collections.abc import Mapping
from typing import Any
lazy import json

_WIDTH = 100


def format_comment(text: str, indent: str) -> list[str]:
    """Return a text as wrapped comment lines."""
    return [f"{indent}# {line}" for line in textwrap.wrap(text, _WIDTH - len(indent), break_long_words=False)]


def format_flow(value: Any) -> str:
    """Return a value as YAML in flow style, that is, on one line with `[…]` for lists and `{…}` for mappings."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, (int, float)):
        return f"{value:g}" if isinstance(value, float) else str(value)
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{format_flow(key)}: {format_flow(item)}" for key, item in value.items()) + "}"
    if isinstance(value, tuple | list):
        return "[" + ", ".join(format_flow(item) for item in value) + "]"
    return _format_string(str(value))


def format_value(value: Any) -> str:
    """Return a setting's value for people, who need no quotes around a word."""
    if isinstance(value, str) and re.fullmatch(r"\S+|\(.*\)", value):
        return value
    return "unset" if value is None else format_flow(value)


def _format_string(text: str) -> str:
    """Return a string without quotes if every YAML parser would read it as a string, and otherwise in quotes."""
    word = re.fullmatch(r"[A-Za-z/~][A-Za-z0-9_./~@+=-]*(:[A-Za-z0-9_./~@+-]+)*", text)
    address = re.fullmatch(r"[0-9]+(\.[0-9]+){3}(-[0-9.]+)?", text)
    if (word or address) and text.lower() not in ("true", "false", "yes", "no", "on", "off", "null", "y", "n", "~"):
        return text

    return json.dumps(text, ensure_ascii=False)
