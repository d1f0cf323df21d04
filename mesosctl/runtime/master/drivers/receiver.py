"""Handles the messages of schedulers on libmesos' driver: registration, failover and calls.

A driver does not learn that its connection to the master works in one direction only, nor that a master was restarted.
So the master answers its next call with an error, which ends the driver; its framework then starts a new one.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Callable

from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.logins import WATCH_SECONDS, Logins
from mesosctl.runtime.http.long_messages import prepare
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.libprocess.address import Pid
from mesosctl.runtime.libprocess.dialer import Dialer
from mesosctl.runtime.libprocess.inbox import Incoming
from mesosctl.runtime.libprocess.link import Link
from mesosctl.runtime.master.core import check_call
from mesosctl.runtime.master.drivers.calls import DriverSubscription, read
from mesosctl.runtime.master.drivers.login import DriverLogins
from mesosctl.runtime.master.drivers.stream import DriverStream
from mesosctl.runtime.master.records import Framework
from mesosctl.runtime.master.server import Server
from mesosctl.runtime.master.validation.call_limits import check_limits
from mesosctl.runtime.master.validation.calls import with_principal
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.wire import WireMessage

log = logging.getLogger(__name__)

PROCESS = "master"
_SENT: tuple[type[WireMessage], ...] = (
    messages.FrameworkRegisteredMessage,
    messages.FrameworkReregisteredMessage,
    messages.ResourceOffersMessage,
    messages.RescindResourceOfferMessage,
    messages.StatusUpdateMessage,
    messages.ExecutorToFrameworkMessage,
    messages.LostSlaveMessage,
    messages.ExitedExecutorMessage,
    messages.FrameworkErrorMessage,
)
"""The messages that the master sends to drivers. The codec is prepared for them before the first one."""
_MAX_TELLING = 100
"""Connections that are being opened to report an error. If there are more, drivers get no report."""
_HTTP_ONLY = frozenset({Call.Type.ACKNOWLEDGE_OPERATION_STATUS, Call.Type.RECONCILE_OPERATIONS})
"""Calls whose answers a driver could not read."""


class Drivers:
    """The schedulers on libmesos' driver. `receive` handles their messages."""

    def __init__(
        self,
        server: Server,
        leads: Callable[[], bool],
        dialer: Dialer,
        logins: Logins,
        *,
        audit: AuditLog | None = None,
        requires_login: bool = False,
        is_alone: bool = False,
    ) -> None:
        """`leads`: whether this master is the leader.

        `is_alone`: drivers do not find this master in ZooKeeper.
        """
        self._server = server
        self._master = server.master
        self._leads = leads
        self._dialer = dialer
        self._audit = audit or AuditLog("master")
        self._logins = DriverLogins(dialer, logins, self._audit)
        self._requires_login = requires_login
        self._is_alone = is_alone
        self._streams: dict[Pid, DriverStream] = {}
        self._telling: set[asyncio.Task[None]] = set()

    async def receive(self, message: Incoming) -> bool:
        await self._handle(message)
        return not self._requires_login or self._logins.principal(message) is not None

    async def _handle(self, message: Incoming) -> None:
        if not self._leads():
            log.warning("Ignoring %s from %s: this master is not the leader", message.name, message.sender)
            return
        self._server.guard()
        for kind in _SENT:
            await prepare(kind, MediaType.PROTOBUF)
        try:
            if self._logins.handles(message):
                await self._logins.receive(message)
                return
            match await read(message.name, message.body):
                case DriverSubscription(call, force):
                    await self._subscribe(message, call, force=force)
                case messages.DeactivateFrameworkMessage(framework_id=aborted):
                    if framework := self._framework(message, aborted):
                        self._master.scheduler_aborted(framework)
                case Call() as call:
                    await self._call(message, call)
                case None:
                    log.warning("Ignoring %s from %s: unknown message type", message.name, message.sender)
        except (DecodeError, Refusal) as problem:
            text = problem.text if isinstance(problem, Refusal) else str(problem)
            log.warning("Ignoring %s from %s: %s", message.name, message.sender, text)

    async def _subscribe(self, message: Incoming, call: Call, *, force: bool) -> None:
        assert call.subscribe  # the call is complete
        info, sender = call.subscribe.framework_info, message.sender
        present = self._present(sender)
        if present and call.framework_id is None:
            present.greet(again=False)  # the driver repeats its request until it is answered
            return
        if present and present.framework_id != call.framework_id:
            log.warning("Ignoring framework '%s' at %s: another framework is registered there", info.name, sender)
            return
        principal = self._logins.principal(message)
        if self._requires_login and principal is None:
            self._audit.record(None, message.peer, "SUBSCRIBE", info.name, "refused")
            self._tell(message, info, "Framework is not authenticated")
            return
        try:
            check_limits(call, self._master.state.options.limits)
            call = with_principal(call, principal)
        except Refusal as refusal:
            self._tell(message, info, refusal.text)
            return
        if await self._admits(message, call):
            await self._connect(message, call, info, principal, force=force)

    async def _connect(
        self, message: Incoming, call: Call, info: FrameworkInfo, principal: str | None, *, force: bool
    ) -> None:
        """Open the connection to a driver whose subscription is admitted, and subscribe it."""
        sender = message.sender
        stream_id = str(uuid.uuid4())
        try:
            link = await self._dialer.connect(message, PROCESS, info.hostname, lambda: self._ended(stream_id, sender))
        except OSError as error:
            log.warning("Refusing framework '%s': this master %s", info.name, error)
            return
        known = self._master.state.frameworks.get(call.framework_id.value) if call.framework_id else None
        is_same = known is not None and known.pid == str(sender)
        if known and not (known.recovered or is_same or force):
            self._fail(link, info.name, "Framework failed over")
            return
        if known and (present := self._present(sender)):
            present.replace(known.offers)
        stream = DriverStream(stream_id, link, self._master.state.options.info, again=is_same and not force)
        self._server.schedulers[stream_id] = self._streams[sender] = stream
        self._master.subscribe(stream_id, call, str(sender))
        self._audit.record(principal, message.peer, "SUBSCRIBE", info.name, "done" if link.is_open else "refused")
        if principal:
            self._end_when_revoked(link, info.name, principal)

    def _end_when_revoked(self, link: Link, framework: str, principal: str) -> None:
        if link.is_open and self._logins.is_framework(principal):
            asyncio.get_running_loop().call_later(WATCH_SECONDS, self._end_when_revoked, link, framework, principal)
        elif link.is_open:
            self._fail(link, framework, f"The login '{principal}' was revoked")

    async def _call(self, message: Incoming, call: Call) -> None:
        check_call(call)
        check_limits(call, self._master.state.options.limits)
        if call.type in _HTTP_ONLY:
            raise Refusal(501, f"{call.type} is only supported over HTTP")
        if not await self._admits(message, call):
            return
        is_last = call.type is Call.Type.TEARDOWN
        if not is_last and await self._is_lost(message, call.framework_id):
            return
        if framework := self._framework(message, call.framework_id, is_last=is_last):
            try:
                self._master.call(framework, call)
                if is_last:
                    self._audit.record(self._logins.principal(message), message.peer, "TEARDOWN", framework.id, "done")
            except Refusal as refusal:
                if call.type is not Call.Type.UPDATE_FRAMEWORK:
                    raise
                self._tell(message, framework.info, refusal.text)

    async def _is_lost(self, message: Incoming, framework_id: FrameworkID | None) -> bool:
        """Help a driver that does not know that its master was restarted, which it notices only with ZooKeeper.

        Its framework is subscribed again if agents have reported it. If it is gone, the driver gets an error, and this
        returns True.
        """
        state = self._master.state
        known = framework_id.value if framework_id else ""
        framework = state.frameworks.get(known)
        if framework and framework.recovered:
            if not self._requires_login or self._logins.principal(message):
                again = Call(framework_id, Call.Type.SUBSCRIBE, subscribe=Call.Subscribe(framework.info))
                await self._subscribe(message, again, force=False)
            return False
        removed = state.completed.get(known)
        if removed and removed.pid == str(message.sender):
            self._tell(message, removed.info, "Framework has been removed")
            return True
        if framework is None and removed is None and self._is_alone and not state.recovered:
            self._tell(message, FrameworkInfo(user="", name=known), "Framework disconnected")
            return True
        return False

    def _framework(
        self, message: Incoming, framework_id: FrameworkID | None, *, is_last: bool = False
    ) -> Framework | None:
        """Return the framework whose scheduler has sent a message. Raises Refusal if there is none.

        None: its scheduler does not know that it was disconnected, and gets an error. `is_last`: the driver may have
        closed its connections since it sent the message.
        """
        framework = self._master.state.frameworks.get(framework_id.value if framework_id else "")
        if framework is None:
            raise Refusal(400, "Framework cannot be found")
        principal = self._logins.principal(message)
        if self._requires_login and (principal is None or principal != framework.info.principal):
            self._audit.record(principal, message.peer, message.name, framework.id, "refused")
            raise Refusal(401, "The sender has not logged in")
        if framework.pid != str(message.sender) and not (is_last and framework.recovered):
            raise Refusal(400, f"The sender is not the scheduler of framework {framework.id}")
        stream = self._present(message.sender)
        if is_last or (stream and stream.id == framework.stream):
            return framework
        self._tell(message, framework.info, "Framework disconnected")
        return None

    async def _admits(self, message: Incoming, call: Call) -> bool:
        """Wait for the turn of a call if there are rate limits. If too many are waiting, the driver is ended."""
        try:
            if delay := self._master.delay(call):
                await asyncio.sleep(delay)
        except Refusal as refusal:
            if info := self._master.caller(call):
                self._tell(message, info, refusal.text)
            return False
        return True

    def _tell(self, message: Incoming, info: FrameworkInfo, error: str) -> None:
        """Send an error to a driver that has no link. It ends the driver."""
        if len(self._telling) >= _MAX_TELLING:
            log.warning("Refusing framework '%s' at %s: %s", info.name, message.sender, error)
            return

        async def tell() -> None:
            try:
                self._fail(await self._dialer.connect(message, PROCESS, info.hostname), info.name, error)
            except OSError as unreachable:
                log.warning("Refusing framework '%s': %s. Moreover, this master %s", info.name, error, unreachable)

        task = start_one_off(tell())
        self._telling.add(task)
        task.add_done_callback(self._telling.discard)

    def _fail(self, link: Link, framework: str, error: str) -> None:
        log.warning("Refusing framework '%s' at %s: %s", framework, link.peer, error)
        link.send(messages.FrameworkErrorMessage(message=error))
        link.close()

    def _present(self, sender: Pid) -> DriverStream | None:
        """Return the stream of a driver that is registered."""
        stream = self._streams.get(sender)
        return stream if stream and stream.framework_id and stream.link.is_open else None

    def _ended(self, stream_id: str, sender: Pid) -> None:
        self._server.schedulers.pop(stream_id, None)
        if (stream := self._streams.get(sender)) and stream.id == stream_id:
            del self._streams[sender]
        self._master.scheduler_disconnected(stream_id)
