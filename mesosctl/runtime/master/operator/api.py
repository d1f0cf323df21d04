"""Serves `POST /api/v1`, the Mesos master's operator API.

Each request contains one call. This module decodes the call, runs the function for the call's type, and writes the
answer. Status codes and error messages are the same as in Apache Mesos (src/master/http.cpp,
src/master/validation.cpp).
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from aiohttp import hdrs, web

from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.operator_calls import (
    admit_call,
    find_call_problem,
    make_common_handlers,
    not_implemented,
    respond_to_call,
)
from mesosctl.runtime.http.pieces import SharedResponses
from mesosctl.runtime.http.request_bodies import read_body, read_message
from mesosctl.runtime.master.operator import agents, maintenance, quota, reads, reservations
from mesosctl.runtime.master.operator.context import Function, MasterContext
from mesosctl.runtime.master.validation.call_limits import check_limits
from mesosctl.runtime.protocol import master
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.master import Call
from mesosctl.runtime.protocol.negotiation import request_media, response_media

FUNCTIONS: Mapping[Call.Type, Function] = {
    **make_common_handlers(master),
    **reads.FUNCTIONS,
    **quota.FUNCTIONS,
    **reservations.FUNCTIONS,
    **maintenance.FUNCTIONS,
    **agents.FUNCTIONS,
}
"""The function that answers each type of call, collected from the modules of this package."""


def operator_api_route(master_context: MasterContext) -> web.RouteDef:
    shared_responses = SharedResponses()

    async def handle(request: web.Request) -> web.StreamResponse:
        """Decode, authorize and validate an operator's call, and answer it.

        SUBSCRIBE is answered with a stream of events that lasts until the client disconnects.
        """
        media = request_media(request.headers.get(hdrs.CONTENT_TYPE))
        call = await read_message(request, Call, media)
        admit_call(request, call, call.type)  # Records the call for the audit log, and checks the caller's rights.
        if problem := find_call_problem(call, call.type):
            raise Refusal(400, f"Failed to validate master::Call: {problem}")

        response_type = response_media(request.headers.get(hdrs.ACCEPT))
        context = master_context.with_permit(permit_of(request))
        # The body is already decoded. `read_body` is used only because it runs the check in a thread if the body is
        # large.
        await read_body(request, lambda _: check_limits(call, context.master.state.options.limits))

        if call.type is Call.Type.SUBSCRIBE:
            return await context.subscribers.serve(
                request, response_type, partial(reads.describe_state, context), context.permit
            )
        function = FUNCTIONS.get(call.type) if call.type else None
        if call.type is None or function is None:
            raise not_implemented()
        return await respond_to_call(
            request, partial(function, context, call), response_type, call.type, shared_responses
        )

    return web.post("/api/v1", handle)
