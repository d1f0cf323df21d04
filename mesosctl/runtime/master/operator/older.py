"""Serves the Mesos master's endpoints that predate the operator API: `/quota`, `/weights`, `/reserve` and others.

Some endpoints take a JSON body. Others take a URL-encoded form whose values are JSON. Each handler parses its request,
and then uses the same function as the corresponding call of `POST /api/v1`. A handler that makes a change returns only
an HTTP status, and the response has no body.

The routes of `/set-aside` are listed here too. They show and delete damaged records in the master's storage, which the
master has skipped because it cannot read them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import TypeVar

from aiohttp import web

from mesosctl.runtime.http.answers import empty_response, json_response
from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.operator_calls import describe_call_target
from mesosctl.runtime.http.request_bodies import read_body, read_form
from mesosctl.runtime.master.operator import maintenance, quota, set_aside
from mesosctl.runtime.master.operator.context import MasterContext
from mesosctl.runtime.master.operator.reads import end_framework
from mesosctl.runtime.master.operator.reservations import perform_operation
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


def build_routes(context: MasterContext) -> list[web.RouteDef]:
    """Return the routes. Each handler gets a context with the permissions of its request's caller."""

    def get(path: str, read: Callable[[MasterContext], object]) -> web.RouteDef:
        async def handle(request: web.Request) -> web.StreamResponse:
            return json_response(request, read(context.with_permit(permit_of(request))))

        return web.get(path, handle)

    def change(method: str, path: str, act: Callable[[MasterContext, web.Request], Awaitable[int]]) -> web.RouteDef:
        async def handle(request: web.Request) -> web.StreamResponse:
            return empty_response(await act(context.with_permit(permit_of(request)), request))

        return web.route(method, path, handle)

    return [
        get("/quota", quota.visible_quotas),
        change("POST", "/quota", _set_quota),
        change("DELETE", "/quota/{role:.+}", _remove_quota),
        get("/set-aside", set_aside.list_unreadable_records),
        change("DELETE", "/set-aside", set_aside.delete_record),
        get("/weights", quota.visible_weights),
        change("PUT", "/weights", _update_weights),
        get("/maintenance/schedule", maintenance.visible_schedule),
        change("POST", "/maintenance/schedule", _update_schedule),
        get("/maintenance/status", maintenance.visible_status),
        change("POST", "/machine/down", partial(_change_machines, maintenance.take_machines_down)),
        change("POST", "/machine/up", partial(_change_machines, maintenance.bring_machines_up)),
        change("POST", "/teardown", _teardown),
        change("POST", "/reserve", partial(_perform_form_operation, _make_reserve)),
        change("POST", "/unreserve", partial(_perform_form_operation, _make_unreserve)),
        change("POST", "/create-volumes", partial(_perform_form_operation, _make_create_volumes)),
        change("POST", "/destroy-volumes", partial(_perform_form_operation, _make_destroy_volumes)),
    ]


async def _set_quota(context: MasterContext, request: web.Request) -> int:
    error_formats = "Failed to parse set quota request JSON '{}'", "Failed to validate set quota request JSON '{}'"
    quota_request = await _read_json(context, request, partial(from_value, QuotaRequest), *error_formats)
    return await quota.set_role_quota(context, quota_request)


async def _remove_quota(context: MasterContext, request: web.Request) -> int:
    role = request.match_info["role"]
    return await quota.remove_role_quota(context, role, f"/master/quota/{role}")


async def _update_weights(context: MasterContext, request: web.Request) -> int:
    error_formats = (
        "Failed to parse update weights request JSON ('{}')",
        "Failed to convert weights JSON array to protobuf ('{}')",
    )
    weights = await _read_json(context, request, partial(decode_message_array, WeightInfo), *error_formats)
    return await quota.set_role_weights(context, weights)


async def _read_json(
    context: MasterContext,
    request: web.Request,
    convert: Callable[[object], T],
    parse_error_format: str,
    convert_error_format: str,
) -> T:
    """Parse a request's JSON body, pass the value to `convert`, and return the result.

    Raises Refusal (400) if either step fails. The message is `parse_error_format` if the body is not JSON, and
    `convert_error_format` if `convert` fails. In both format strings, `{}` stands for the body.
    """

    def read(body: bytes) -> T:
        error_format = parse_error_format
        try:
            value = parse(body)
            error_format = convert_error_format
            return convert(value)
        except DecodeError as error:
            raise Refusal(400, f"{error_format.format(body.decode('utf-8', 'replace'))}: {error}") from None

    return await _read_arguments(context, request, read)


async def _read_arguments(context: MasterContext, request: web.Request, read: Callable[[bytes], T]) -> T:
    """Return `read(body)`, and describe it in the audit log. It has the same limits as a call of the operator API."""

    def read_and_check(body: bytes) -> T:
        arguments = read(body)
        check_limits(arguments, context.master.state.options.limits)
        return arguments

    return _add_to_audit(request, await read_body(request, read_and_check))


def _add_to_audit(request: web.Request, arguments: T) -> T:
    """Describe a request's parsed `arguments` in its audit log entry, and return them unchanged.

    The description consists of the ids, roles and hosts in the arguments.
    """
    amend_audit_entry(request, target=f"{request.path} {describe_call_target(arguments)}".strip())
    return arguments


async def _update_schedule(context: MasterContext, request: web.Request) -> int:
    schedule = await _read_arguments(context, request, lambda body: from_value(Schedule, parse(body)))
    return await maintenance.replace_schedule(context, schedule)


async def _change_machines(
    act: Callable[[MasterContext, tuple[MachineID, ...]], Awaitable[int]], context: MasterContext, request: web.Request
) -> int:
    """Read a JSON list of machines from the request, and take them down or bring them up with `act`."""
    machines = await _read_arguments(context, request, lambda body: decode_message_array(MachineID, parse(body)))
    return await act(context, machines)


async def _teardown(context: MasterContext, request: web.Request) -> int:
    framework_id = FrameworkID(_require_field(await read_form(request), "frameworkId"))
    return end_framework(context, _add_to_audit(request, framework_id).value)


async def _perform_form_operation(
    make_operation: Callable[[Form], Offer.Operation], context: MasterContext, request: web.Request
) -> int:
    """Perform the operation that `make_operation` builds from the request's form.

    The form's field `slaveId` names the agent.
    """

    form = await read_form(request)
    agent_id, operation = await _read_arguments(
        context, request, lambda _: (AgentID(_require_field(form, "slaveId")), make_operation(form))
    )
    return perform_operation(context, agent_id, operation)


def _make_reserve(form: Form) -> Offer.Operation:
    source = _parse_resources_field(form, "source") if "source" in form else ()
    reserve = _Operation.Reserve(source, _parse_resources_field(form, "resources"))
    return _Operation(type=_Type.RESERVE, reserve=reserve)


def _make_unreserve(form: Form) -> Offer.Operation:
    return _Operation(type=_Type.UNRESERVE, unreserve=_Operation.Unreserve(_parse_resources_field(form, "resources")))


def _make_create_volumes(form: Form) -> Offer.Operation:
    return _Operation(type=_Type.CREATE, create=_Operation.Create(_parse_resources_field(form, "volumes")))


def _make_destroy_volumes(form: Form) -> Offer.Operation:
    return _Operation(type=_Type.DESTROY, destroy=_Operation.Destroy(_parse_resources_field(form, "volumes")))


def _require_field(form: Form, name: str) -> str:
    if name not in form:
        raise Refusal(400, f"Missing '{name}' query parameter in the request body")
    return form[name]


def _parse_resources_field(form: Form, name: str) -> tuple[Resource, ...]:
    """Return the resources from the JSON array in a form field. Raises Refusal (400) if it is missing or invalid."""
    try:
        return decode_message_array(Resource, parse(_require_field(form, name).encode()))
    except DecodeError as error:
        raise Refusal(400, f"Error in parsing '{name}' query parameter in the request body: {error}") from None


def decode_message_array(message_type: type[M], value: object) -> tuple[M, ...]:
    """Decode the messages in a JSON array. Raises DecodeError."""
    if not isinstance(value, list):
        raise DecodeError("Unexpected JSON type parsed")
    return tuple(from_value(message_type, element) for element in value)
