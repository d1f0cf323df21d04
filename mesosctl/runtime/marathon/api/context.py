"""The context of all endpoints: Marathon while it leads, and functions that read requests and write answers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice
from typing import Any, TypeVar

import msgspec
from aiohttp import web

from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.http.answers import body_response, long_response, without_collection
from mesosctl.runtime.http.logins import login_of
from mesosctl.runtime.http.long_bodies import Parts
from mesosctl.runtime.http.pieces import Shared, json_parts
from mesosctl.runtime.http.request_bodies import read_body
from mesosctl.runtime.marathon import options
from mesosctl.runtime.marathon.api.compatibility import WARNINGS, for_client
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster
from mesosctl.runtime.marathon.api.traffic import Traffic
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Deployment
from mesosctl.runtime.marathon.event_bus import Bus
from mesosctl.runtime.marathon.event_callbacks import Callbacks
from mesosctl.runtime.marathon.leader import MarathonLeadership
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.marathon.store.writer import Writer
from mesosctl.runtime.marathon.task_users import TaskUsers
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model import (
    Setup,
    ValidationError,
    Violation,
    unknown_fields,
)
from mesosctl.shared.marathon_model.field_table import Kind
from mesosctl.shared.marathon_model.validation_limits import request_excess

T = TypeVar("T")
LIMITS = web.AppKey("limits", ServerLimits)
DEPLOYMENT_HEADER = "Marathon-Deployment-Id"
_LONG_BYTES = 2**14
"""The size of a hundred apps, which take 15 ms to validate."""
_MAX_DIGITS = 18
_MOST_WARNINGS = 10
_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder().decode


@dataclass
class Context:
    flags: MarathonFlags
    leadership: MarathonLeadership
    bus: Bus
    writer: Writer
    callbacks: Callbacks
    traffic: Traffic = field(default_factory=Traffic)
    core: Marathon | None = None
    """None while another Marathon leads."""
    master: LeadingMaster | None = None
    """None while Marathon is not subscribed."""
    changes: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Held while a change is computed."""
    updates: int = 0
    """Changes that are being computed or wait for that."""
    shared: Shared = field(default_factory=Shared)
    """The long answers."""

    @property
    def marathon(self) -> Marathon:
        """The core. Raises ApiError while another Marathon leads."""
        if self.core is None:
            raise ApiError(503, "Could not determine the current leader")
        return self.core

    @cached_property
    def setup(self) -> Setup:
        return options.setup(self.flags)

    @property
    def task_users(self) -> TaskUsers:
        return TaskUsers(self.flags.task_user, self.flags.group_users)

    @property
    def archive(self) -> Archive:
        return self.writer.archive


async def body(request: web.Request) -> Any:
    """The JSON in the request's body. Raises ApiError, and ValidationError if it has too many values."""

    def decoded(content: bytes) -> Any:
        if violations := request_excess(content, request.config_dict[LIMITS]):
            raise ValidationError(*violations)
        with without_collection():
            return _decode(content)

    try:
        return await read_body(request, decoded)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ApiError(400, "Invalid JSON", details=str(error)) from None
    except RecursionError:
        raise ApiError(400, "Invalid JSON", details="It is nested too deeply") from None


async def definition(request: web.Request, kind: Kind) -> Any:
    """The same for a definition, or a list of them. Unknown fields are ignored, as clients of Marathon expect, but the
    answer warns of them."""
    raw = await body(request)
    unknown = (
        field.path for document in (raw if isinstance(raw, list) else [raw]) for field in unknown_fields(kind, document)
    )
    request[WARNINGS] = await beside(request, lambda: list(islice(unknown, _MOST_WARNINGS)))
    return raw


async def beside(request: web.Request, work: Callable[[], T]) -> T:
    """The result of `work`, computed in another thread if the request is large."""
    return await read_body(request, lambda _: work(), _LONG_BYTES)


def caller(request: web.Request) -> str | None:
    """The name of the request's login, for the history."""
    login = login_of(request)
    return login.name if login else None


def flag(request: web.Request, name: str, default: bool = False) -> bool:
    """Whether the query has `?name=true`, in any case."""
    value = request.query.get(name)
    return default if value is None else value.strip().lower() == "true"


def number(request: web.Request, name: str, default: int) -> int:
    """A whole number in the query. Raises ValidationError."""
    text = request.query.get(name)
    if text is None:
        return default
    if not (text.isascii() and text.isdigit() and len(text) <= _MAX_DIGITS):
        raise ValidationError(Violation(f"/{name}", "must be a whole number, 0 or more"))
    return int(text)


def answer(request: web.Request, value: object, status: int = 200, **headers: str) -> web.Response:
    response = body_response(request, for_client(request, _encode(value)), "application/json", status)
    for name, text in headers.items():
        response.headers[name] = text
    return response


async def answer_in_pieces(request: web.Request, value: object, status: int = 200) -> web.Response:
    """The same for a value that may contain `Later`."""
    return await _parts_response(request, await json_parts(value), status)


async def long_answer(context: Context, request: web.Request, view: Callable[[], object]) -> web.Response:
    """The same for what `view` gives, which contains `Later`. Other requests are answered while it is written.

    Equal requests share an answer. So `view` must find out all by itself: a list from before would be out of date.
    """
    return await _parts_response(request, await context.shared.parts(request.path_qs, view, json_parts), 200)


async def _parts_response(request: web.Request, parts: Parts, status: int) -> web.Response:
    response = await long_response(request, [for_client(request, part) for part in parts], "application/json")
    response.set_status(status)
    return response


def deployed(
    request: web.Request, deployment: Deployment, status: int = 200, location: str | None = None
) -> web.Response:
    """The answer to a change."""
    value = {"version": deployment.version, "deploymentId": deployment.id}
    response = answer(request, value, status)
    return announce(response, deployment, location)


def announce(response: web.Response, deployment: Deployment, location: str | None = None) -> web.Response:
    response.headers[DEPLOYMENT_HEADER] = deployment.id
    if location:
        response.headers["Location"] = location
    return response
