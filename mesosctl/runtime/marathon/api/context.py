"""What the handlers of Marathon's REST API share: the server's state, and helpers for requests and responses.

`Context` gives a handler access to Marathon's core, its storage and its event bus. The functions read a request's JSON
body and query parameters, and build JSON responses.
"""

from __future__ import annotations

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice
from typing import Any, TypeVar

import msgspec
from aiohttp import web

from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.http.answers import body_response, long_response, pause_garbage_collection
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.logins import login_of
from mesosctl.runtime.http.long_bodies import Parts
from mesosctl.runtime.http.pieces import SharedResponses, json_parts
from mesosctl.runtime.http.request_bodies import read_body
from mesosctl.runtime.marathon import options
from mesosctl.runtime.marathon.api.compatibility import UNKNOWN_FIELDS_KEY, adapt_json_for_client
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
from mesosctl.shared.marathon_model import (
    InvalidJson,
    Setup,
    ValidationError,
    Violation,
    find_unknown_fields,
    make_absolute,
)
from mesosctl.shared.marathon_model.answers.release import MAX_STABLE_SECONDS, PATIENCE, StartupCheck
from mesosctl.shared.marathon_model.field_table import Kind

T = TypeVar("T")
DEPLOYMENT_HEADER = "Marathon-Deployment-Id"
_LARGE_BODY_BYTES = 2**14
"""A request whose body has at least this size is processed in another thread.

Such a body holds about a hundred apps, and validating them takes about 15 ms.
"""
_MAX_DIGITS = 18
_MAX_WARNINGS = 10
_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder().decode


@dataclass
class Context:
    """The parts of a running Marathon server that the API's handlers use. All requests share one instance."""

    flags: MarathonFlags
    leadership: MarathonLeadership
    bus: Bus
    """The event bus, for `/v2/events`."""
    writer: Writer
    """Writes Marathon's state to its store."""
    callbacks: Callbacks
    """Posts the events to webhooks."""
    traffic: Traffic = field(default_factory=Traffic)
    """Counts the requests and their bytes, for the metrics."""
    core: Marathon | None = None
    """The object that holds all apps and decides what to run. It is None while another Marathon is the leader."""
    master: LeadingMaster | None = None
    """The leading Mesos master. It is None while Marathon is not subscribed to a master."""
    changes: asyncio.Lock = field(default_factory=asyncio.Lock)
    """The lock that is held while a change of apps, pods or groups is computed."""
    updates: int = 0
    """The number of changes that are being computed, or are waiting for the lock."""
    shared: SharedResponses = field(default_factory=SharedResponses)
    """Lets concurrent identical requests share the work of building a long response."""
    audit: AuditLog = field(default_factory=lambda: AuditLog("marathon"))

    @property
    def marathon(self) -> Marathon:
        """The core. If this Marathon is not the leader, reading the property raises an ApiError with status 503."""
        if self.core is None:
            raise ApiError(503, "Could not determine the current leader")
        return self.core

    @cached_property
    def setup(self) -> Setup:
        """The settings that determine how a definition is parsed and validated. They come from Marathon's flags."""
        return options.make_validation_setup(self.flags)

    @property
    def task_users(self) -> TaskUsers:
        """The rules for which Unix user runs an app's tasks."""
        return TaskUsers(self.flags.task_user, self.flags.group_users)

    @property
    def archive(self) -> Archive:
        """What the store holds, including the earlier versions of apps, pods and groups."""
        return self.writer.archive


class Endpoint(ABC):
    """The base of the classes that hold the handlers of one endpoint, such as `/v2/apps`."""

    def __init__(self, context: Context) -> None:
        self._context = context

    @abstractmethod
    def routes(self) -> list[web.RouteDef]:
        """Return the endpoint's paths, each with its handler."""


async def read_json_body(request: web.Request) -> Any:
    """Return the decoded JSON in the request's body. Raise ApiError if the body is not valid JSON."""

    def decode(content: bytes) -> Any:
        with pause_garbage_collection():
            return _decode(content)

    try:
        return await read_body(request, decode)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ApiError(400, "Invalid JSON", details=str(error)) from None


async def read_struct(request: web.Request, struct_type: type[T]) -> T:
    """Return the request's JSON body as a struct of this type. Raise a 400 error if it does not fit."""
    try:
        return msgspec.convert(await read_json_body(request), struct_type)
    except msgspec.ValidationError as error:
        raise ApiError(400, "Invalid JSON", details=str(error)) from None


def require_object(raw: Any, path: str = "/") -> dict[str, Any]:
    """Return `raw` if it is a JSON object. Otherwise raise InvalidJson for the place `path` in the body."""
    if not isinstance(raw, dict):
        raise InvalidJson(Violation(path, "error.expected.jsobject"))
    return raw


async def read_definition(request: web.Request, kind: Kind) -> Any:
    """Return the decoded JSON of the definition, or the list of definitions, in the request's body.

    `kind` says what is defined, such as "app" or "group". Unknown fields are ignored, as clients of Marathon expect.
    The paths of those fields are stored in the request, so that the response can warn about them.
    """
    raw = await read_json_body(request)
    documents = raw if isinstance(raw, list) else [raw]
    # The generator is lazy. The search for unknown fields runs only in the next line, and stops at `_MAX_WARNINGS`.
    unknown = (field.path for document in documents for field in find_unknown_fields(kind, document))
    request[UNKNOWN_FIELDS_KEY] = await run_in_thread_if_large(request, lambda: list(islice(unknown, _MAX_WARNINGS)))
    return raw


async def run_in_thread_if_large(request: web.Request, work: Callable[[], T]) -> T:
    """Return the result of `work`. It is computed in another thread if the request's body is large."""
    # `read_body` calls a function with the request's body, and uses a thread if the body has at least the given size.
    # The body itself is not needed here.
    return await read_body(request, lambda _: work(), _LARGE_BODY_BYTES)


def get_caller_name(request: web.Request) -> str | None:
    """Return the name of the authenticated user, or None. An app's history records this name with each change."""
    login = login_of(request)
    return login.name if login else None


def read_query_id(request: web.Request) -> str:
    """Return the absolute id in `?id=`. Raise ValidationError if there is none."""
    if not request.query.get("id"):
        raise ValidationError(Violation("/id", "must be the id of an app or a pod"))
    return make_absolute(request.query["id"])


def read_query_flag(request: web.Request, name: str, default: bool = False) -> bool:
    """Return whether the query parameter is `true`, in upper or lower case. Return `default` if it is absent."""
    value = request.query.get(name)
    return default if value is None else value.strip().lower() == "true"


def read_query_number(request: web.Request, name: str, default: int) -> int:
    """Return a query parameter as a whole number, or `default` if it is absent. Raise ValidationError if malformed."""
    text = request.query.get(name)
    if text is None:
        return default
    if not (text.isascii() and text.isdigit() and len(text) <= _MAX_DIGITS):
        raise ValidationError(Violation(f"/{name}", "must be a whole number, 0 or more"))
    return int(text)


def read_startup_check(request: web.Request) -> StartupCheck | None:
    """Return the startup check that `?stableSeconds=` asks for, or None. Raise ValidationError if it is malformed."""
    if "stableSeconds" not in request.query:
        if read_query_flag(request, "rollback"):
            raise ValidationError(Violation("/rollback", "needs the parameter stableSeconds too"))
        return None
    return StartupCheck(
        stable_seconds=_read_query_seconds(request, "stableSeconds"),
        is_move=read_query_flag(request, "move"),
        rolls_back=read_query_flag(request, "rollback"),
        patience_seconds=_read_query_seconds(request, "patienceSeconds", default=PATIENCE),
        grace_seconds=_read_query_seconds(request, "graceSeconds"),
        timeout_seconds=_read_query_seconds(request, "timeoutSeconds"),
        extends_timeout=read_query_flag(request, "extendTimeout"),
        allows_unserved=read_query_flag(request, "allowUnserved"),
    )


def _read_query_seconds(request: web.Request, name: str, default: float = 0.0) -> float:
    try:
        seconds = float(request.query.get(name, default))
    except ValueError:
        seconds = math.nan
    if not 0 <= seconds <= MAX_STABLE_SECONDS:
        raise ValidationError(Violation(f"/{name}", f"must be a number from 0 to {MAX_STABLE_SECONDS:g}"))
    return seconds


def make_json_response(request: web.Request, value: object, status: int = 200, **headers: str) -> web.Response:
    """Return a response with `value` as JSON, and with these additional headers."""
    response = body_response(request, adapt_json_for_client(request, _encode(value)), "application/json", status)
    for name, text in headers.items():
        response.headers[name] = text
    return response


async def make_response_in_pieces(request: web.Request, value: object, status: int = 200) -> web.Response:
    """Return a JSON response for a value that may contain lazy lists (`LazyList`), which are encoded in pieces."""
    return await _make_response_from_parts(request, await json_parts(value), status)


async def make_shared_response(context: Context, request: web.Request, view: Callable[[], object]) -> web.Response:
    """Call `view`, and return its result as a JSON response. The result may contain lazy lists (`LazyList`).

    Other requests are served while the response is encoded. Concurrent requests with the same path and query share one
    response, so `view` may be called only after a delay. `view` must therefore read Marathon's state itself, because
    data that the handler has read beforehand could be out of date.
    """
    parts = await context.shared.get_encoded(request.path_qs, view, json_parts)
    return await _make_response_from_parts(request, parts, status=200)


async def _make_response_from_parts(request: web.Request, parts: Parts, status: int) -> web.Response:
    """Return a response whose body is `parts`, the consecutive chunks of the encoded JSON."""
    response = await long_response(
        request, [adapt_json_for_client(request, part) for part in parts], "application/json"
    )
    response.set_status(status)
    return response


def make_deployment_response(
    request: web.Request, deployment: Deployment, status: int = 200, location: str | None = None
) -> web.Response:
    """Return the usual response to a change, which gives the id and the version of its deployment."""
    value = {"version": deployment.version, "deploymentId": deployment.id}
    response = make_json_response(request, value, status)
    return add_deployment_headers(response, deployment, location)


def add_deployment_headers(response: web.Response, deployment: Deployment, location: str | None = None) -> web.Response:
    """Add the deployment's id, and the location if there is one, to the response's headers. Return the response."""
    response.headers[DEPLOYMENT_HEADER] = deployment.id
    if location:
        response.headers["Location"] = location
    return response
