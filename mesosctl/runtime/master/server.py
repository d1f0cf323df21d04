"""Runs the state machine of `core` on the event loop: serves `/api/v1/scheduler` and the agents, and carries out the
core's actions."""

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
from mesosctl.runtime.http.audit import describe, log_now
from mesosctl.runtime.http.authentication import permit_of, principal_of
from mesosctl.runtime.http.long_messages import prepare
from mesosctl.runtime.http.request_bodies import read_body, read_message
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
from mesosctl.runtime.master.host_probe import probe
from mesosctl.runtime.master.leadership import abort
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.validation.call_limits import check_limits
from mesosctl.runtime.master.validation.calls import check_principal, with_principal
from mesosctl.runtime.master.validation.permissions import static_roles
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import DecodeError, RecordError, Refusal
from mesosctl.runtime.protocol.negotiation import request_media, response_media
from mesosctl.runtime.protocol.recordio import RecordDecoder
from mesosctl.runtime.protocol.scheduler import Call, Event

log = logging.getLogger(__name__)

STREAM_ID = "Mesos-Stream-Id"
MAX_RECORD_BYTES = 128 * 2**20
"""The limit for a message of an agent, which registers with all that it runs and remembers."""


class SchedulerStream(Protocol):
    """The connection to a scheduler."""

    def tell(self, event: Event) -> None:
        """Send an event."""

    def close(self) -> None:
        """End the stream after what was sent. May be repeated."""


class Server:
    """Serves the scheduler API and the agent protocol. Must be used in a running event loop."""

    def __init__(self, options: MasterOptions, storage: Storage | None = None) -> None:
        """`storage`: that of the registry. None: it is only kept in memory."""
        self.master = Master(options, LoopClock(), self._carry_out)
        self.storage = storage or MemoryStorage()
        self.guard: Callable[[], None] = lambda: None
        """Called before any message is sent."""
        self.schedulers: dict[str, SchedulerStream] = {}
        """By the ids of streams that the master knows."""
        self._agents: dict[str, RecordStream] = {}
        self.delegation_keys: dict[str, str | None] = {}
        """By the ids of the agents' streams."""
        self._to_agent = msgspec.json.Encoder()
        self._from_agent: msgspec.json.Decoder[agent_protocol.FromAgent] = msgspec.json.Decoder(
            agent_protocol.FromAgent
        )

    def routes(self) -> list[web.RouteDef]:
        return [web.post("/api/v1/scheduler", self.scheduler), web.post(agent_protocol.PATH, self.agent)]

    async def scheduler(self, request: web.Request) -> web.StreamResponse:
        try:
            return await self._scheduler(request)
        except (Refusal, DecodeError) as problem:
            if STREAM_ID not in request.headers:
                text = problem.text if isinstance(problem, Refusal) else problem
                log.warning("Refusing a framework at %s: %s", request.remote, text)
            raise

    async def _scheduler(self, request: web.Request) -> web.StreamResponse:
        media = request_media(request.headers.get(hdrs.CONTENT_TYPE))
        call = await read_message(request, Call, media)
        check_call(call)
        await read_body(request, lambda _: check_limits(call, self.master.state.options.limits))
        if call.subscribe or call.type is Call.Type.TEARDOWN:
            framework_id = call.framework_id.value if call.framework_id else ""
            name = call.subscribe.framework_info.name if call.subscribe else ""
            describe(request, str(call.type), f"{name} {framework_id}".strip(), changes=True)
        caller = principal_of(request)
        principal = caller.name if caller else None
        call = with_principal(call, principal)
        if delay := self.master.delay(call):
            await asyncio.sleep(delay)
        stream_id = request.headers.get(STREAM_ID)
        if call.type is not Call.Type.SUBSCRIBE:
            framework = self.master.framework_for(call, stream_id)
            check_principal(framework.info, principal)
            status = self.master.call(framework, call)
            await asyncio.sleep(0)  # messages that it caused to agents are sent before the answer
            return empty_response(status)
        accepted = response_media(request.headers.get(hdrs.ACCEPT))
        if stream_id is not None:
            raise Refusal(400, f"Subscribe calls should not include the '{STREAM_ID}' header")
        await prepare(Event, accepted)
        stream_id, stream = str(uuid.uuid4()), EventStream(accepted)
        self.schedulers[stream_id] = stream
        self.master.subscribe(stream_id, call)
        log_now(request, "refused" if stream.records.closed else "done")
        try:
            return await stream.records.run(request, {hdrs.CONTENT_TYPE: accepted, STREAM_ID: stream_id})
        finally:
            del self.schedulers[stream_id]
            self.master.scheduler_disconnected(stream_id)

    async def agent(self, request: web.Request) -> web.StreamResponse:
        messages = self._messages(request)
        try:
            register = await anext(messages, None)
        except agent_protocol.IncompatibleError as error:
            log.error("Refusing the agent at %s: %s", request.remote, error)
            raise Refusal(400, str(error)) from None
        except (RecordError, msgspec.MsgspecError) as error:
            raise Refusal(400, f"Failed to read a message from an agent: {error}") from None
        if not isinstance(register, agent_protocol.Register):
            raise Refusal(400, "An agent has to register first")
        describe(request, "REGISTER_AGENT", register.agent.hostname, changes=True)
        self._authorize_agent(permit_of(request), register.agent, request.remote)
        stream_id, stream = str(uuid.uuid4()), RecordStream()
        self._agents[stream_id] = stream
        self.delegation_keys[stream_id] = register.delegation_key
        self.master.register_agent(stream_id, request.remote or "", register)
        log_now(request, "failed" if stream.closed else "done")
        listening = start_one_off(self._listen(stream_id, stream, messages))
        try:
            return await stream.run(request, {hdrs.CONTENT_TYPE: MediaType.JSON})
        finally:
            listening.cancel()
            del self._agents[stream_id], self.delegation_keys[stream_id]
            self.master.agent_disconnected(stream_id)

    def _authorize_agent(self, permit: Permit, agent: AgentInfo, peer: str | None) -> None:
        """`peer` is the address that it connects from. Raises Refusal (403)."""
        permit.require("register_agents")
        permit.require("reserve_resources", static_roles(agent.resources))
        if permit.login and permit.login.host:
            # With another agent's id it would take over that agent's tasks.
            known = self.master.known_agent(agent.id.value) if agent.id else None
            if known and peer == known.ip and not ip_address(known.ip).is_loopback:
                known = None  # it is the same machine, so it may have been renamed
            for hostname in (agent.hostname, *([known.info.hostname] if known else [])):
                if hostname.lower() != permit.login.host.lower():
                    raise permit.refusal(f"register as '{hostname}', only as '{permit.login.host}'")

    async def _messages(self, request: web.Request) -> AsyncGenerator[agent_protocol.FromAgent, None]:
        """Read the messages of an agent.

        Raises IncompatibleError for the first one, RecordError, msgspec.MsgspecError, and OSError or
        RequestPayloadError if the agent is gone.
        """
        records = RecordDecoder(MAX_RECORD_BYTES)
        is_first = True
        async for chunk in request.content.iter_any():
            for record in records.feed(chunk):
                if is_first:
                    agent_protocol.check_agent(record)
                    is_first = False
                yield self._from_agent.decode(record)

    async def _listen(
        self, stream_id: str, stream: RecordStream, messages: AsyncIterable[agent_protocol.FromAgent]
    ) -> None:
        """Handle the messages of a registered agent. An invalid one closes its connection."""
        try:
            async for message in messages:
                self.guard()
                self.master.agent_message(stream_id, message)
        except Refusal as refusal:
            log.warning("Closing the connection of an agent: %s", refusal.text)
        except (RecordError, msgspec.MsgspecError, OSError, web.RequestPayloadError) as error:
            log.warning("Closing the connection of an agent: %s", error or type(error).__name__)
        finally:
            stream.close()

    def close(self) -> None:
        """Close all streams, so that clients look for the leading master again."""
        for scheduler in [*self.schedulers.values()]:
            scheduler.close()
        for agent in self._agents.values():
            agent.close()

    def _carry_out(self, action: Action) -> None:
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
                    agent.send(self._to_agent.encode(message))
            case CloseAgent(stream_id):
                if agent := self._agents.get(stream_id):
                    agent.close()
            case ProbeHost():
                start_one_off(self._probe(action))
            case Abort(reason):
                abort(reason)
            case Persist(changes):
                start_essential(self._persist(changes))  # all later writes wait for this one

    async def _probe(self, host: ProbeHost) -> None:
        stream = self._agents.get(host.stream or "")
        answer = await probe(host.ip, host.port, stream.transport if stream else None)
        self.master.host_probed(host.agent_id, answer)

    async def _persist(self, changes: Changes) -> None:
        began = time.monotonic()
        try:
            async with asyncio.timeout(self.master.state.options.registry_store_timeout):
                await self.storage.apply(changes)
            self.master.state.timings.store.add(time.monotonic() - began)
        except (DeposedError, OSError, KazooException) as error:
            abort(f"Cannot write the registry: {error!r}")
        self.guard()
        self.master.persisted()
