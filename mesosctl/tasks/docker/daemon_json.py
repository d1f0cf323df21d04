"""Parses the text of daemon.json, the configuration file of the Docker engine.

The file belongs to the operator. The other modules of this package parse it in order to change single settings, and to
find out whether Docker could start again with it.
"""

from __future__ import annotations

import json
from typing import Any


def parse(text: str | None) -> dict[str, Any]:
    """Return the settings in the file's text, or an empty dict if the file is missing (None) or blank.

    Raises ValueError if the text is not a JSON object.
    """
    settings = json.loads((text or "").removeprefix("\ufeff").strip() or "{}")
    if not isinstance(settings, dict):
        raise ValueError("it contains no JSON object")
    return settings


def find_syntax_error(text: str | None) -> str:
    """Return why Docker would not start with this text, or "" if it can be parsed."""
    try:
        parse(text)
    except ValueError as error:
        return str(error)
    return ""
