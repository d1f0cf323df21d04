"""Serves the SUBSCRIBE call of the Mesos master's operator API: a client gets the whole state, and then every change.

The master reports changes of tasks, agents and frameworks to `Subscribers.on_change`. The events are sent as JSON or
protobuf, on an HTTP response that stays open. Each subscriber gets only the events that its permissions (`Permit`)
allow.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import NamedTuple

from aiohttp import hdrs, web

from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.http.long_messages import encode_message_in_parts, prepare_codec
from mesosctl.runtime.http.pieces import run_in_turn
from mesosctl.runtime.http.redaction import redact_for_caller
from mesosctl.runtime.http.stream import RecordStream
from mesosctl.runtime.master.actions import (
    AgentAdded,
    AgentRemoved,
    Change,
    FrameworkAdded,
    FrameworkRemoved,
    FrameworkUpdated,
    TaskAdded,
    TaskUpdated,
)
from mesosctl.runtime.master.operator.messages import (
    build_agent_message,
    build_short_framework_message,
    build_task_message,
)
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.views.visible import may_see_change
from mesosctl.runtime.protocol.basics import AgentID, FrameworkID
from mesosctl.runtime.protocol.codec import MediaType, encode
from mesosctl.runtime.protocol.master import Event, Response

_Type = Event.Type
_HEARTBEAT = Event(type=_Type.HEARTBEAT)


class Subscriber(NamedTuple):
    """A subscribed client: its open response, the format that it accepts, and its permissions."""

    stream: RecordStream
    media: MediaType
    permit: Permit


class Subscribers:
    """The clients that are subscribed to the master's events."""

    def __init__(self, state: State, maximum: int) -> None:
        """Start without subscribers. Whenever there are more than `maximum`, the oldest are disconnected."""
        self._state = state
        self._clock = state.clock
        self._heartbeat_interval = state.options.heartbeat_interval
        self._maximum = maximum
        self._subscribers: list[Subscriber] = []

    def __len__(self) -> int:
        return len(self._subscribers)

    def on_change(self, change: Change) -> None:
        """Send the event for a change to the subscribers that may see it."""
        recipients = [
            subscriber for subscriber in self._subscribers if may_see_change(self._state, subscriber.permit, change)
        ]
        if recipients:
            _broadcast(recipients, make_change_event(change))

    async def serve(
        self, request: web.Request, media: MediaType, read_state: Callable[[], Response.GetState], permit: Permit
    ) -> web.StreamResponse:
        """Subscribe a client, and send it events until it disconnects.

        The first event contains the current state, which `read_state` returns. That event may be large, so it is
        written in pieces. Events for changes that happen in the meantime are sent after the last piece.
        """
        subscriber = Subscriber(RecordStream(), media, permit)

        # Reading the state and adding the subscriber happen in one step, so that no change is missed.
        def begin() -> Event:
            subscribed = Event.Subscribed(
                get_state=redact_for_caller(permit, read_state()), heartbeat_interval_seconds=self._heartbeat_interval
            )
            self._send_heartbeat(subscriber)
            self._subscribers.append(subscriber)

            surplus = self._subscribers[: -self._maximum]  # All but the newest `maximum` subscribers.
            for oldest in surplus:
                oldest.stream.close()
                self._subscribers.remove(oldest)
            return Event(type=_Type.SUBSCRIBED, subscribed=subscribed)

        await prepare_codec(Event, media)
        # `run_in_turn` calls `begin` as soon as no other large response is being built. The stream later calls
        # `encode_first_event`, which encodes the event piece by piece.
        encode_first_event = partial(encode_message_in_parts, await run_in_turn(begin), media)
        try:
            return await subscriber.stream.run(request, {hdrs.CONTENT_TYPE: media.value}, encode_first_event)
        finally:
            if subscriber in self._subscribers:
                self._subscribers.remove(subscriber)

    def _send_heartbeat(self, subscriber: Subscriber) -> None:
        """Send a heartbeat and schedule the next one, until the subscriber's stream is closed."""
        if not subscriber.stream.closed:
            subscriber.stream.send(encode(_HEARTBEAT, subscriber.media))
            self._clock.after(self._heartbeat_interval, lambda: self._send_heartbeat(subscriber))


def _broadcast(subscribers: Iterable[Subscriber], event: Event) -> None:
    """Send an event to subscribers.

    A subscriber with limited permissions gets a redacted event. Each variant (JSON or protobuf, redacted or not) is
    encoded only once.
    """
    encoded: dict[tuple[MediaType, bool], bytes] = {}
    for subscriber in subscribers:
        variant = subscriber.media, subscriber.permit.is_limited
        if variant not in encoded:
            encoded[variant] = encode(redact_for_caller(subscriber.permit, event), subscriber.media)
        subscriber.stream.send(encoded[variant])


def make_change_event(change: Change) -> Event:
    """Return the operator API's event for a change in the master's state."""
    match change:
        case TaskAdded(task):
            return Event(type=_Type.TASK_ADDED, task_added=Event.TaskAdded(build_task_message(task)))
        case TaskUpdated(task, status):
            updated = Event.TaskUpdated(FrameworkID(task.framework_id), status, task.state)
            return Event(type=_Type.TASK_UPDATED, task_updated=updated)
        case AgentAdded(agent):
            return Event(type=_Type.AGENT_ADDED, agent_added=Event.AgentAdded(build_agent_message(agent)))
        case AgentRemoved(agent):
            return Event(type=_Type.AGENT_REMOVED, agent_removed=Event.AgentRemoved(AgentID(agent.id)))
        case FrameworkAdded(framework):
            added = Event.FrameworkAdded(build_short_framework_message(framework))
            return Event(type=_Type.FRAMEWORK_ADDED, framework_added=added)
        case FrameworkUpdated(framework):
            changed = Event.FrameworkUpdated(build_short_framework_message(framework))
            return Event(type=_Type.FRAMEWORK_UPDATED, framework_updated=changed)
        case FrameworkRemoved(framework):
            removed = Event.FrameworkRemoved(framework.info)
            return Event(type=_Type.FRAMEWORK_REMOVED, framework_removed=removed)
