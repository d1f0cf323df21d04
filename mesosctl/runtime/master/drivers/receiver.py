"""Handles the messages that the Mesos master gets from schedulers that use libmesos' driver.

This module checks each message of a driver, and passes it to the master's core (the state machine) as a call of the
HTTP scheduler API.

The driver's protocol uses two one-way connections. The driver opens the first, and sends its messages on it. The master
opens the second, the *link*, to the driver's address (`Pid`). A `DriverStream` sends the events of one subscription
over a link.

A driver can be disconnected without noticing. This happens if only the link breaks. It also happens if the master
restarts, and the driver does not use ZooKeeper to follow the master. The master may then answer the driver's next call
with an error message. Any error message stops a driver, and the scheduler can then start a new driver.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Callable

from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.logins import WATCH_SECONDS, Logins
from mesosctl.runtime.http.long_messages import prepare_codec
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.libprocess.address import Pid
from mesosctl.runtime.libprocess.dialer import Dialer
from mesosctl.runtime.libprocess.inbox import Incoming
from mesosctl.runtime.libprocess.link import Link
from mesosctl.runtime.master.core import check_call
from mesosctl.runtime.master.drivers.calls import DriverSubscription, read_driver_message
from mesosctl.runtime.master.drivers.login import DriverLogins
from mesosctl.runtime.master.drivers.stream import DriverStream
from mesosctl.runtime.master.records import Framework
from mesosctl.runtime.master.server import Server
from mesosctl.runtime.master.validation.call_limits import check_limits
from mesosctl.runtime.master.validation.calls import fill_in_principal
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.wire import WireMessage

log = logging.getLogger(__name__)

MASTER_PROCESS_ID = "master"
"""The id in the master's address, `master@ip:port`."""
_SENT_MESSAGE_TYPES: tuple[type[WireMessage], ...] = (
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
"""The types of message that the master sends to drivers. Their protobuf codecs are prepared in advance."""
_MAX_ERROR_REPORTS = 100
"""How many errors may be on their way to drivers at once. Each needs its own connection.

Further errors are only logged.
"""
_HTTP_ONLY = frozenset({Call.Type.ACKNOWLEDGE_OPERATION_STATUS, Call.Type.RECONCILE_OPERATIONS})
"""The calls that only the HTTP API supports, because a driver could not read their answers."""


class Drivers:
    """Serves the schedulers that use libmesos' driver. `receive` handles their messages."""

    def __init__(
        self,
        server: Server,
        is_leader: Callable[[], bool],
        dialer: Dialer,
        logins: Logins,
        *,
        audit: AuditLog | None = None,
        requires_login: bool = False,
        is_alone: bool = False,
    ) -> None:
        """Create the handler. `is_leader` returns whether this master is the leader.

        Set `is_alone` if this is the only master, so that drivers connect to it directly and do not use ZooKeeper.
        """
        self._server = server
        self._master = server.master
        self._is_leader = is_leader
        self._dialer = dialer
        self._audit = audit or AuditLog("master")
        self._logins = DriverLogins(dialer, logins, self._audit)
        self._requires_login = requires_login
        self._is_only_master = is_alone
        self._streams: dict[Pid, DriverStream] = {}
        self._error_reports: set[asyncio.Task[None]] = set()

    async def receive(self, message: Incoming) -> bool:
        """Handle a message from a driver. Return True if the sender is authenticated, or no login is required."""
        await self._handle(message)
        return not self._requires_login or self._logins.find_principal(message) is not None

    async def _handle(self, message: Incoming) -> None:
        """Decode a message and handle it as a login step, a registration, a deactivation or a call.

        A message that is malformed or refused is logged and ignored, because the protocol has no way to answer it.
        """
        if not self._is_leader():
            log.warning("Ignoring %s from %s: this master is not the leader", message.name, message.sender)
            return

        self._server.guard()  # Exits the process if this master has lost the leadership.
        for kind in _SENT_MESSAGE_TYPES:
            await prepare_codec(kind, MediaType.PROTOBUF)

        try:
            if self._logins.handles(message):
                await self._logins.receive(message)
                return
            match await read_driver_message(message.name, message.body):
                case DriverSubscription(call, force):
                    await self._subscribe(message, call, force=force)
                case messages.DeactivateFrameworkMessage(framework_id=framework_id):
                    if framework := self._find_senders_framework(message, framework_id):
                        self._master.on_scheduler_aborted(framework)
                case Call() as call:
                    await self._handle_call(message, call)
                case None:
                    log.warning("Ignoring %s from %s: unknown message type", message.name, message.sender)
        except (DecodeError, Refusal) as problem:
            text = problem.text if isinstance(problem, Refusal) else str(problem)
            log.warning("Ignoring %s from %s: %s", message.name, message.sender, text)

    async def _subscribe(self, message: Incoming, call: Call, *, force: bool) -> None:
        """Handle a driver's registration: check the credentials and the limits, and then connect to the driver.

        A driver that fails the checks gets an error message.
        """
        # Every SUBSCRIBE call that is built for a driver has this field.
        assert call.subscribe
        info, sender = call.subscribe.framework_info, message.sender

        current_stream = self._find_open_stream(sender)
        if current_stream and call.framework_id is None:
            # The driver is already registered. It repeats its request until an answer arrives, so only repeat the
            # answer.
            current_stream.send_registered(again=False)
            return
        if current_stream and current_stream.framework_id != call.framework_id:
            log.warning("Ignoring framework '%s' at %s: another framework is registered there", info.name, sender)
            return

        principal = self._logins.find_principal(message)
        if self._requires_login and principal is None:
            self._audit.record(None, message.peer, "SUBSCRIBE", info.name, "refused")
            self._report_error(message, info, "Framework is not authenticated")
            return

        try:
            check_limits(call, self._master.state.options.limits)
            call = fill_in_principal(call, principal)
        except Refusal as refusal:
            self._report_error(message, info, refusal.text)
            return

        if await self._wait_for_rate_limit(message, call):
            await self._connect_and_subscribe(message, call, info, principal, force=force)

    async def _connect_and_subscribe(
        self, message: Incoming, call: Call, info: FrameworkInfo, principal: str | None, *, force: bool
    ) -> None:
        """Open the link to a driver whose registration has passed the checks, and subscribe its framework.

        If the framework belongs to another scheduler, the driver takes it over only if `force` is set. Otherwise the
        driver gets an error.
        """
        sender = message.sender
        stream_id = str(uuid.uuid4())
        try:
            link = await self._dialer.connect(
                message, MASTER_PROCESS_ID, info.hostname, lambda: self._on_link_closed(stream_id, sender)
            )
        except OSError as error:
            log.warning("Refusing framework '%s': this master %s", info.name, error)
            return

        existing = self._master.state.frameworks.get(call.framework_id.value) if call.framework_id else None
        is_same_scheduler = existing is not None and existing.pid == str(sender)
        belongs_to_other_scheduler = existing is not None and not existing.recovered and not is_same_scheduler
        if belongs_to_other_scheduler and not force:
            self._close_with_error(link, info.name, "Framework failed over")
            return

        # The driver is subscribing again while its old link is still open. `retire` rescinds the old offers, and makes
        # the old stream send nothing more.
        if existing and (current_stream := self._find_open_stream(sender)):
            current_stream.retire(existing.offers)
        is_reregistration = is_same_scheduler and not force
        stream = DriverStream(stream_id, link, self._master.state.options.info, again=is_reregistration)
        self._server.schedulers[stream_id] = stream
        self._streams[sender] = stream
        self._master.subscribe(stream_id, call, str(sender))

        # The master's core closes the link if it refuses the subscription.
        self._audit.record(principal, message.peer, "SUBSCRIBE", info.name, "done" if link.is_open else "refused")
        if principal:
            self._stop_driver_when_revoked(link, info.name, principal)

    def _stop_driver_when_revoked(self, link: Link, framework_name: str, principal: str) -> None:
        """Stop the driver if its principal has lost the right to run frameworks, and otherwise check again later.

        The checks repeat every `WATCH_SECONDS` while the link is open.
        """
        if link.is_open and self._logins.may_register_framework(principal):
            asyncio.get_running_loop().call_later(
                WATCH_SECONDS, self._stop_driver_when_revoked, link, framework_name, principal
            )
        elif link.is_open:
            self._close_with_error(link, framework_name, f"The login '{principal}' was revoked")

    async def _handle_call(self, message: Incoming, call: Call) -> None:
        """Check a driver's call other than SUBSCRIBE, and pass it to the master's core.

        Raises Refusal if the call is invalid.
        """
        check_call(call)
        check_limits(call, self._master.state.options.limits)
        if call.type in _HTTP_ONLY:
            raise Refusal(501, f"{call.type} is only supported over HTTP")

        if not await self._wait_for_rate_limit(message, call):
            return

        is_teardown = call.type is Call.Type.TEARDOWN
        if not is_teardown and await self._handle_lost_framework(message, call.framework_id):
            return

        if framework := self._find_senders_framework(message, call.framework_id, is_last=is_teardown):
            try:
                self._master.handle_call(framework, call)
                if is_teardown:
                    self._audit.record(
                        self._logins.find_principal(message), message.peer, "TEARDOWN", framework.id, "done"
                    )
            except Refusal as refusal:
                # An invalid UPDATE_FRAMEWORK stops the driver. Other refusals are only logged.
                if call.type is not Call.Type.UPDATE_FRAMEWORK:
                    raise
                self._report_error(message, framework.info, refusal.text)

    async def _handle_lost_framework(self, message: Incoming, framework_id: FrameworkID | None) -> bool:
        """Handle a call for a framework that this master may no longer have. Return True if the call must be dropped.

        A driver without ZooKeeper does not notice a restart of the master, and keeps sending calls. The cases are:

        - The framework is `recovered`: the master knows it only from the reports of agents. Subscribe the framework on
          the driver's behalf, and return False.
        - The framework was removed, or the restarted master knows nothing of it. Send the driver an error, and return
          True.
        - Otherwise do nothing, and return False.
        """
        state = self._master.state
        id_text = framework_id.value if framework_id else ""
        framework = state.frameworks.get(id_text)

        if framework and framework.recovered:
            if not self._requires_login or self._logins.find_principal(message):
                subscribe_call = Call(framework_id, Call.Type.SUBSCRIBE, subscribe=Call.Subscribe(framework.info))
                await self._subscribe(message, subscribe_call, force=False)
            return False

        removed = state.completed.get(id_text)
        if removed and removed.pid == str(message.sender):
            self._report_error(message, removed.info, "Framework has been removed")
            return True

        is_unknown = framework is None and removed is None
        # `state.recovered` has the agents that have not reconnected since the restart. Any of these agents may still
        # report the framework, so the framework counts as lost only once there are no such agents.
        if is_unknown and self._is_only_master and not state.recovered:
            self._report_error(message, FrameworkInfo(user="", name=id_text), "Framework disconnected")
            return True
        return False

    def _find_senders_framework(
        self, message: Incoming, framework_id: FrameworkID | None, *, is_last: bool = False
    ) -> Framework | None:
        """Return the framework with this id, after checking that the message comes from the framework's scheduler.

        Raises Refusal if the sender is somebody else, or if the framework is unknown. If the scheduler has been
        disconnected without noticing, send it an error and return None.

        Set `is_last` for a TEARDOWN, the driver's last message. That call needs no open link, because the driver may
        already have closed its connections.
        """
        framework = self._master.state.frameworks.get(framework_id.value if framework_id else "")
        if framework is None:
            raise Refusal(400, "Framework cannot be found")

        principal = self._logins.find_principal(message)
        if self._requires_login and (principal is None or principal != framework.info.principal):
            self._audit.record(principal, message.peer, message.name, framework.id, "refused")
            raise Refusal(401, "The sender has not logged in")
        # A `recovered` framework has not subscribed to this master. Its scheduler's address is unknown, and so cannot
        # be compared with the sender's.
        tears_down_recovered_framework = is_last and framework.recovered
        if framework.pid != str(message.sender) and not tears_down_recovered_framework:
            raise Refusal(400, f"The sender is not the scheduler of framework {framework.id}")

        stream = self._find_open_stream(message.sender)
        if is_last or (stream and stream.id == framework.stream):
            return framework
        self._report_error(message, framework.info, "Framework disconnected")
        return None

    async def _wait_for_rate_limit(self, message: Incoming, call: Call) -> bool:
        """Wait until the rate limits allow a call, and return True.

        If too many calls are waiting, stop the driver with an error message, and return False.
        """
        try:
            if delay := self._master.delay(call):
                await asyncio.sleep(delay)
        except Refusal as refusal:
            if info := self._master.find_caller(call):
                self._report_error(message, info, refusal.text)
            return False
        return True

    def _report_error(self, message: Incoming, info: FrameworkInfo, error: str) -> None:
        """Connect to a message's sender in the background, and send it an error, which stops the driver."""
        if len(self._error_reports) >= _MAX_ERROR_REPORTS:
            log.warning("Refusing framework '%s' at %s: %s", info.name, message.sender, error)
            return

        async def connect_and_send_error() -> None:
            try:
                self._close_with_error(
                    await self._dialer.connect(message, MASTER_PROCESS_ID, info.hostname), info.name, error
                )
            except OSError as unreachable:
                log.warning("Refusing framework '%s': %s. Moreover, this master %s", info.name, error, unreachable)

        task = start_one_off(connect_and_send_error())
        self._error_reports.add(task)
        task.add_done_callback(self._error_reports.discard)

    def _close_with_error(self, link: Link, framework_name: str, error: str) -> None:
        log.warning("Refusing framework '%s' at %s: %s", framework_name, link.peer, error)
        link.send(messages.FrameworkErrorMessage(message=error))
        link.close()

    def _find_open_stream(self, sender: Pid) -> DriverStream | None:
        """Return the stream of the driver at this address if it is registered and its link is open, or else None."""
        stream = self._streams.get(sender)
        return stream if stream and stream.framework_id and stream.link.is_open else None

    def _on_link_closed(self, stream_id: str, sender: Pid) -> None:
        self._server.schedulers.pop(stream_id, None)
        if (stream := self._streams.get(sender)) and stream.id == stream_id:
            del self._streams[sender]
        self._master.on_scheduler_disconnected(stream_id)
