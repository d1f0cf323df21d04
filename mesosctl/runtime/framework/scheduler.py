"""A client library for writing a Mesos scheduler.

`Scheduler` finds the leading master, stays subscribed to it across failovers, yields its events, and sends calls:

    async with Scheduler("zk://zk1:2181,zk2:2181/mesos", info) as scheduler:
        async for event in scheduler:
            match event:
                case Event.Offers(offers=offers):
                    await scheduler.accept(offers, tasks)

As always with Mesos, a call may get lost. So methods such as `accept` and `kill` return whether a master accepted the
call. Status updates report what became of a task, and `reconcile` asks for updates that are missing.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from contextlib import aclosing, suppress
from typing import Any, Self

import aiohttp
import msgspec
from yarl import URL

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.coordination.detection import detect, format_endpoint
from mesosctl.runtime.framework.backoff import Backoff
from mesosctl.runtime.framework.connection import MasterConnection
from mesosctl.runtime.framework.errors import AbortedError
from mesosctl.runtime.framework.session import Disconnected, Received, Session
from mesosctl.runtime.protocol.basics import AgentID, Credential, ExecutorID, FrameworkID, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo, MasterInfo
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.offers import Filters, Offer
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskStatus
from mesosctl.runtime.tls import Client

log = logging.getLogger(__name__)

FIRST_RETRY_SECONDS = 0.5
MAX_RETRY_SECONDS = 15.0
NEW_LEADER_RETRY_SECONDS = 0.05
"""The longest wait before the first retry, if the subscription to a newly elected leader fails.

That first attempt often fails only because the master has not noticed its election yet. A retry a moment later usually
succeeds.
"""

_Type = Call.Type
_TRANSIENT_ERRORS = (aiohttp.ClientError, OSError, TimeoutError, ValueError)
"""Errors after which another attempt may succeed."""


class Scheduler:
    """A framework's connection to the Mesos masters.

    `async with` starts subscribing in the background. `async for` yields the events. It raises AbortedError if the
    master sends an ERROR event, and RefusedError if the master rejects the subscription. At the end of the `with` block
    the connection is closed, but the framework stays registered for its `failover_timeout`. Call `teardown` to remove
    the framework at once.

    Arguments:
    - `master` is host:port, zk://… or file://….
    - `info` describes the framework. Set `info.id` to continue as an existing framework. If it has `roles`, the
      capability MULTI_ROLE is added.
    - `credential` is sent by HTTP basic authentication. Its principal is used if `info` has no principal.
    - `tls` makes the connection use HTTPS. Pass an SSL context, or a `mesosctl.runtime.tls.Client` for more settings.
      If the master offers HTTPS, a credential without `tls` raises FrameworkError. With `verify=False`, the credential
      is sent by HTTPS instead, without verifying the master.
    - With `acknowledge`, each status update is acknowledged when the next event is requested.
    - `guard` is for schedulers that run as several replicas and elect one as the active replica. It is awaited before
      every subscription and call, and should block until this replica is sure to be active. Otherwise a replaced
      replica could subscribe, and the master would disconnect the active replica.
    """

    def __init__(
        self,
        master: str,
        info: FrameworkInfo,
        *,
        credential: Credential | None = None,
        tls: ssl.SSLContext | Client | None = None,
        verify: bool = True,
        media_type: MediaType = MediaType.JSON,
        acknowledge: bool = True,
        guard: Callable[[], Awaitable[object]] | None = None,
    ) -> None:
        if credential and info.principal is None:
            info = msgspec.structs.replace(info, principal=credential.principal)

        self._master = master
        self._credential = credential
        self._tls = Client(tls, by_address=False) if isinstance(tls, ssl.SSLContext) else tls
        self._verify = verify
        self._media_type = media_type
        self._acknowledges_automatically = acknowledge
        self._guard = guard

        self._session = Session(_add_multi_role(info), LoopClock(), self)
        """Keeps the state that outlasts a connection, such as the framework's id, and watches the master's
        heartbeats.
        """
        self._backoff = Backoff(FIRST_RETRY_SECONDS, MAX_RETRY_SECONDS)
        self._connection: MasterConnection

        self._leader: MasterInfo | None = None
        self._leader_changed = asyncio.Event()
        self._stream: asyncio.Task[None] | None = None
        """The asyncio task that reads the event stream of the current subscription."""
        self._reconnect_reason = ""
        """Why `reconnect` cancelled the current stream, if it did."""

        self._background_tasks: set[asyncio.Task[None]] = set()
        """All background tasks, which are cancelled on exit."""
        self._events: deque[tuple[int, Received]] = deque()
        """The events that have not been yielded yet, each with the value of `_generation` at its arrival."""
        self._generation = 0
        """A counter that changes whenever a subscription begins or ends, so that outdated offers can be recognized."""
        self._arrived = asyncio.Event()

        self._final_exception: Exception | None = None
        """The exception that the iteration raises once the queued events have been yielded."""
        self._tearing_down = False
        """Whether a TEARDOWN call is under way or was accepted."""
        self._unacknowledged: TaskStatus | None = None
        """The status update that was yielded last, if it still has to be acknowledged."""

    @property
    def framework_id(self) -> FrameworkID | None:
        """The framework's id. For a new framework it is None until the first `Event.Subscribed`."""
        return self._session.framework_id

    @property
    def subscribed(self) -> bool:
        return self._session.subscribed

    @property
    def master_endpoint(self) -> tuple[URL, Client | None] | None:
        """The URL of the master and the TLS settings for it, while the framework is subscribed."""
        return self._connection.endpoint if self.subscribed else None

    @property
    def reconciling(self) -> frozenset[TaskID]:
        """The tasks passed to `reconcile` for which no status has arrived yet."""
        return self._session.reconciling

    async def __aenter__(self) -> Self:
        self._connection = MasterConnection(self._credential, self._tls, self._media_type, verify=self._verify)
        self._spawn(self._run_forwarding_errors(self._follow_leader()))
        self._spawn(self._run_forwarding_errors(self._stay_subscribed()))
        return self

    async def __aexit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is None:
            await self._acknowledge_last()
        for task in self._background_tasks:
            task.cancel()
        if self._background_tasks:
            await asyncio.wait(self._background_tasks)
        self._session.disconnected()
        await self._connection.__aexit__()

    # Events.

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Received:
        """Acknowledge the previous status update, and return the next event as soon as there is one."""
        await self._acknowledge_last()
        while True:
            while self._events:
                generation, event = self._events.popleft()
                if generation != self._generation and isinstance(event, Event.Offers | Event.InverseOffers):
                    # Offers are valid only within the subscription that received them.
                    continue
                if isinstance(event, Event.Update) and self._acknowledges_automatically and event.status.uuid:
                    self._unacknowledged = event.status
                return event

            if self._final_exception:
                raise self._final_exception
            self._arrived.clear()
            await self._arrived.wait()

    # Calls.

    async def call(self, call: Call) -> bool:
        """Send any call except SUBSCRIBE, and return whether a master accepted it.

        `framework_id` is filled in. If the call is lost, the scheduler subscribes again. Raises RefusedError if the
        master rejects the call.
        """
        call = msgspec.structs.replace(call, framework_id=self.framework_id)
        if self._guard:
            await self._guard()

        was_accepted = True
        try:
            await self._connection.call(call)
        except _TRANSIENT_ERRORS as error:
            log.warning("Lost a call, %s: %s", call.type and call.type.value, _describe_error(error))
            if self.subscribed:
                self.reconnect(f"A call failed: {_describe_error(error)}")
            was_accepted = False

        # Tell the session about the call even if the call was lost. The session remembers changes to the suppressed
        # roles and to the framework's info, and includes them in the next SUBSCRIBE call.
        self._session.called(call)
        return was_accepted

    async def accept(
        self, offers: Sequence[Offer], tasks: Iterable[TaskInfo], *, refuse_seconds: float | None = None
    ) -> bool:
        """Launch tasks with the resources of `offers`.

        All offers must come from one agent, and the tasks' `agent_id` must name that agent.
        """
        launch = Offer.Operation(type=Offer.Operation.Type.LAUNCH, launch=Offer.Operation.Launch(tuple(tasks)))
        return await self.operate(offers, [launch], refuse_seconds=refuse_seconds)

    async def operate(
        self, offers: Sequence[Offer], operations: Iterable[Offer.Operation], *, refuse_seconds: float | None = None
    ) -> bool:
        """Perform operations on offers of one agent. Unused resources are not offered again for `refuse_seconds`."""
        ids = tuple(offer.id for offer in offers)
        return await self.call(
            Call(type=_Type.ACCEPT, accept=Call.Accept(ids, tuple(operations), _make_filters(refuse_seconds)))
        )

    async def decline(self, offers: Iterable[Offer], *, refuse_seconds: float | None = None) -> bool:
        """Decline offers. Their resources are not offered again for `refuse_seconds`, by default 5."""
        ids = tuple(offer.id for offer in offers)
        return await self.call(Call(type=_Type.DECLINE, decline=Call.Decline(ids, _make_filters(refuse_seconds))))

    async def revive(self, roles: Iterable[str] = ()) -> bool:
        """Ask for offers again, for the given roles or else for all. This includes resources that were declined."""
        return await self.call(Call(type=_Type.REVIVE, revive=Call.Revive(tuple(roles))))

    async def suppress(self, roles: Iterable[str] = ()) -> bool:
        """Stop offers until `revive`, for the given roles or else for all roles, even across reconnections."""
        return await self.call(Call(type=_Type.SUPPRESS, suppress=Call.Suppress(tuple(roles))))

    async def kill(
        self, task_id: TaskID, agent_id: AgentID | None = None, kill_policy: KillPolicy | None = None
    ) -> bool:
        return await self.call(Call(type=_Type.KILL, kill=Call.Kill(task_id, agent_id, kill_policy)))

    async def acknowledge(self, status: TaskStatus) -> bool:
        """Acknowledge a status update. Also returns True if the update needs no acknowledgement."""
        if status.uuid is None or status.agent_id is None:
            return True
        acknowledge = Call.Acknowledge(status.agent_id, status.task_id, status.uuid)
        return await self.call(Call(type=_Type.ACKNOWLEDGE, acknowledge=acknowledge))

    async def reconcile(self, tasks: Iterable[tuple[TaskID, AgentID | None]] | None = None) -> None:
        """Ask for the state of the given tasks, and keep asking until an update has arrived for each task.

        If `tasks` is None, ask only once, for all of the framework's active tasks that the master knows.
        """
        if tasks is None:
            await self.call(Call(type=_Type.RECONCILE, reconcile=Call.Reconcile()))
        else:
            self._session.reconcile(tasks)

    async def message(self, agent_id: AgentID, executor_id: ExecutorID, data: bytes) -> bool:
        """Send bytes to an executor. They may get lost."""
        return await self.call(Call(type=_Type.MESSAGE, message=Call.Message(agent_id, executor_id, data)))

    async def shutdown(self, executor_id: ExecutorID, agent_id: AgentID) -> bool:
        """Shut down an executor and its tasks."""
        return await self.call(Call(type=_Type.SHUTDOWN, shutdown=Call.Shutdown(executor_id, agent_id)))

    async def teardown(self) -> bool:
        """Remove the framework for good, and kill its tasks.

        If a master accepts this call, the iteration over events ends.
        """
        await self._acknowledge_last()
        self._tearing_down = True
        was_accepted = await self.call(Call(type=_Type.TEARDOWN))
        self._tearing_down = was_accepted
        if was_accepted:
            self._events.clear()
            self._end_iteration(StopAsyncIteration())
        return was_accepted

    async def update_framework(self, info: FrameworkInfo, suppressed_roles: Iterable[str] = ()) -> bool:
        """Replace the framework's info. Raises RefusedError if the new info changes a field that must stay the same."""
        info = msgspec.structs.replace(_add_multi_role(info), id=self.framework_id)
        update = Call.UpdateFramework(info, tuple(suppressed_roles))
        return await self.call(Call(type=_Type.UPDATE_FRAMEWORK, update_framework=update))

    # The following methods are called by the `Session`.

    def send(self, call: Call) -> None:
        """Send a call in the background, without waiting for its result."""
        self._spawn(self._run_forwarding_errors(self._call_ignoring_result(call)))

    def reconnect(self, reason: str) -> None:
        """Close the current subscription, so that the scheduler subscribes again. `reason` is logged and reported."""
        if self._stream and not self._stream.done():
            self._reconnect_reason = reason
            self._stream.cancel()

    # The connection.

    async def _run_forwarding_errors(self, work: Coroutine[Any, Any, None]) -> None:
        """Run background work. If it raises an error, the iteration over events ends with that error."""
        try:
            await work
        except Exception as error:
            self._end_iteration(error)

    async def _stay_subscribed(self) -> None:
        """Subscribe to the leading master, and subscribe again whenever the subscription ends."""
        while self._final_exception is None:
            self._leader_changed.clear()
            if self._leader is None:
                await self._leader_changed.wait()
                continue

            self._generation += 1
            self._reconnect_reason = ""
            self._stream = self._spawn(self._subscribe(self._leader))
            await asyncio.wait({self._stream})
            self._handle_stream_end(self._stream)
            await self._back_off()

    async def _back_off(self) -> None:
        """Wait before the next attempt to subscribe. A change of the leader ends the wait early."""
        with suppress(TimeoutError):
            async with asyncio.timeout(self._backoff.next()):
                await self._leader_changed.wait()

    async def _follow_leader(self) -> None:
        """Track which master leads, and reconnect when that changes.

        Raises ValueError or OSError if the `master` argument cannot be parsed.
        """
        async with aclosing(detect(self._master)) as leaders:
            async for leader in leaders:
                self._leader = leader
                self._leader_changed.set()
                if leader and _is_elected(leader):
                    self._backoff.reset(NEW_LEADER_RETRY_SECONDS)
                self.reconnect("The leading master has changed" if leader else "No master leads")

    def _choose_address(self, leader: MasterInfo) -> str:
        """Return the host:port at which to contact a master.

        The host is normally an IP address. If the TLS settings verify certificates by host name, the master's host name
        is used instead.
        """
        port = leader.address.port if leader.address else leader.port
        verifies_hostname = self._tls and not self._tls.by_address
        if verifies_hostname and leader.hostname:
            return format_host_and_port(leader.hostname, port)
        return format_endpoint(leader)

    async def _subscribe(self, leader: MasterInfo) -> None:
        """Subscribe to `leader`, and queue its events until the stream ends. Raises AbortedError for an ERROR event."""
        if self._guard:
            await self._guard()
        master = self._choose_address(leader)
        call = self._session.connecting()  # the SUBSCRIBE call
        async with aclosing(self._connection.subscribe(master, call, is_elected=_is_elected(leader))) as events:
            async for event in events:
                payload = self._session.received(event)
                if event.subscribed:
                    log.info("Subscribed to %s as %s", master, event.subscribed.framework_id.value)
                    self._backoff.reset()
                if event.error:
                    raise AbortedError(event.error.message)
                if payload:
                    self._queue_event(payload)

    async def _call_ignoring_result(self, call: Call) -> None:
        await self.call(call)

    def _handle_stream_end(self, stream: asyncio.Task[None]) -> None:
        """Clean up after a subscription, or an attempt to subscribe, has ended.

        If the framework was subscribed, a `Disconnected` event is queued. If the stream ended with a permanent error,
        that error is raised.
        """
        was_subscribed = self.subscribed
        self._session.disconnected()

        error = None if stream.cancelled() else stream.exception()
        if error and not isinstance(error, _TRANSIENT_ERRORS):
            raise error

        reason = self._reconnect_reason or (_describe_error(error) if error else "The master closed the connection")
        if self._tearing_down:
            # A master closes the stream before it answers a TEARDOWN call. Return here, because `give_up` below makes
            # all unanswered calls fail, including the TEARDOWN.
            return

        self._connection.give_up()
        log.warning("Lost the master: %s", reason)
        if was_subscribed:
            self._generation += 1
            self._queue_event(Disconnected(reason))

    def _queue_event(self, event: Received) -> None:
        self._events.append((self._generation, event))
        self._arrived.set()

    async def _acknowledge_last(self) -> None:
        """Acknowledge the status update that was yielded last, if that has not happened yet."""
        status, self._unacknowledged = self._unacknowledged, None
        if status:
            await self.acknowledge(status)

    def _end_iteration(self, end: Exception) -> None:
        """Make the iteration raise `end` once the queued events have been yielded."""
        self._final_exception = self._final_exception or end
        self._arrived.set()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work)
        self._background_tasks.add(task)
        task.add_done_callback(self._background_tasks.discard)
        return task


def _is_elected(leader: MasterInfo) -> bool:
    """Return whether the leader was found through ZooKeeper. A leader that was given as a fixed address has no id."""
    return bool(leader.id)


def _make_filters(refuse_seconds: float | None) -> Filters | None:
    return None if refuse_seconds is None else Filters(refuse_seconds)


def _describe_error(error: BaseException) -> str:
    return str(error) or type(error).__name__


def _add_multi_role(info: FrameworkInfo) -> FrameworkInfo:
    """Return `info` with the capability MULTI_ROLE if it has `roles`, because a master refuses it otherwise."""
    multi_role = FrameworkInfo.Capability(FrameworkInfo.Capability.Type.MULTI_ROLE)
    if not info.roles or multi_role in info.capabilities:
        return info
    return msgspec.structs.replace(info, capabilities=(*info.capabilities, multi_role))
