"""Decides which values of an app definition or a task are hidden.

The servers hide them from API users of the kinds `read` and `deploy`, and mesosctl hides them in its text output.
Master and agent apply the rule to Mesos messages, and the others to JSON.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Any

from mesosctl.shared.url_credentials import HIDDEN, without_url_credentials


class ValueKind(Enum):
    VARIABLE = auto()
    """The value of an environment variable."""
    PARAMETER = auto()
    """The value of an option for Docker or for a volume driver. Options such as `env` and `log-opt` can carry tokens.
    """
    PASSWORD = auto()
    TEXT = auto()
    """Any other value. It is shown, but it may contain a URL with credentials."""


def mask_value(kind: ValueKind, value: str) -> str:
    """Return what is shown in place of a value: asterisks or, for TEXT, the value without credentials in URLs."""
    if kind is not ValueKind.TEXT:
        return HIDDEN
    return without_url_credentials(value) if "://" in value else value


def mask_sensitive_fields(json_object: dict[str, Any]) -> dict[str, Any]:
    """Return masked replacements for the object's environment variables, parameters and password, if it has any."""
    hidden: dict[str, Any] = {}
    for name in ("env", "environment"):
        if isinstance(variables := json_object.get(name), dict):
            hidden[name] = {key: _mask_unless_reference(ValueKind.VARIABLE, value) for key, value in variables.items()}

    if isinstance(parameters := json_object.get("parameters"), list):
        hidden["parameters"] = [
            parameter | {"value": mask_value(ValueKind.PARAMETER, str(parameter["value"]))}
            if isinstance(parameter, dict) and "value" in parameter
            else parameter
            for parameter in parameters
        ]

    # These are the credentials for an image registry.
    if "principal" in json_object and "secret" in json_object:
        hidden["secret"] = _mask_unless_reference(ValueKind.PASSWORD, json_object["secret"])
    return hidden


def _mask_unless_reference(kind: ValueKind, value: object) -> object:
    """Return a string masked, and any other value unchanged.

    A value such as `{"secret": "db"}` only refers to a secret by its name, and reveals nothing.
    """
    return mask_value(kind, value) if isinstance(value, str) else value
