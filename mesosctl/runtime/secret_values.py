"""Reads the values of tasks' secrets, and removes secrets from Mesos messages before masters and agents show them.

In this module, a "login" is the `user:password@` part of a URI.
"""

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
"""Matches the scheme (group 1) and the login (group 2) of a URI.

Group 2 has two alternatives. The first matches an ordinary login. The second matches a password with an unescaped
slash, as in `https://user:a/b@host`. The second alternative does not match if a port number follows the colon, as in
`https://host:8080/a@b`.
"""


def secret_data(secret: Secret | None, owner: str) -> bytes:
    """Return the value of a secret. Raises ValueError if the value is missing, or is a reference to a secret store.

    `owner` describes the variable or volume that has the secret, for the error message.
    """
    if secret and secret.reference:
        raise ValueError(f"{owner} refers to the secret '{secret.reference.name}', but an agent has no secret store")
    if secret is None or secret.value is None:
        raise ValueError(f"{owner} has a secret without a value")
    return secret.value.data


def split_login(uri: str) -> tuple[str, str | None]:
    """Split a URI into the URI without its login, and the login. The login is None if the URI has none.

    Percent escapes in the login are not decoded.
    """
    match = _LOGIN.match(uri)
    return (match[1] + uri[match.end() :], match[2]) if match else (uri, None)


def without_login(uri: str) -> str:
    """Return a URI that is safe to show. The user name is removed as well as the password, because it is often a
    token.
    """
    return split_login(uri)[0]


def redact_secrets(message: M) -> M:
    """Return a copy of a message without secret values, passwords, and the logins in URIs, at any depth.

    If there is nothing to remove, the result may be the message itself.
    """
    redacted: Any = message
    match redacted:
        case None:
            pass
        case Secret():
            redacted = replace(redacted, value=None)
        case Credential():
            redacted = replace(redacted, secret=None)
        case CommandInfo.URI():
            redacted = replace(redacted, value=without_login(redacted.value))
        case _:
            # In any other message, redact each field that can contain something confidential.
            message_type: type = type(redacted)
            values = ((name, getattr(redacted, name)) for name in _find_confidential_fields(message_type))
            if changes := {name: _redact_field(value) for name, value in values if value}:
                redacted = replace(redacted, **changes)

    result: M = redacted
    return result


def _redact_field(value: Any) -> Any:
    """Redact the value of a field, which is a message, a tuple of messages, or a dict of them."""
    if isinstance(value, dict):
        return {key: redact_secrets(element) for key, element in value.items()}
    return tuple(map(redact_secrets, value)) if isinstance(value, tuple) else redact_secrets(value)


@cache
def _find_confidential_fields(message_type: type[WireMessage]) -> tuple[str, ...]:
    """Return the names of a message type's fields that can contain a secret, a credential or a URI, at any depth."""
    names: list[str] = []
    for field in fields(message_type):
        # A field of the message's own type is skipped, because the recursion would never end.
        if field.kind != "message" or field.type is message_type:
            continue
        if field.type in (Secret, Credential, CommandInfo.URI) or _find_confidential_fields(field.type):
            names.append(field.name)
    return tuple(names)
