"""Does the I/O of the Mesos master: serves schedulers and agents over HTTP, and writes the registry.

The master's logic is a state machine, the *core* (`Server.master`, see `core.py`). This module passes the calls of
schedulers and the messages of agents to the core. The core emits *actions*, such as sending an event or storing
records, and this module carries them out.

The routes for operators are in `endpoints.py`.
"""

from __future__ import annotations

import asyncio
import logging
import time
import uuid
from collections.abc import AsyncGenerator, AsyncIterable, Callable
from ipaddress import ip_address
from typing import Protocol

import msgspec
from aiohttp import hdrs, web
from kazoo.exceptions import KazooException

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.background import start_essential, start_one_off
from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.coordination.registry import Changes, DeposedError, MemoryStorage, Storage
from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.audit import amend_audit_entry, log_now
from mesosctl.runtime.http.authentication import permit_of, principal_of
from mesosctl.runtime.http.long_messages import prepare_codec
from mesosctl.runtime.http.request_bodies import read_body, read_message, read_records
from mesosctl.runtime.http.request_limits import AGENT_MESSAGE_LIMITS
from mesosctl.runtime.http.stream import EventStream, RecordStream
from mesosctl.runtime.master.actions import (
    Abort,
    Action,
    CloseAgent,
    CloseScheduler,
    Persist,
    ProbeHost,
    ToAgent,
    ToScheduler,
)
from mesosctl.runtime.master.core import Master, check_call
from mesosctl.runtime.master.host_probe import probe_host
from mesosctl.runtime.master.leadership import abort
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.validation.call_limits import check_limits
from mesosctl.runtime.master.validation.calls import check_principal, fill_in_principal
from mesosctl.runtime.master.validation.permissions import collect_reserved_roles
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import DecodeError, RecordError, Refusal
from mesosctl.runtime.protocol.negotiation import request_media, response_media
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.protocol.wire import WireMessage

log = logging.getLogger(__name__)

STREAM_ID_HEADER = "Mesos-Stream-Id"


class SchedulerStream(Protocol):
    """The connection to a scheduler."""

    def tell(self, event: Event) -> None:
        """Send an event."""

    def close(self) -> None:
        """End the stream after the events that have been sent. Calling this again is harmless."""


class _LineReaderStream(EventStream):
    """Follows each event with a heartbeat, for a scheduler that reads its stream line by line, as mesoshttp does.

    A record does not end with a newline, so such a client sees an event only when the next one arrives. It would answer
    its offers up to a heartbeat interval late, and lose them to other frameworks meanwhile.
    """

    def tell(self, event: WireMessage) -> None:
        super().tell(event)
        super().tell(Event(type=Event.Type.HEARTBEAT))


class Server:
    """Serves the scheduler API and the agent protocol. Must be used in a running event loop."""

    def __init__(self, options: MasterOptions, storage: Storage | None = None) -> None:
        """Create the server and its core.

        `storage` holds the registry, the master's durable records. If `storage` is None, the records are kept only in
        memory.
        """
        self.master = Master(options, LoopClock(), self._carry_out)
        self.storage = storage or MemoryStorage()
        self.guard: Callable[[], None] = lambda: None
        """A callback that exits the process if this master has lost the leadership. It runs before any message is sent.

        The default does nothing. `program.py` installs the real check.
        """

        self.schedulers: dict[str, SchedulerStream] = {}
        """The connections to schedulers, by stream id."""
        self._agents: dict[str, RecordStream] = {}
        self.delegation_keys: dict[str, str | None] = {}
        """Each agent's signing key, by the id of the agent's stream.

        The master uses the key to sign the requests that it forwards to the agent.
        """

        self._agent_encoder = msgspec.json.Encoder()
        self._agent_decoder: msgspec.json.Decoder[agent_protocol.FromAgent] = msgspec.json.Decoder(
            agent_protocol.FromAgent
        )

    def routes(self) -> list[web.RouteDef]:
        return [
            web.post("/api/v1/scheduler", self.handle_scheduler_request),
            web.post(agent_protocol.PATH, self.handle_agent_connection),
        ]

    async def handle_scheduler_request(self, request: web.Request) -> web.StreamResponse:
        """Handle a request to `/api/v1/scheduler`.

        If a call without a stream id is refused, the reason is logged. Such a call is usually a SUBSCRIBE, so the log
        shows why a framework cannot connect.
        """
        try:
            return await self._handle_scheduler_call(request)
        except (Refusal, DecodeError) as problem:
            if STREAM_ID_HEADER not in request.headers:
                text = problem.text if isinstance(problem, Refusal) else problem
                log.warning("Refusing a framework at %s: %.2000s", request.remote, text)
            raise

    async def _handle_scheduler_call(self, request: web.Request) -> web.StreamResponse:
        """Read, check and rate-limit a scheduler's call, and pass it to the core.

        SUBSCRIBE is answered with a stream of events, and this function returns when that stream ends. Any other call
        gets an empty response.
        """
        media = request_media(request.headers.get(hdrs.CONTENT_TYPE))
        call = await read_message(request, Call, media)
        check_call(call)
        # Check the call's size limits. The body has been read already: `read_body` is used here only because it moves
        # the check to a thread if the body is large.
        await read_body(request, lambda _: check_limits(call, self.master.state.options.limits))

        # Calls that add or remove a framework get a description in the audit log.
        if call.subscribe or call.type is Call.Type.TEARDOWN:
            framework_id = call.framework_id.value if call.framework_id else ""
            name = call.subscribe.framework_info.name if call.subscribe else ""
            amend_audit_entry(request, str(call.type), f"{name} {framework_id}".strip(), is_change=True)

        caller = principal_of(request)
        principal = caller.name if caller else None
        call = fill_in_principal(call, principal)
        if delay := self.master.delay(call):
            await asyncio.sleep(delay)

        stream_id = request.headers.get(STREAM_ID_HEADER)
        if call.type is not Call.Type.SUBSCRIBE:
            framework = self.master.find_framework_for_call(call, stream_id)
            check_principal(framework.info, principal)
            status = self.master.handle_call(framework, call)
            # Let the event loop run once. The call may have queued messages to agents, and these should be sent before
            # the response.
            await asyncio.sleep(0)
            return empty_response(status)

        response_type = response_media(request.headers.get(hdrs.ACCEPT))
        if stream_id is not None:
            raise Refusal(400, f"Subscribe calls should not include the '{STREAM_ID_HEADER}' header")
        await prepare_codec(Event, response_type)

        may_read_lines = request.headers.get(hdrs.USER_AGENT, "").startswith("python-requests/")
        stream = _LineReaderStream(response_type) if may_read_lines else EventStream(response_type)
        stream_id = str(uuid.uuid4())
        self.schedulers[stream_id] = stream
        self.master.subscribe(stream_id, call)
        # Write the audit entry now, instead of when the stream ends. If the core has refused the call, it has closed
        # the stream.
        log_now(request, "refused" if stream.records.closed else "done")
        try:
            return await stream.records.run(request, {hdrs.CONTENT_TYPE: response_type, STREAM_ID_HEADER: stream_id})
        finally:
            del self.schedulers[stream_id]
            self.master.on_scheduler_disconnected(stream_id)

    async def handle_agent_connection(self, request: web.Request) -> web.StreamResponse:
        """Serve an agent's connection until it ends.

        The request's body is a stream of the agent's messages, and must begin with the agent's registration. The
        response is the stream of the master's messages to the agent.
        """
        messages = self._read_agent_messages(request)
        try:
            register = await anext(messages, None)
        except Refusal as refusal:
            log.error("Refusing the agent at %s: %s", request.remote, refusal.text)
            raise
        except agent_protocol.IncompatibleError as error:
            log.error("Refusing the agent at %s: %s", request.remote, error)
            raise Refusal(400, str(error)) from None
        except (RecordError, msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise Refusal(400, f"Failed to read a message from an agent: {error}") from None
        if not isinstance(register, agent_protocol.Register):
            raise Refusal(400, "An agent has to register first")

        amend_audit_entry(request, "REGISTER_AGENT", register.agent.hostname, is_change=True)
        self._authorize_agent(permit_of(request), register.agent, request.remote)

        stream_id, stream = str(uuid.uuid4()), RecordStream()
        self._agents[stream_id] = stream
        self.delegation_keys[stream_id] = register.delegation_key
        self.master.register_agent(stream_id, request.remote or "", register)
        log_now(request, "failed" if stream.closed else "done")

        listener = start_one_off(self._listen(stream_id, stream, messages))
        try:
            return await stream.run(request, {hdrs.CONTENT_TYPE: MediaType.JSON})
        finally:
            listener.cancel()
            del self._agents[stream_id], self.delegation_keys[stream_id]
            self.master.on_agent_disconnected(stream_id)

    def _authorize_agent(self, permit: Permit, agent: AgentInfo, peer: str | None) -> None:
        """Raise Refusal (403) unless the request's credentials allow this agent to register.

        `permit` tells what the credentials allow. The credentials must also allow reserving resources for the roles of
        the agent's static reservations. Credentials that were issued for one host are valid only for an agent with that
        host's name. `peer` is the address from which the agent connects.
        """
        permit.require("register_agents")
        permit.require("reserve_resources", collect_reserved_roles(agent.resources))
        if permit.login and permit.login.host:
            # If the master knows this agent id, also check the host name that is stored for the id. Otherwise a host
            # could take over another agent's tasks by sending that agent's id.
            known_agent = self.master.find_known_agent(agent.id.value) if agent.id else None
            if known_agent and peer == known_agent.ip and not ip_address(known_agent.ip).is_loopback:
                # The agent connects from its old address, so it is the same machine. The machine may have been renamed,
                # so its old name is not checked.
                known_agent = None

            hostnames = [agent.hostname]
            if known_agent:
                hostnames.append(known_agent.info.hostname)
            for hostname in hostnames:
                if hostname.lower() != permit.login.host.lower():
                    raise permit.make_refusal(f"register as '{hostname}', only as '{permit.login.host}'")

    async def _read_agent_messages(self, request: web.Request) -> AsyncGenerator[agent_protocol.FromAgent, None]:
        """Yield the messages in the body of an agent's request as they arrive.

        Raises IncompatibleError if the first message shows an incompatible agent, msgspec.MsgspecError or
        UnicodeDecodeError for a malformed message, and the errors of `read_records`.
        """
        is_first = True
        async for record in read_records(request, MediaType.JSON, AGENT_MESSAGE_LIMITS):
            if is_first:
                agent_protocol.check_agent_protocol_version(record)
                is_first = False
            yield self._agent_decoder.decode(record)

    async def _listen(
        self, stream_id: str, stream: RecordStream, messages: AsyncIterable[agent_protocol.FromAgent]
    ) -> None:
        """Pass the messages of a registered agent to the core. An invalid message closes the connection."""
        try:
            async for message in messages:
                self.guard()
                self.master.handle_agent_message(stream_id, message)
        except Refusal as refusal:
            log.warning("Closing the connection of an agent: %s", refusal.text)
        except (RecordError, msgspec.MsgspecError, UnicodeDecodeError, OSError, web.RequestPayloadError) as error:
            log.warning("Closing the connection of an agent: %s", str(error) or type(error).__name__)
        finally:
            stream.close()

    def close(self) -> None:
        """Close all streams, so that clients look for the leading master again."""
        for scheduler in [*self.schedulers.values()]:
            scheduler.close()
        for agent in self._agents.values():
            agent.close()

    def _carry_out(self, action: Action) -> None:
        """Perform an action that the core has emitted. A message for a stream that has already closed is dropped."""
        self.guard()
        match action:
            case ToScheduler(stream_id, event):
                if scheduler := self.schedulers.get(stream_id):
                    scheduler.tell(event)
            case CloseScheduler(stream_id):
                if scheduler := self.schedulers.get(stream_id):
                    scheduler.close()
            case ToAgent(stream_id, message):
                if agent := self._agents.get(stream_id):
                    agent.send(self._agent_encoder.encode(message))
            case CloseAgent(stream_id):
                if agent := self._agents.get(stream_id):
                    agent.close()
            case ProbeHost():
                start_one_off(self._probe(action))
            case Abort(reason):
                abort(reason)
            case Persist(changes):
                # All later writes wait for this write, so a silent failure would block the master forever.
                # `start_essential` makes the master exit if the task fails.
                start_essential(self._persist(changes))

    async def _probe(self, probe: ProbeHost) -> None:
        """Test whether an agent's host is running, and report the result to the core."""
        stream = self._agents.get(probe.stream or "")
        answer = await probe_host(probe.ip, probe.port, stream.transport if stream else None)
        self.master.on_host_probed(probe.agent_id, answer)

    async def _persist(self, changes: Changes) -> None:
        """Write a batch of changes to the registry, and tell the core. Exit if the write fails or times out."""
        began = time.monotonic()
        try:
            async with asyncio.timeout(self.master.state.options.registry_store_timeout):
                await self.storage.apply(changes)
            self.master.state.timings.store.add(time.monotonic() - began)
        except (DeposedError, OSError, KazooException) as error:
            abort(f"Cannot write the registry: {error!r}")

        self.guard()
        self.master.on_persisted()
