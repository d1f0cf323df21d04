"""Reads the messages of libmesos' scheduler driver as calls of the HTTP API."""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.runtime.http.driver_messages import read_as
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.master.drivers.older import CALLS
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.wire import WireMessage

_KINDS: tuple[type[WireMessage], ...] = (
    messages.RegisterFrameworkMessage,
    messages.ReregisterFrameworkMessage,
    messages.DeactivateFrameworkMessage,
    *CALLS,
)
"""The messages besides `Call`."""
_BY_NAME = {messages.INTERNAL + kind.__name__: kind for kind in _KINDS}


class DriverSubscription(NamedTuple):
    call: Call
    force: bool
    """Whether the driver takes the framework over from another one."""


async def read(name: str, body: bytes) -> DriverSubscription | Call | messages.DeactivateFrameworkMessage | None:
    """Return what a message asks for, or None if its name is not known. Raises DecodeError."""
    if name == messages.CALL:
        return await _read_call(body)
    if (kind := _BY_NAME.get(name)) is None:
        return None
    match await read_as(kind, body):
        case messages.DeactivateFrameworkMessage() as message:
            return message
        case messages.RegisterFrameworkMessage(framework=info):
            return _subscription(Call.Subscribe(info), force=False)
        case messages.ReregisterFrameworkMessage(framework=info, failover=failover):
            return _subscription(Call.Subscribe(info), force=failover)
        case message:
            return CALLS[kind](message)


async def _read_call(body: bytes) -> DriverSubscription | Call:
    head = await read_as(messages.SubscribeCall, body)
    if head.type is not Call.Type.SUBSCRIBE or head.subscribe is None:
        return await read_as(Call, body)
    wanted = head.subscribe
    subscribe = Call.Subscribe(wanted.framework_info, wanted.suppressed_roles, wanted.offer_constraints)
    return _subscription(subscribe, force=bool(wanted.force))


def _subscription(subscribe: Call.Subscribe, *, force: bool) -> DriverSubscription:
    """A framework that brings an id along was registered before."""
    known = subscribe.framework_info.id
    framework_id = known if known and known.value else None
    return DriverSubscription(Call(type=Call.Type.SUBSCRIBE, framework_id=framework_id, subscribe=subscribe), force)
