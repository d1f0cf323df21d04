"""Receives the messages of executors that use the libmesos driver, and turns them into calls of the executor API.

These executors talk to the agent over libprocess, the older transport of Mesos. Each side opens its own connection for
sending.

When the agent restarts, such an executor does not reconnect by itself, but waits for a message from the restarted
agent. The agent therefore stores the address of each executor on disk.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from msgspec.structs import replace

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.drivers.stream import ExecutorLink
from mesosctl.runtime.agent.executor_api import ExecutorApi, ExecutorStreams, find_call_error
from mesosctl.runtime.agent.records import ExecutorAddress, ExecutorRecord
from mesosctl.runtime.agent.tokens import Tokens, get_agent_process_name
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.long_messages import prepare_codec
from mesosctl.runtime.http.request_bodies import decode_message
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.libprocess.address import Pid, parse_pid
from mesosctl.runtime.libprocess.inbox import Incoming
from mesosctl.runtime.libprocess.link import Link, connect
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.protocol.executor import Call
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.runtime.protocol.wire import WireMessage
from mesosctl.runtime.server_address import ServerAddress
from mesosctl.runtime.tls import Client

log = logging.getLogger(__name__)

_RECEIVED_TYPES: tuple[type[WireMessage], ...] = (
    messages.RegisterExecutorMessage,
    messages.ReregisterExecutorMessage,
    messages.StatusUpdateMessage,
    messages.ExecutorToFrameworkMessage,
)
_RECEIVED_TYPES_BY_NAME = {messages.INTERNAL + kind.__name__: kind for kind in _RECEIVED_TYPES}
_SENT_TYPES: tuple[type[WireMessage], ...] = (
    messages.ExecutorRegisteredMessage,
    messages.ExecutorReregisteredMessage,
    messages.RunTaskMessage,
    messages.KillTaskMessage,
    messages.StatusUpdateAcknowledgementMessage,
    messages.FrameworkToExecutorMessage,
)


class ExecutorDrivers:
    """The agent's endpoint for all executors that use the libmesos driver."""

    def __init__(
        self,
        agent: Agent,
        api: ExecutorApi,
        streams: ExecutorStreams,
        address: ServerAddress,
        tls: Client | None = None,
        tokens: Tokens | None = None,
        *,
        requires_tokens: bool = False,
        audit: AuditLog | None = None,
    ) -> None:
        """Create the endpoint. With `requires_tokens`, each executor must prove who it is.

        libprocess messages carry no credentials, so the agent's own address serves as a password. Each executor is
        given an address `NAME@ip:port` with a different, secret NAME, which `tokens` derives from the container's id. A
        message is accepted only if it was sent to the right NAME.
        """
        self._agent = agent
        self._api = api
        self._streams = streams
        self._address = address
        self._tls = tls
        self._tokens = tokens
        self._requires_tokens = requires_tokens
        self._audit = audit or AuditLog("agent")
        self._recovered = asyncio.Event()

    def start(self) -> None:
        """Start handling messages, and contact the executors that were running before the agent restarted."""
        self._recovered.set()
        for _, executor in self._agent.registry.list_live_executors():
            if executor.address:
                start_one_off(self._reconnect(executor, executor.address))

    async def receive(self, message: Incoming) -> bool:
        """Handle one message of an executor. Return False if the message was invalid or refused.

        After a restart, messages wait here until the agent has recovered its state and has called `start`.
        """
        await self._recovered.wait()
        # The encoder for a type of message is built on first use, which is slow. Build the encoders in a thread now, so
        # that sending an answer does not block the event loop.
        for sent_type in _SENT_TYPES:
            await prepare_codec(sent_type, MediaType.PROTOBUF)

        try:
            if (received_type := _RECEIVED_TYPES_BY_NAME.get(message.name)) is None:
                raise Refusal(404, "Unknown message type")
            await self._handle(message, await decode_message(received_type, message.body))
        except (DecodeError, Refusal) as error:
            text = error.text if isinstance(error, Refusal) else error
            log.warning("Ignoring %s from %s: %s", message.name, message.sender, text)
            return False
        return True

    async def _handle(self, message: Incoming, decoded: WireMessage) -> None:
        """Translate a decoded message into the equivalent call of the executor API, and carry it out."""
        call_types = Call.Type
        match decoded:
            case messages.RegisterExecutorMessage():
                call = Call(decoded.executor_id, decoded.framework_id, call_types.SUBSCRIBE, subscribe=Call.Subscribe())
                await self._subscribe(message, call, is_reregistration=False)
            case messages.ReregisterExecutorMessage():
                updates = tuple(Call.Update(_extract_status(update)) for update in decoded.updates)
                subscribe = Call.Subscribe(decoded.tasks, updates)
                call = Call(decoded.executor_id, decoded.framework_id, call_types.SUBSCRIBE, subscribe=subscribe)
                await self._subscribe(message, call, is_reregistration=True)
            case messages.StatusUpdateMessage(update=update):
                if update.executor_id is None:
                    raise Refusal(400, "Expecting 'executor_id' to be present")
                update_call = Call.Update(_extract_status(update))
                self._perform_call(
                    message, Call(update.executor_id, update.framework_id, call_types.UPDATE, update=update_call)
                )
            case messages.ExecutorToFrameworkMessage():
                data = Call.Message(decoded.data)
                self._perform_call(
                    message, Call(decoded.executor_id, decoded.framework_id, call_types.MESSAGE, message=data)
                )

    async def _subscribe(self, message: Incoming, call: Call, *, is_reregistration: bool) -> None:
        """Register an executor: connect back to it, and send the executor's events over that connection.

        `is_reregistration` is True if the executor had already registered before the agent restarted. A failure to
        connect is only logged.
        """
        framework, executor = self._api.find_executor(call)
        self._authenticate(message, executor)

        # `on_disconnect` needs the stream, but must be passed to `_connect` before the stream exists. So the stream is
        # added to this list later.
        opened_streams: list[ExecutorLink] = []

        def on_disconnect() -> None:
            for stream in opened_streams:
                self._streams.forget_stream(executor.container_id, stream)

        try:
            link = await self._connect(message.sender, message.receiver, on_disconnect, secure=message.secure)
        except OSError as error:
            log.warning("Cannot connect to executor %s at %s: %s", executor.id, message.sender, error)
            return

        assert call.subscribe
        assert self._agent.info.id  # the agent registers with the master before it launches any executor
        stream = ExecutorLink(
            link, self._agent.info.id, framework, call.executor_id, is_reregistration=is_reregistration
        )
        opened_streams.append(stream)
        self._streams.open(executor.container_id, stream)
        self._agent.record_executor_address(framework, executor, ExecutorAddress(str(message.sender), message.secure))
        self._agent.on_executor_subscribed(framework, executor, call.subscribe)

    def _perform_call(self, message: Incoming, call: Call) -> None:
        """Carry out a call of a registered executor.

        Raises Refusal if the call is invalid or does not come from the address at which the executor registered.
        """
        if problem := find_call_error(call):
            raise Refusal(400, problem)
        framework, executor = self._api.find_executor(call)
        self._authenticate(message, executor)
        if executor.address is None or executor.address.pid != str(message.sender):
            raise Refusal(403, f"Executor {executor.id} is not registered there")
        self._api.perform_call(framework, executor, call)

    def _authenticate(self, message: Incoming, executor: ExecutorRecord) -> None:
        """Check that a message really comes from this executor, if `requires_tokens` is set.

        The message must be addressed to the secret NAME that only this executor was told (see `__init__`). If the check
        fails, write a record to the audit log, and raise Refusal (403).
        """
        if self._requires_tokens and message.receiver != get_agent_process_name(self._tokens, executor.container_id):
            self._audit.record(None, message.peer, message.name, executor.id, "refused")
            raise Refusal(403, f"The sender is not executor {executor.id}")

    async def _reconnect(self, executor: ExecutorRecord, address: ExecutorAddress) -> None:
        """Tell an executor that the agent has restarted, so that the executor registers again."""
        assert self._agent.info.id
        try:
            agent_name = get_agent_process_name(self._tokens, executor.container_id)
            link = await self._connect(parse_pid(address.pid), agent_name, lambda: None, secure=address.secure)
        except (OSError, ValueError) as error:
            log.warning("Cannot connect to executor %s at %s again: %s", executor.id, address.pid, error)
            return
        link.send(messages.ReconnectExecutorMessage(self._agent.info.id))
        link.close()

    async def _connect(self, to: Pid, agent_name: str, on_disconnect: Callable[[], None], *, secure: bool) -> Link:
        """Open a connection to the executor at the address `to`. Raises OSError.

        The agent's messages will have the sender `AGENT_NAME@ip:port`. `on_disconnect` is called when the connection
        closes.
        """
        agent_address = f"{agent_name}@{format_host_and_port(self._address.ip, self._address.port)}"
        if secure and self._tls:
            expected_name = self._tls.choose_expected_name(self._address.hostname)
            return await connect(to, agent_address, on_disconnect, self._tls.context, expected_name)
        return await connect(to, agent_address, on_disconnect)


def _extract_status(update: messages.StatusUpdateContent) -> TaskStatus:
    """Return the task status of an update, with the fields `uuid` and `source` filled in.

    Older executors put the uuid into the update instead of the status, and may not set the source at all.
    """
    source = TaskStatus.Source.SOURCE_EXECUTOR
    return replace(update.status, uuid=update.uuid or update.status.uuid, source=source)
