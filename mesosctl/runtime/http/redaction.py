"""Removes secrets from the responses of a master or an agent, for users who are not administrators.

The code walks the whole response, and recognizes each secret by the type of the Mesos message that holds it. A secret
is therefore hidden wherever its message appears, and the handlers need not hide anything themselves.

Environment variables, Docker parameters and other strings are passed to `mask_value`, which decides how much of each to
hide.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from inspect import isawaitable
from typing import Any, TypeVar, cast

from msgspec import Struct
from msgspec.structs import replace

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.protocol.basics import Credential, Parameter, Secret
from mesosctl.runtime.protocol.containers import Environment
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskStatus
from mesosctl.shared.hidden_values import ValueKind, mask_value

T = TypeVar("T")

_WITHOUT_SECRETS: Mapping[type, Callable[[Any], Any]] = {
    Environment.Variable: lambda variable: _with_hidden_value(variable, ValueKind.VARIABLE),
    Parameter: lambda parameter: _with_hidden_value(parameter, ValueKind.PARAMETER),
    Secret: lambda secret: replace(secret, value=None),
    Credential: lambda credential: replace(credential, secret=None),
    ExecutorInfo: lambda executor: replace(executor, data=None),
    TaskInfo: lambda task: replace(task, data=None),
    TaskStatus: lambda status: replace(status, data=None),
}
"""For each message type that can hold a secret, a function that returns a copy of the message without the secret."""


def _with_hidden_value(pair: Environment.Variable | Parameter, kind: ValueKind) -> Environment.Variable | Parameter:
    return pair if pair.value is None else replace(pair, value=mask_value(kind, pair.value))


def redact_for_caller(permit: Permit, answer: T) -> T:
    """Return `answer` without the secrets that the caller may not see.

    `permit` holds the caller's permissions. If `answer` is awaitable, the result is awaitable too.
    """
    if not permit.is_limited:  # an administrator, or a server without user accounts
        return answer
    return cast("T", _redact_when_ready(answer) if isawaitable(answer) else redact_secrets(answer))


async def _redact_when_ready(answer: Awaitable[Any]) -> Any:
    return redact_secrets(await answer)


def redact_secrets(value: Any) -> Any:
    """Return a copy of `value` in which all secrets are hidden, at any depth.

    Raises TypeError for a type whose content cannot be inspected.
    """
    if isinstance(value, str):
        return mask_value(ValueKind.TEXT, value)
    if value is None or isinstance(value, (int, float, bytes)):
        return value

    if isinstance(value, (tuple, list)):
        return tuple(map(redact_secrets, value))

    if isinstance(value, Struct):
        if hide := _WITHOUT_SECRETS.get(type(value)):
            value = hide(value)
        changed: dict[str, Any] = {}
        for name in value.__struct_fields__:
            item = getattr(value, name)
            if item and (redacted_item := redact_secrets(item)) is not item:
                changed[name] = redacted_item
        return replace(value, **changed) if changed else value

    if isinstance(value, Mapping):
        return {key: redact_secrets(item) for key, item in value.items()}
    if isinstance(value, LazyList):
        # The entries of a lazy list do not exist yet. They are redacted when they are computed.
        return value.map_entries(redact_secrets)
    raise TypeError(f"Cannot look for secrets in {type(value)}")
