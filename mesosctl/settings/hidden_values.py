"""Hides whatever may be a secret in the value of a setting, so that the value can be shown and stored."""

import re
from typing import Any

from mesosctl.settings.references import may_contain_secret

HIDDEN = "***"
_SECRET_WORD = (
    r"(?:(?<!by)pass(?:w(?:or)?d|phrase)?|pwd|secret|token|auth|digest|license|(?:api|access|license|private)[-_.]?key)"
)
_SECRET_NAME = re.compile(rf"(?:{_SECRET_WORD}|docker_config|executor_environment_variables)$", re.IGNORECASE)
"""Matches the names whose value is hidden even if it is a number or a path. The two flags hold arbitrary JSON."""
_ASSIGNED_SECRET = re.compile(rf"({_SECRET_WORD}=)[^\s,]+", re.IGNORECASE)
_LOGIN = re.compile(r"^[^\s/:@]+:(?!//)\S+(?=@(?!sha256:))")
"""Matches the `user:password` of an address that is no URL. An image's tag before its digest looks the same."""
_URL = re.compile(r"(?<=://)\S+")
_SECRET_IN_URL = re.compile(r"^.*(?=@)|(?<=[?#]).+|(?<=/)[\w=+%-]{20,}(?=[/?#]|$)")
"""Matches a URL's credentials, its query, and a long segment of its path."""
_URL_PATH = re.compile(r"(://[^/\s]+/)[^\s?#]+")
"""Matches the path of a URL with a host. In a value that another program reads, even a short path may be a token."""


def hide_secrets(key: str, value: Any) -> Any:
    """Return the JSON value of an inventory key, with its possible secrets hidden."""
    free_name = re.search(r"(?:flags|settings|attributes)\.(.*)", key)
    return _hide_nested(value, free_name[1] if free_name else "")


def _hide_nested(value: Any, name: str) -> Any:
    """Return a JSON value with its possible secrets hidden, at any depth.

    `name` is the value's name if users can choose it, as that of a flag. mesosctl's own keys declare their secrets.
    """
    if isinstance(value, dict):
        return {key: _hide_nested(item, name and f"{name}.{key}") for key, item in value.items()}
    if isinstance(value, list):
        return [_hide_nested(item, name) for item in value]
    if value is None or isinstance(value, bool) or value in ("true", "false"):
        return value

    text = _URL.sub(lambda url: _SECRET_IN_URL.sub(HIDDEN, url[0]), _LOGIN.sub(HIDDEN, str(value)))
    if name and (_SECRET_NAME.search(name) or may_contain_secret(name, text)):
        return HIDDEN
    if name:
        text = _URL_PATH.sub(rf"\1{HIDDEN}", text)
    return _ASSIGNED_SECRET.sub(rf"\1{HIDDEN}", text) if isinstance(value, str) else value
