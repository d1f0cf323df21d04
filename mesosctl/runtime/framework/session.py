"""The state that a Mesos scheduler keeps across its subscriptions to masters.

A `Session` remembers the framework's id, its suppressed roles and the tasks being reconciled, so that a reconnection
restores them. It also notices when a master's heartbeats stop. This module is synchronous and does no I/O.
`scheduler.Scheduler` does the networking, and passes the events to the session.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

import msgspec

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.framework.reconciliation import Asked, Reconciliation
from mesosctl.runtime.protocol.basics import AgentID, FrameworkID, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.scheduler import Call, Event, OfferConstraints

HEARTBEAT_SECONDS = 15.0
"""The heartbeat interval that is assumed until a master has announced its own."""
MISSED_HEARTBEATS = 3
"""After this many intervals without any event, the connection counts as lost."""


class Disconnected(msgspec.Struct, frozen=True):
    """An event which says that the connection to the master is lost for now.

    Earlier offers are no longer valid, and calls are not accepted. Another `Event.Subscribed` will follow.
    """

    reason: str


Received = (
    Event.Subscribed
    | Event.Offers
    | Event.InverseOffers
    | Event.Rescind
    | Event.RescindInverseOffer
    | Event.Update
    | Event.UpdateOperationStatus
    | Event.Message
    | Event.Failure
    | Event.Error
    | Disconnected
)
"""The events that a scheduler yields to the framework's code."""


class Outside(Protocol):
    """The session's interface to the outside world, that is, to the network. `Scheduler` implements it."""

    def send(self, call: Call) -> None:
        """Make a call without waiting for its result."""

    def reconnect(self, reason: str) -> None:
        """Close the connection and subscribe again."""


class Session:
    """The state of a scheduler across its connections.

    For each connection, the scheduler first calls `connecting`. The scheduler then calls `received` for every event
    from the master, and `called` after every call to the master. When the connection ends, it calls `disconnected`.
    """

    def __init__(self, info: FrameworkInfo, clock: Clock, outside: Outside) -> None:
        self.info = info
        self.subscribed = False
        self._clock = clock
        self._outside = outside
        self._suppressed: set[str] = set()
        """The roles for which the framework wants no offers."""
        self._offer_constraints: OfferConstraints | None = None
        self._heartbeat_seconds = HEARTBEAT_SECONDS
        self._watchdog: Timer | None = None
        """The timer that forces a reconnection if the master sends nothing for too long."""
        self._reconciliation = Reconciliation(clock, self._send_reconcile_call)

    @property
    def framework_id(self) -> FrameworkID | None:
        """The framework's id, or None until the master has assigned it."""
        return self.info.id

    @property
    def reconciling(self) -> frozenset[TaskID]:
        """The tasks passed to `reconcile` for which no status has arrived yet."""
        return self._reconciliation.tasks

    def connecting(self) -> Call:
        """Prepare for a new connection, and return its SUBSCRIBE call."""
        self._heartbeat_seconds = HEARTBEAT_SECONDS
        self._restart_watchdog()
        subscribe = Call.Subscribe(self.info, tuple(sorted(self._suppressed)), self._offer_constraints)
        return Call(type=Call.Type.SUBSCRIBE, framework_id=self.info.id, subscribe=subscribe)

    def received(self, event: Event) -> Received | None:
        """Update the state from an event of the master, and return the event's payload for the framework.

        Returns None for an event that does not concern the framework, such as a heartbeat.
        """
        if event.subscribed:
            self.info = msgspec.structs.replace(self.info, id=event.subscribed.framework_id)
            self._heartbeat_seconds = event.subscribed.heartbeat_interval_seconds or HEARTBEAT_SECONDS
            self.subscribed = True
            self._reconciliation.connected()
        elif event.update:
            self._reconciliation.answered(event.update.status.task_id)

        self._restart_watchdog()
        return (
            event.subscribed
            or event.offers
            or event.inverse_offers
            or event.rescind
            or event.rescind_inverse_offer
            or event.update
            or event.update_operation_status
            or event.message
            or event.failure
            or event.error
        )

    def disconnected(self) -> None:
        """Record that the connection has ended, and stop the timers."""
        self.subscribed = False
        self._reconciliation.disconnected()
        if self._watchdog:
            self._watchdog.cancel()

    def called(self, call: Call) -> None:
        """Remember how a call has changed the suppressed roles or the framework's info. Other calls are ignored.

        Every later SUBSCRIBE call includes these settings, so they take effect even if the original call was lost.
        """
        match call.type:
            case Call.Type.SUPPRESS:
                roles = call.suppress.roles if call.suppress else ()
                # A call without roles applies to all roles of the framework.
                self._suppressed.update(roles or self._list_roles())
            case Call.Type.REVIVE:
                roles = call.revive.roles if call.revive else ()
                self._suppressed.difference_update(roles or self._list_roles())
            case Call.Type.UPDATE_FRAMEWORK if call.update_framework:
                self.info = call.update_framework.framework_info
                self._suppressed = set(call.update_framework.suppressed_roles)
                self._offer_constraints = call.update_framework.offer_constraints
            case _:
                pass

    def reconcile(self, tasks: Iterable[tuple[TaskID, AgentID | None]]) -> None:
        """Ask the master about these tasks until a status of each has arrived."""
        self._reconciliation.add(tasks)

    def _list_roles(self) -> tuple[str, ...]:
        """Return the framework's roles: its `roles`, or else the older single `role`, or else the default role "*"."""
        return self.info.roles or (self.info.role or "*",)

    def _send_reconcile_call(self, tasks: tuple[Asked, ...]) -> None:
        self._outside.send(Call(type=Call.Type.RECONCILE, framework_id=self.info.id, reconcile=Call.Reconcile(tasks)))

    def _restart_watchdog(self) -> None:
        """Restart the timer that forces a reconnection if the master misses too many heartbeats."""
        if self._watchdog:
            self._watchdog.cancel()
        seconds = self._heartbeat_seconds * MISSED_HEARTBEATS
        self._watchdog = self._clock.after(
            seconds, lambda: self._outside.reconnect(f"The master sent nothing for {seconds:g} s")
        )
