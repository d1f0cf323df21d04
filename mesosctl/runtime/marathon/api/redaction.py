"""Applies `hidden_values` for callers who may not change the app.

It works on the finished JSON of every answer and event, so that a new route cannot forget it.
"""

from __future__ import annotations

import asyncio
import gzip
from typing import Any

import msgspec
from aiohttp import hdrs, web
from aiohttp.typedefs import Handler

from mesosctl.runtime.hidden_values import ValueKind, visible
from mesosctl.runtime.http.answers import body_response
from mesosctl.runtime.marathon.api.rights import limited_login
from mesosctl.shared.logins import LoginEntry
from mesosctl.shared.marathon_model.job import job_path

_PROGRAMS = ("names", "ingress")
"""Logins that can read only their own route, whose answer they need as it is."""
_OWNERS = ("appId", "runSpecId", "id")
"""Fields that tell which app an object belongs to."""
_LONG_BYTES = 2**16


@web.middleware
async def redact_answers(request: web.Request, handler: Handler) -> web.StreamResponse:
    response = await handler(request)
    login = limited_login(request)
    if not login or not isinstance(response, web.Response) or not response.body:
        return response
    if response.content_type != "application/json" or login.kind in _PROGRAMS:
        return response
    body = response.body if isinstance(response.body, bytes | bytearray) else response.body.decode().encode()
    if response.headers.popall(hdrs.CONTENT_ENCODING, None):
        body = await asyncio.to_thread(gzip.decompress, body)
    answer = body_response(request, await redacted(bytes(body), login), response.content_type, response.status)
    for name, value in response.headers.items():
        if name != hdrs.CONTENT_LENGTH:
            answer.headers.setdefault(name, value)
    return answer


async def redacted(json: bytes, login: LoginEntry) -> bytes:
    """The JSON as this login may see it."""

    def work() -> bytes:
        return msgspec.json.encode(_visible(msgspec.json.decode(json), login, is_own=False))

    return work() if len(json) < _LONG_BYTES else await asyncio.to_thread(work)


def _visible(value: Any, login: LoginEntry, *, is_own: bool) -> Any:
    if isinstance(value, list):
        return [_visible(item, login, is_own=is_own) for item in value]
    if not isinstance(value, dict):
        return visible(ValueKind.TEXT, value) if isinstance(value, str) and not is_own else value
    owner = next((id for name in _OWNERS if isinstance(id := value.get(name), str) and id.startswith("/")), None)
    if isinstance(value.get("run"), dict) and isinstance(value.get("id"), str):
        owner = job_path(value["id"])
    if owner:
        is_own = login.kind == "deploy" and login.covers(owner)
    shown = {name: _visible(item, login, is_own=is_own) for name, item in value.items()}
    return shown if is_own else shown | _hidden_fields(shown)


def _hidden_fields(part: dict[str, Any]) -> dict[str, Any]:
    """The fields of one object that hold variables, parameters or a password, as others see them."""
    hidden: dict[str, Any] = {}
    for name in ("env", "environment"):
        if isinstance(variables := part.get(name), dict):
            hidden[name] = {key: _unless_reference(ValueKind.VARIABLE, value) for key, value in variables.items()}
    if isinstance(parameters := part.get("parameters"), list):
        hidden["parameters"] = [
            parameter | {"value": visible(ValueKind.PARAMETER, str(parameter["value"]))}
            if isinstance(parameter, dict) and "value" in parameter
            else parameter
            for parameter in parameters
        ]
    if "principal" in part and "secret" in part:  # the login at a registry
        hidden["secret"] = _unless_reference(ValueKind.PASSWORD, part["secret"])
    return hidden


def _unless_reference(kind: ValueKind, value: object) -> object:
    """An object in place of a value only names a secret."""
    return visible(kind, value) if isinstance(value, str) else value
