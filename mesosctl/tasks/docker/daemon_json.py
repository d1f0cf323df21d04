"""Reads Docker's daemon.json, which belongs to the operator."""

from __future__ import annotations

import json
from typing import Any


def parse(text: str | None) -> dict[str, Any]:
    """The settings in the file's text; none if it is missing or blank. Raises ValueError."""
    settings = json.loads((text or "").removeprefix("\ufeff").strip() or "{}")
    if not isinstance(settings, dict):
        raise ValueError("it contains no JSON object")
    return settings


def mistake(text: str | None) -> str:
    """Why Docker would not start with this text, or ""."""
    try:
        parse(text)
    except ValueError as error:
        return str(error)
    return ""
