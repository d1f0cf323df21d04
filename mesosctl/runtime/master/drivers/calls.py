"""Translates the messages of libmesos' scheduler driver into calls of the Mesos master's HTTP scheduler API.

libmesos is Apache Mesos' C++ library, and the driver is its client for schedulers. The driver sends protobuf messages,
each identified by a name. `receiver.py` passes them to `read_driver_message`. Newer drivers send mostly `Call`
messages. Older drivers have a separate message type for each request, and `older.py` translates most of these types.
What a driver calls registering, the HTTP API calls subscribing.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.runtime.http.request_bodies import decode_message
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.master.drivers.older import CALLS
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.wire import WireMessage

_MESSAGE_TYPES: tuple[type[WireMessage], ...] = (
    messages.RegisterFrameworkMessage,
    messages.ReregisterFrameworkMessage,
    messages.DeactivateFrameworkMessage,
    *CALLS,
)
"""The message types that drivers send besides `Call`."""
_MESSAGE_TYPES_BY_NAME = {messages.INTERNAL + kind.__name__: kind for kind in _MESSAGE_TYPES}


class DriverSubscription(NamedTuple):
    """A driver's request to register, as a SUBSCRIBE call."""

    call: Call
    force: bool
    """Whether the driver may take the framework over from another scheduler."""


async def read_driver_message(
    name: str, body: bytes
) -> DriverSubscription | Call | messages.DeactivateFrameworkMessage | None:
    """Decode a driver's message, and return it as a subscription, a call or a request to deactivate the framework.

    Return None if the message's name is unknown. Raises DecodeError if its body is malformed.
    """
    if name == messages.CALL:
        return await _read_call(body)
    if (kind := _MESSAGE_TYPES_BY_NAME.get(name)) is None:
        return None
    match await decode_message(kind, body):
        case messages.DeactivateFrameworkMessage() as message:
            return message
        case messages.RegisterFrameworkMessage(framework=info):
            return _make_subscription(Call.Subscribe(info), force=False)
        case messages.ReregisterFrameworkMessage(framework=info, failover=failover):
            return _make_subscription(Call.Subscribe(info), force=failover)
        case message:
            return CALLS[kind](message)


async def _read_call(body: bytes) -> DriverSubscription | Call:
    """Decode a `Call` message.

    A driver's SUBSCRIBE has the field `force`, which the HTTP API's `Call` lacks. So the body is first decoded as a
    `SubscribeCall`, which has that field. If the call turns out not to be a SUBSCRIBE, the body is decoded again as a
    `Call`.
    """
    driver_call = await decode_message(messages.SubscribeCall, body)
    if driver_call.type is not Call.Type.SUBSCRIBE or driver_call.subscribe is None:
        return await decode_message(Call, body)
    arguments = driver_call.subscribe
    subscribe = Call.Subscribe(arguments.framework_info, arguments.suppressed_roles, arguments.offer_constraints)
    return _make_subscription(subscribe, force=bool(arguments.force))


def _make_subscription(subscribe: Call.Subscribe, *, force: bool) -> DriverSubscription:
    """Wrap a registration in a SUBSCRIBE call. If the framework already has an id, the call carries that id too."""
    previous_id = subscribe.framework_info.id
    framework_id = previous_id if previous_id and previous_id.value else None
    return DriverSubscription(Call(type=Call.Type.SUBSCRIBE, framework_id=framework_id, subscribe=subscribe), force)
