"""Hides sensitive values in Marathon's responses and events from users who may not change the app.

The sensitive values are environment variables, Docker parameters, registry passwords and credentials in URLs.
`mask_value` replaces them by asterisks. Redaction works on the finished JSON of every response and event, so that the
author of a new route cannot forget to redact.

Admins see everything, and an account of the kind `deploy` sees the apps of its own groups in full.
"""

from __future__ import annotations

import asyncio
import gzip
from typing import Any

import msgspec
from aiohttp import hdrs, web
from aiohttp.typedefs import Handler

from mesosctl.runtime.http.answers import body_response
from mesosctl.runtime.marathon.api.rights import get_non_admin_login
from mesosctl.shared.hidden_values import ValueKind, mask_sensitive_fields, mask_value
from mesosctl.shared.logins import LoginEntry
from mesosctl.shared.marathon_model.job import job_path

_SERVICE_ACCOUNT_KINDS = ("names", "ingress")
"""The kinds of account that the DNS service and the load balancer use. Their responses are not redacted.

Each of these services needs the complete response of its own endpoint. The accounts have no access to the definitions
of apps.
"""
_OWNER_FIELDS = ("appId", "runSpecId", "id")
"""Fields that tell which app an object belongs to."""
_LONG_BYTES = 2**16
"""JSON of this size or more is redacted in another thread."""


@web.middleware
async def redact_answers(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Call the handler, and redact its response if that is JSON and the caller is not an admin."""
    response = await handler(request)
    login = get_non_admin_login(request)
    if not login or not isinstance(response, web.Response) or not response.body:
        return response
    if response.content_type != "application/json" or login.kind in _SERVICE_ACCOUNT_KINDS:
        return response

    # A body that is not bytes is an aiohttp `Payload`, which gives its content only as text.
    body = response.body if isinstance(response.body, bytes | bytearray) else response.body.decode().encode()
    if response.headers.popall(hdrs.CONTENT_ENCODING, None):
        body = await asyncio.to_thread(gzip.decompress, body)

    redacted_response = body_response(
        request, await redact_json(bytes(body), login), response.content_type, response.status
    )
    for name, value in response.headers.items():
        if name != hdrs.CONTENT_LENGTH:
            redacted_response.headers.setdefault(name, value)
    return redacted_response


async def redact_json(json: bytes, login: LoginEntry) -> bytes:
    """Return the encoded JSON as this user may see it. A large document is processed in another thread."""

    def work() -> bytes:
        return msgspec.json.encode(_redact_value(msgspec.json.decode(json), login, is_own=False))

    return work() if len(json) < _LONG_BYTES else await asyncio.to_thread(work)


def _redact_value(value: Any, login: LoginEntry, *, is_own: bool) -> Any:
    """Return a copy of a decoded JSON value, in which asterisks replace whatever this user may not see.

    `is_own` says whether the value belongs to an app or a job that the user may change. Nested values inherit `is_own`.
    But if an object contains the id of an app or a job, `is_own` is decided anew for that object.
    """
    if isinstance(value, list):
        return [_redact_value(item, login, is_own=is_own) for item in value]
    if not isinstance(value, dict):
        # Here the name of the field is not known, so only the credentials in URLs are masked.
        return mask_value(ValueKind.TEXT, value) if isinstance(value, str) and not is_own else value

    # Find the app that this object belongs to. An app's id begins with a slash, unlike the id of a task or a
    # deployment.
    possible_ids = (value.get(name) for name in _OWNER_FIELDS)
    owner = next((id for id in possible_ids if isinstance(id, str) and id.startswith("/")), None)
    # An object with the field `run` is a job. `job_path` turns the job's id into a path like an app's id.
    if isinstance(value.get("run"), dict) and isinstance(value.get("id"), str):
        owner = job_path(value["id"])
    if owner:
        is_own = login.kind == "deploy" and login.covers(owner)

    redacted = {name: _redact_value(item, login, is_own=is_own) for name, item in value.items()}
    return redacted if is_own else redacted | mask_sensitive_fields(redacted)
