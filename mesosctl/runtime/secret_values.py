"""Reads the secrets of tasks, and removes them from the messages that masters and agents show."""

from __future__ import annotations

import re
from functools import cache
from typing import Any, TypeVar

from msgspec.structs import replace

from mesosctl.runtime.protocol.basics import Credential, Secret
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.wire import WireMessage, fields

M = TypeVar("M", bound=WireMessage | None)

_LOGIN = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*://)([^/]*|[^/:\[]*:(?![0-9]*/)[^@]*)@")
"""The second form is a password with a slash that was not escaped: what follows the colon is not a port."""


def secret_data(secret: Secret | None, owner: str) -> bytes:
    """Return the value of a secret. `owner` names its variable or volume. Raises ValueError."""
    if secret and secret.reference:
        raise ValueError(f"{owner} refers to the secret '{secret.reference.name}', but an agent has no secret store")
    if secret is None or secret.value is None:
        raise ValueError(f"{owner} has a secret without a value")
    return secret.value.data


def split_login(uri: str) -> tuple[str, str | None]:
    """Return a URI without `user:password@`, and that login as it is written."""
    match = _LOGIN.match(uri)
    return (match[1] + uri[match.end() :], match[2]) if match else (uri, None)


def without_login(uri: str) -> str:
    """Return a URI as it may be shown. The user is removed too, because it is often a token."""
    return split_login(uri)[0]


def redacted(message: M) -> M:
    """Return a message without the values of secrets, passwords, and the logins in URIs, at any depth."""
    shown: Any = message
    match shown:
        case None:
            pass
        case Secret():
            shown = replace(shown, value=None)
        case Credential():
            shown = replace(shown, secret=None)
        case CommandInfo.URI():
            shown = replace(shown, value=without_login(shown.value))
        case _:
            kind: type = type(shown)
            values = ((name, getattr(shown, name)) for name in _confidential_fields(kind))
            if changes := {name: _redacted_field(value) for name, value in values if value}:
                shown = replace(shown, **changes)
    result: M = shown
    return result


def _redacted_field(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: redacted(element) for key, element in value.items()}
    return tuple(map(redacted, value)) if isinstance(value, tuple) else redacted(value)


@cache
def _confidential_fields(message: type[WireMessage]) -> tuple[str, ...]:
    """Return the fields that can contain something to remove."""
    return tuple(
        field.name
        for field in fields(message)
        if field.kind == "message"
        and field.type is not message
        and (field.type in (Secret, Credential, CommandInfo.URI) or _confidential_fields(field.type))
    )
