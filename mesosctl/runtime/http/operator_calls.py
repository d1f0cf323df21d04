"""The parts of Mesos' operator API (`/api/v1`) that masters and agents share.

A client posts a `Call` message, and gets either a `Response` message or only an HTTP status. This module validates,
audits and authorizes a call, and encodes its response. `make_common_handlers` implements the calls that both servers
have: health, flags, version, metrics, logging and files.

A call's arguments are in a field named after the call's type: `read_file` for READ_FILE.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping
from functools import partial
from inspect import isawaitable
from itertools import islice
from types import ModuleType
from typing import Any, Protocol

from aiohttp import web

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.http.answers import empty_response, long_response, pause_garbage_collection
from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.files import Files
from mesosctl.runtime.http.log_level import LogLevel
from mesosctl.runtime.http.long_messages import encode_message_in_parts
from mesosctl.runtime.http.pieces import SharedResponses
from mesosctl.runtime.http.redaction import redact_for_caller
from mesosctl.runtime.protocol.basics import ContainerID, Flag, Metric, VersionInfo
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.operator import CommonResponse
from mesosctl.runtime.protocol.wire import WireEnum, WireMessage
from mesosctl.runtime.rights import READING_CALLS
from mesosctl.runtime.version import describe_version

_LARGE_CALLS = frozenset({"GET_STATE", "GET_TASKS", "GET_EXECUTORS", "GET_FRAMEWORKS", "GET_AGENTS"})
"""The calls whose responses grow with the cluster. They have no parameters, so clients can share a response."""

_AUDITED_FIELDS = frozenset({"id", "role", "hostname", "path"})
"""The fields of a call's arguments that are mentioned in the audit log."""
_MAX_IDENTIFIERS = 10

Answer = WireMessage | int
"""The result of a call: a Response message, which is sent with status 200, or the status of an empty response."""


def find_call_problem(
    call: WireMessage, kind: WireEnum | None, optional: frozenset[WireEnum] = frozenset()
) -> str | None:
    """Return an error message if a call lacks its type or the field with its arguments, and None otherwise.

    `kind` is the call's type. `optional` has the call types that may omit their arguments.
    """
    if kind is None:
        return "Expecting 'type' to be present"
    field = kind.value.lower()
    if field in call.__struct_fields__ and kind not in optional and getattr(call, field) is None:
        return f"Expecting '{field}' to be present"
    return None


def admit_call(request: web.Request, call: WireMessage, kind: WireEnum | None) -> None:
    """Record a call in the request's audit entry, and raise Refusal (403) if the caller may not make the call."""
    name = kind.value if kind else "UNKNOWN"
    changes = name not in READING_CALLS and not name.startswith("WAIT_")
    arguments = getattr(call, name.lower(), None)
    amend_audit_entry(request, action=name, target=describe_call_target(arguments), is_change=changes)
    permit_of(request).require_call(name)


def describe_call_target(arguments: object) -> str:
    """Return the ids, roles, hosts and paths in a call's arguments as one string, for the audit log."""
    return " ".join(islice(_find_identifiers(arguments), _MAX_IDENTIFIERS))


def _find_identifiers(part: object) -> Iterator[str]:
    """Yield the ids, roles, hosts and paths in a message, at any depth.

    The id of a nested container is written as `parent.child`.
    """
    if isinstance(part, ContainerID):
        yield ".".join([*_find_identifiers(part.parent), part.value])
    elif isinstance(part, tuple):
        for element in part[:_MAX_IDENTIFIERS]:
            yield from _find_identifiers(element)
    elif isinstance(part, WireMessage):
        for name in part.__struct_fields__:
            value = getattr(part, name)
            # A message such as TaskID or AgentID holds nothing but an id, so its string counts too.
            if isinstance(value, str) and (name in _AUDITED_FIELDS or type(part).__name__.endswith("ID")):
                yield value
            else:
                yield from _find_identifiers(value)


def not_implemented() -> Refusal:
    return Refusal(501, "501 Not Implemented.")


async def respond_to_call(
    request: web.Request,
    handle_call: Callable[[], Answer | Awaitable[Answer]],
    media: MediaType,
    kind: WireEnum,
    shared: SharedResponses,
) -> web.Response:
    """Carry out a call by calling `handle_call`, and return the result as an HTTP response.

    `handle_call` may return an awaitable. Secrets that the caller may not see are removed from the result. If the
    response is large, concurrent clients that make the same call share one result through `shared`.
    """
    permit = permit_of(request)
    if kind in _LARGE_CALLS:
        # Only callers who may see the same things can share a response. They have an equal `visibility_key`.
        key = kind, media, permit.visibility_key
        parts = await shared.get_encoded(
            key, lambda: redact_for_caller(permit, handle_call()), partial(encode_message_in_parts, media=media)
        )
        return await long_response(request, parts, media.value)

    with pause_garbage_collection():
        outcome = redact_for_caller(permit, handle_call())
    if isawaitable(outcome):
        outcome = await outcome
    if isinstance(outcome, int):
        return empty_response(outcome)
    return await long_response(request, await encode_message_in_parts(outcome, media), media.value)


class CommonContext(Protocol):
    """What the shared calls and endpoints need from the master or agent that serves them."""

    @property
    def flags(self) -> Mapping[str, str]:
        """The flags as `/flags` shows them."""

    @property
    def metrics(self) -> Callable[[], Awaitable[Mapping[str, float]]]:
        """The metrics as `/metrics/snapshot` shows them."""

    @property
    def log_level(self) -> LogLevel: ...

    @property
    def files(self) -> Files: ...

    @property
    def permit(self) -> Permit:
        """The permissions of the caller."""


def make_common_handlers(api: ModuleType) -> dict[Any, Any]:
    """Return the handlers of the calls that masters and agents share, by call type.

    `api` is the module that defines the server's messages: `protocol.master` or `protocol.agent`. Each handler takes
    the context and the call, and returns a Response or an HTTP status.
    """
    response = api.Response
    response_type = api.Response.Type
    call_type = api.Call.Type

    def get_health(context: CommonContext, call: Any) -> Any:
        return response(type=response_type.GET_HEALTH, get_health=CommonResponse.GetHealth(healthy=True))

    def get_flags(context: CommonContext, call: Any) -> Any:
        context.permit.require("view_flags")
        flags = tuple(Flag(name, value) for name, value in context.flags.items())
        return response(type=response_type.GET_FLAGS, get_flags=CommonResponse.GetFlags(flags))

    def get_version(context: CommonContext, call: Any) -> Any:
        version = VersionInfo(**describe_version())  # type: ignore[arg-type]
        return response(type=response_type.GET_VERSION, get_version=CommonResponse.GetVersion(version))

    async def get_metrics(context: CommonContext, call: Any) -> Any:
        metrics = tuple(Metric(name, value) for name, value in sorted((await context.metrics()).items()))
        return response(type=response_type.GET_METRICS, get_metrics=CommonResponse.GetMetrics(metrics))

    def get_logging_level(context: CommonContext, call: Any) -> Any:
        level = CommonResponse.GetLoggingLevel(context.log_level.level)
        return response(type=response_type.GET_LOGGING_LEVEL, get_logging_level=level)

    def set_logging_level(context: CommonContext, call: Any) -> Any:
        context.permit.require("set_log_level")
        arguments = call.set_logging_level
        context.log_level.set(arguments.level, arguments.duration.nanoseconds / 1e9)
        return 200

    def list_files(context: CommonContext, call: Any) -> Any:
        listing = CommonResponse.ListFiles(tuple(context.files.browse(call.list_files.path, context.permit)))
        return response(type=response_type.LIST_FILES, list_files=listing)

    def read_file(context: CommonContext, call: Any) -> Any:
        arguments = call.read_file
        size, data = context.files.read(arguments.path, arguments.offset, arguments.length, context.permit)
        return response(type=response_type.READ_FILE, read_file=CommonResponse.ReadFile(size, data))

    functions = (
        get_health,
        get_flags,
        get_version,
        get_metrics,
        get_logging_level,
        set_logging_level,
        list_files,
        read_file,
    )
    # Each function is named after its call type: `get_health` handles GET_HEALTH.
    return {call_type[function.__name__.upper()]: function for function in functions}
