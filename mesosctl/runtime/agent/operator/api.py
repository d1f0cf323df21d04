"""Serves the agent's operator API, `POST /api/v1`.

Each request carries a `Call` message. This module decodes and validates the call, dispatches it to the handler for its
type, and writes the response. The status codes and error messages are the same as in Apache Mesos (src/slave/http.cpp,
src/slave/validation.cpp).
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from functools import partial

from aiohttp import hdrs, web

from mesosctl.runtime.agent.operator import nested, reads
from mesosctl.runtime.agent.operator.context import AgentContext, CallHandler, StreamingRequest
from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.operator_calls import (
    admit_call,
    find_call_problem,
    make_common_handlers,
    not_implemented,
    respond_to_call,
)
from mesosctl.runtime.http.pieces import SharedResponses
from mesosctl.runtime.http.request_bodies import decode_message, read_message, read_records
from mesosctl.runtime.protocol import agent
from mesosctl.runtime.protocol.agent import Call
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import RecordError, Refusal
from mesosctl.runtime.protocol.negotiation import AgentMedia, agent_media

HANDLERS: Mapping[Call.Type, CallHandler] = {
    **make_common_handlers(agent),
    **reads.HANDLERS,
    **nested.HANDLERS,
}
"""The handler for each type of ordinary call. `make_common_handlers` adds the calls that agents share with masters."""
EXECUTOR_CALLS = {*nested.HANDLERS, *nested.STREAMING_HANDLERS}
"""The only calls that an executor may make. All of them concern nested containers."""
_CALLS_WITH_OPTIONAL_ARGUMENTS = frozenset({Call.Type.GET_CONTAINERS, Call.Type.PRUNE_IMAGES})


class AgentOperatorApi:
    def __init__(self, context: AgentContext) -> None:
        self._context = context
        self._shared_responses = SharedResponses()

    def routes(self) -> list[web.RouteDef]:
        return [web.post("/api/v1", self.handle)]

    async def handle(self, request: web.Request) -> web.StreamResponse:
        """Decode, authorize and validate a call, and return its handler's response.

        Raises Refusal, which the server turns into an HTTP error.
        """
        headers = request.headers
        # Work out the encodings (JSON, protobuf or a RecordIO stream) of the request and of the response.
        media = agent_media(
            headers.get(hdrs.CONTENT_TYPE),
            headers.get("Message-Content-Type"),
            headers.get(hdrs.ACCEPT),
            headers.get("Message-Accept"),
        )
        calls = _read_calls(request, media)
        call = await anext(calls, None)
        if call is None:
            raise Refusal(400, "Received EOF while reading request body")

        # `admit_call` notes the call in the audit log, and raises Refusal if the caller may not make it.
        admit_call(request, call, call.type)
        if problem := find_call_problem(call, call.type, _CALLS_WITH_OPTIONAL_ARGUMENTS):
            raise Refusal(400, f"Failed to validate agent::Call: {problem}")

        context = self._context.copy_for_request(request)
        # An executor authenticates with a token that contains its container's id. Other callers have no container id.
        is_executor = bool(context.caller and context.caller.container_id)
        if is_executor and call.type not in EXECUTOR_CALLS:
            raise Refusal(403, "403 Forbidden.")
        if call.type in EXECUTOR_CALLS and (is_executor or context.caller is None):
            # The default executor makes these calls for every health check of a task, and does so anonymously if
            # authentication is off. These calls would flood the audit log. With `is_change=False`, the audit log treats
            # a call as read-only, and records it only if it is refused.
            amend_audit_entry(request, is_change=False)

        streaming_handler = nested.STREAMING_HANDLERS.get(call.type) if call.type else None
        if streaming_handler:
            return await streaming_handler(context, call, StreamingRequest(request, media, rest=calls))

        if media.content is MediaType.RECORDIO:
            raise Refusal(415, f"Streaming 'Content-Type' {media.content} is not supported for {call.type} call")
        if media.accept is MediaType.RECORDIO:
            raise Refusal(406, f"Streaming 'Accept' {media.accept} is not supported for {call.type} call")
        handler = HANDLERS.get(call.type) if call.type else None
        if call.type is None or handler is None:
            raise not_implemented()
        return await respond_to_call(
            request, partial(handler, context, call), media.accept, call.type, self._shared_responses
        )


async def _read_calls(request: web.Request, media: AgentMedia) -> AsyncIterator[Call]:
    """Yield the single call of a request, or each call if the body is a stream. Raises DecodeError and Refusal."""
    # Only a stream has the header Message-Content-Type.
    if media.message_content is None:
        yield await read_message(request, Call, media.content)
        return
    try:
        async for record in read_records(request, media.message_content):
            yield await decode_message(Call, record, media.message_content)
    except RecordError as error:
        raise Refusal(400, str(error)) from None
