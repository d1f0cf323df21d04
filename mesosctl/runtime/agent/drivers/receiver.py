"""Handles the messages of executors on libmesos' driver.

After a restart of its agent, such an executor does not look for the new one: it waits for a message from it. So the
address of each executor is checkpointed.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from msgspec.structs import replace

from mesosctl.runtime.addresses import address_text
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.drivers.stream import ExecutorLink
from mesosctl.runtime.agent.executor_api import ExecutorApi, ExecutorStreams, invalid
from mesosctl.runtime.agent.records import ExecutorAddress, ExecutorRecord, ExecutorState
from mesosctl.runtime.agent.tokens import Tokens, agent_process
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.driver_messages import read_as
from mesosctl.runtime.http.long_messages import prepare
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

_KINDS: tuple[type[WireMessage], ...] = (
    messages.RegisterExecutorMessage,
    messages.ReregisterExecutorMessage,
    messages.StatusUpdateMessage,
    messages.ExecutorToFrameworkMessage,
)
_BY_NAME = {messages.INTERNAL + kind.__name__: kind for kind in _KINDS}
_SENT: tuple[type[WireMessage], ...] = (
    messages.ExecutorRegisteredMessage,
    messages.ExecutorReregisteredMessage,
    messages.RunTaskMessage,
    messages.KillTaskMessage,
    messages.StatusUpdateAcknowledgementMessage,
    messages.FrameworkToExecutorMessage,
)


class ExecutorDrivers:
    """The executors on libmesos' driver. `receive` handles their messages, as soon as the agent has recovered."""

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
        """`requires_tokens`: executors must address the agent by the secret name that it has for each of them."""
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
        """Find the executors of the previous agent, and handle messages."""
        self._recovered.set()
        for _, executor in self._agent.registry.executors():
            if executor.address and executor.state is not ExecutorState.TERMINATED:
                start_one_off(self._reconnect(executor, executor.address))

    async def receive(self, message: Incoming) -> bool:
        await self._recovered.wait()
        for kind in _SENT:
            await prepare(kind, MediaType.PROTOBUF)
        try:
            if (kind_ := _BY_NAME.get(message.name)) is None:
                raise Refusal(404, "Unknown message type")
            await self._handle(message, await read_as(kind_, message.body))
        except (DecodeError, Refusal) as problem:
            text = problem.text if isinstance(problem, Refusal) else problem
            log.warning("Ignoring %s from %s: %s", message.name, message.sender, text)
            return False
        return True

    async def _handle(self, message: Incoming, decoded: WireMessage) -> None:
        types = Call.Type
        match decoded:
            case messages.RegisterExecutorMessage():
                call = Call(decoded.executor_id, decoded.framework_id, types.SUBSCRIBE, subscribe=Call.Subscribe())
                await self._subscribe(message, call, again=False)
            case messages.ReregisterExecutorMessage():
                updates = tuple(Call.Update(_status(update)) for update in decoded.updates)
                subscribe = Call.Subscribe(decoded.tasks, updates)
                call = Call(decoded.executor_id, decoded.framework_id, types.SUBSCRIBE, subscribe=subscribe)
                await self._subscribe(message, call, again=True)
            case messages.StatusUpdateMessage(update=update):
                if update.executor_id is None:
                    raise Refusal(400, "Expecting 'executor_id' to be present")
                changed = Call.Update(_status(update))
                self._perform(message, Call(update.executor_id, update.framework_id, types.UPDATE, update=changed))
            case messages.ExecutorToFrameworkMessage():
                data = Call.Message(decoded.data)
                self._perform(message, Call(decoded.executor_id, decoded.framework_id, types.MESSAGE, message=data))

    async def _subscribe(self, message: Incoming, call: Call, *, again: bool) -> None:
        framework, executor = self._api.find(call)
        self._check(message, executor)
        opened: list[ExecutorLink] = []

        def ended() -> None:
            for stream in opened:
                self._streams.ended(executor.container_id, stream)

        try:
            link = await self._connect(message.sender, message.receiver, ended, secure=message.secure)
        except OSError as error:
            log.warning("Cannot connect to executor %s at %s: %s", executor.id, message.sender, error)
            return
        assert call.subscribe
        assert self._agent.info.id  # it was registered before it launched anything
        stream = ExecutorLink(link, self._agent.info.id, framework, call.executor_id, again=again)
        opened.append(stream)
        self._streams.open(executor.container_id, stream)
        self._agent.located(framework, executor, ExecutorAddress(str(message.sender), message.secure))
        self._agent.subscribed(framework, executor, call.subscribe)

    def _perform(self, message: Incoming, call: Call) -> None:
        if problem := invalid(call):
            raise Refusal(400, problem)
        framework, executor = self._api.find(call)
        self._check(message, executor)
        if executor.address is None or executor.address.pid != str(message.sender):
            raise Refusal(403, f"Executor {executor.id} is not registered there")
        self._api.perform(framework, executor, call)

    def _check(self, message: Incoming, executor: ExecutorRecord) -> None:
        """Raises Refusal (403) if the sender does not know the secret of its executor."""
        if self._requires_tokens and message.receiver != agent_process(self._tokens, executor.container_id):
            self._audit.record(None, message.peer, message.name, executor.id, "refused")
            raise Refusal(403, f"The sender is not executor {executor.id}")

    async def _reconnect(self, executor: ExecutorRecord, address: ExecutorAddress) -> None:
        """Tell an executor that there is a new agent, so that it registers again."""
        assert self._agent.info.id
        try:
            process = agent_process(self._tokens, executor.container_id)
            link = await self._connect(parse_pid(address.pid), process, lambda: None, secure=address.secure)
        except (OSError, ValueError) as error:
            log.warning("Cannot connect to executor %s at %s again: %s", executor.id, address.pid, error)
            return
        link.send(messages.ReconnectExecutorMessage(self._agent.info.id))
        link.close()

    async def _connect(self, to: Pid, process: str, ended: Callable[[], None], *, secure: bool) -> Link:
        """Raises OSError."""
        own = f"{process}@{address_text(self._address.ip, self._address.port)}"
        if secure and self._tls:
            return await connect(to, own, ended, self._tls.context, self._tls.name(self._address.hostname))
        return await connect(to, own, ended)


def _status(update: messages.StatusUpdateContent) -> TaskStatus:
    """Older executors set the uuid and the source outside of the status, or not at all."""
    source = TaskStatus.Source.SOURCE_EXECUTOR
    return replace(update.status, uuid=update.uuid or update.status.uuid, source=source)
