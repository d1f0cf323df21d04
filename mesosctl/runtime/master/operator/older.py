"""Serves the Mesos master's endpoints that predate the operator API: `/quota`, `/weights`, `/reserve` and others.

Some take a JSON body, and some a URL-encoded form whose values are JSON. Each handler parses its request, and then uses
the same function as the corresponding call of `POST /api/v1`. Handlers that make a change return the HTTP status of an
empty response. The routes of `/set-aside` are listed here too.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TypeVar
from urllib.parse import parse_qsl

from aiohttp import web

from mesosctl.runtime.http.answers import empty_response, json_response
from mesosctl.runtime.http.audit import describe
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.operator_calls import audit_object
from mesosctl.runtime.http.request_bodies import read_body
from mesosctl.runtime.master.operator import maintenance, quota, set_aside
from mesosctl.runtime.master.operator.context import MasterContext
from mesosctl.runtime.master.operator.reads import end_framework
from mesosctl.runtime.master.operator.reservations import perform
from mesosctl.runtime.master.validation.call_limits import check_limits
from mesosctl.runtime.protocol.basics import AgentID, FrameworkID, MachineID
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.protocol.maintenance import Schedule
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.quota import QuotaRequest
from mesosctl.runtime.protocol.resources import Resource, WeightInfo
from mesosctl.runtime.protocol.tolerant import from_value, parse
from mesosctl.runtime.protocol.wire import WireMessage

M = TypeVar("M", bound=WireMessage)
T = TypeVar("T")
_Operation = Offer.Operation
_Type = Offer.Operation.Type
Form = Mapping[str, str]


def routes(context: MasterContext) -> list[web.RouteDef]:
    """Return the routes. Each handler gets a context with the permissions of its request's caller."""

    def get(path: str, read: Callable[[MasterContext], object]) -> web.RouteDef:
        async def handle(request: web.Request) -> web.StreamResponse:
            return json_response(request, read(context.of(permit_of(request))))

        return web.get(path, handle)

    def change(method: str, path: str, act: Callable[[MasterContext, web.Request], Awaitable[int]]) -> web.RouteDef:
        async def handle(request: web.Request) -> web.StreamResponse:
            return empty_response(await act(context.of(permit_of(request)), request))

        return web.route(method, path, handle)

    return [
        get("/quota", quota.visible_quotas),
        change("POST", "/quota", _set_quota),
        change("DELETE", "/quota/{role:.+}", _remove_quota),
        get("/set-aside", set_aside.unreadable_records),
        change("DELETE", "/set-aside", set_aside.delete_record),
        get("/weights", quota.visible_weights),
        change("PUT", "/weights", _update_weights),
        get("/maintenance/schedule", maintenance.visible_schedule),
        change("POST", "/maintenance/schedule", _update_schedule),
        get("/maintenance/status", maintenance.visible_status),
        change("POST", "/machine/down", partial(_machines, maintenance.start_machines)),
        change("POST", "/machine/up", partial(_machines, maintenance.stop_machines)),
        change("POST", "/teardown", _teardown),
        change("POST", "/reserve", partial(_operation, _reserve)),
        change("POST", "/unreserve", partial(_operation, _unreserve)),
        change("POST", "/create-volumes", partial(_operation, _create_volumes)),
        change("POST", "/destroy-volumes", partial(_operation, _destroy_volumes)),
    ]


async def _set_quota(context: MasterContext, request: web.Request) -> int:
    error_formats = "Failed to parse set quota request JSON '{}'", "Failed to validate set quota request JSON '{}'"
    return await quota.set_one(context, await _json(request, partial(from_value, QuotaRequest), *error_formats))


async def _remove_quota(context: MasterContext, request: web.Request) -> int:
    role = request.match_info["role"]
    return await quota.remove_one(context, role, f"/master/quota/{role}")


async def _update_weights(context: MasterContext, request: web.Request) -> int:
    error_formats = (
        "Failed to parse update weights request JSON ('{}')",
        "Failed to convert weights JSON array to protobuf ('{}')",
    )
    return await quota.update_infos(context, await _json(request, partial(messages, WeightInfo), *error_formats))


async def _json(request: web.Request, convert: Callable[[object], T], unreadable: str, invalid: str) -> T:
    """Parse a request's JSON body, and return the result of `convert` for it.

    Raises Refusal (400) with the message `unreadable` if the body is not JSON, or with `invalid` if `convert` fails. In
    both messages, `{}` stands for the body.
    """

    def read(body: bytes) -> T:
        error_format = unreadable
        try:
            value = parse(body)
            error_format = invalid
            return convert(value)
        except DecodeError as error:
            raise Refusal(400, f"{error_format.format(body.decode('utf-8', 'replace'))}: {error}") from None

    return _audited(request, await read_body(request, read))


def _audited(request: web.Request, arguments: T) -> T:
    """Add the ids, roles and hosts in a request's parsed `arguments` to its audit log entry, and return `arguments`."""
    describe(request, target=f"{request.path} {audit_object(arguments)}".strip())
    return arguments


async def _update_schedule(context: MasterContext, request: web.Request) -> int:
    schedule = await read_body(request, lambda body: from_value(Schedule, parse(body)))
    return await maintenance.update(context, _audited(request, schedule))


async def _machines(
    act: Callable[[MasterContext, tuple[MachineID, ...]], Awaitable[int]], context: MasterContext, request: web.Request
) -> int:
    """Read a JSON list of machines from the request, and take them down or bring them up with `act`."""
    machines = await read_body(request, lambda body: messages(MachineID, parse(body)))
    return await act(context, _audited(request, machines))


async def _teardown(context: MasterContext, request: web.Request) -> int:
    framework_id = FrameworkID(_value(await read_body(request, _form), "frameworkId"))
    return end_framework(context, _audited(request, framework_id).value)


async def _operation(make: Callable[[Form], Offer.Operation], context: MasterContext, request: web.Request) -> int:
    """Perform the operation that `make` builds from the request's form, on the agent in its field `slaveId`."""

    def read(body: bytes) -> tuple[AgentID, Offer.Operation]:
        form = _form(body)
        agent_id, operation = AgentID(_value(form, "slaveId")), make(form)
        check_limits(operation, context.master.state.options.limits)
        return agent_id, operation

    return perform(context, *_audited(request, await read_body(request, read)))


def _reserve(form: Form) -> Offer.Operation:
    source = _resources(form, "source") if "source" in form else ()
    reserve = _Operation.Reserve(source, _resources(form, "resources"))
    return _Operation(type=_Type.RESERVE, reserve=reserve)


def _unreserve(form: Form) -> Offer.Operation:
    return _Operation(type=_Type.UNRESERVE, unreserve=_Operation.Unreserve(_resources(form, "resources")))


def _create_volumes(form: Form) -> Offer.Operation:
    return _Operation(type=_Type.CREATE, create=_Operation.Create(_resources(form, "volumes")))


def _destroy_volumes(form: Form) -> Offer.Operation:
    return _Operation(type=_Type.DESTROY, destroy=_Operation.Destroy(_resources(form, "volumes")))


def _form(body: bytes) -> Form:
    return dict(parse_qsl(body.decode("utf-8", "replace"), keep_blank_values=True))


def _value(form: Form, name: str) -> str:
    if name not in form:
        raise Refusal(400, f"Missing '{name}' query parameter in the request body")
    return form[name]


def _resources(form: Form, name: str) -> tuple[Resource, ...]:
    """Return the resources in a form field that holds a JSON array. Raises Refusal (400) if it is missing or
    invalid.
    """
    try:
        return messages(Resource, parse(_value(form, name).encode()))
    except DecodeError as error:
        raise Refusal(400, f"Error in parsing '{name}' query parameter in the request body: {error}") from None


def messages(message: type[M], value: object) -> tuple[M, ...]:
    """Decode the messages in a JSON array. Raises DecodeError."""
    if not isinstance(value, list):
        raise DecodeError("Unexpected JSON type parsed")
    return tuple(from_value(message, element) for element in value)
