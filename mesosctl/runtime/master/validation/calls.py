"""Checks that a call to the master's scheduler API is complete, and that it names the authenticated principal.

The error messages are the same as in Apache Mesos.
"""

from __future__ import annotations

from msgspec.structs import replace

from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.scheduler import Call

_TYPES_WITHOUT_PAYLOAD = frozenset({Call.Type.TEARDOWN, Call.Type.REVIVE, Call.Type.SUPPRESS})
"""The types of calls that need no arguments.

Every other call must have its arguments, the "payload", in the field that is named after its type: `kill` for KILL.
"""
_UUID_BYTES = 16


def validate_call(call: Call) -> str | None:
    """Return what is wrong with a call, or None.

    A call is wrong if it lacks a required field, has a malformed UUID, or contains two different framework ids.
    """
    if call.type is None or call.type is Call.Type.UNKNOWN:
        return "Expecting 'type' to be present"

    payload_field = call.type.value.lower()
    # A new framework has no id yet, so SUBSCRIBE is the only call that may come without a framework id.
    if call.type is Call.Type.SUBSCRIBE:
        if call.subscribe is None:
            return "Expecting 'subscribe' to be present"
        if _get_id_text(call.framework_id) != _get_id_text(call.subscribe.framework_info.id):
            return "'framework_id' differs from 'subscribe.framework_info.id'"
        return None

    if call.framework_id is None:
        return "Expecting 'framework_id' to be present"
    if call.type not in _TYPES_WITHOUT_PAYLOAD and getattr(call, payload_field) is None:
        return f"Expecting '{payload_field}' to be present"

    if call.acknowledge and call.type is Call.Type.ACKNOWLEDGE and len(call.acknowledge.uuid) != _UUID_BYTES:
        return "Not a valid UUID"

    update = call.update_framework if call.type is Call.Type.UPDATE_FRAMEWORK else None
    if update and _get_id_text(call.framework_id) != _get_id_text(update.framework_info.id):
        return "'framework_id' differs from 'update_framework.framework_info.id'"
    return None


def fill_in_principal(call: Call, principal: str | None) -> Call:
    """Return the call with the authenticated principal filled into its FrameworkInfo, if that names no principal.

    `principal` is None if authentication is off. Raises Refusal (400) if the FrameworkInfo names a different principal.
    """
    if principal is None:
        return call
    if call.subscribe:
        info = _fill_in_info_principal(call.subscribe.framework_info, principal)
        return replace(call, subscribe=replace(call.subscribe, framework_info=info))
    if call.update_framework:
        info = _fill_in_info_principal(call.update_framework.framework_info, principal)
        return replace(call, update_framework=replace(call.update_framework, framework_info=info))
    return call


def check_principal(info: FrameworkInfo, principal: str | None) -> None:
    """Raise Refusal (400) if an authenticated scheduler makes a call for the framework of another principal."""
    if principal is not None and info.principal != principal:
        raise Refusal(400, _describe_mismatch(principal, info.principal or ""))


def _fill_in_info_principal(info: FrameworkInfo, principal: str) -> FrameworkInfo:
    if info.principal is None:
        return replace(info, principal=principal)
    if info.principal != principal:
        raise Refusal(400, f"Failed to validate scheduler::Call: {_describe_mismatch(principal, info.principal)}")
    return info


def _describe_mismatch(authenticated: str, named: str) -> str:
    return f"Authenticated principal '{authenticated}' does not match principal '{named}' set in `FrameworkInfo`"


def _get_id_text(identifier: object) -> str:
    """Return the string inside an id message such as FrameworkID, or "" for None."""
    return getattr(identifier, "value", "")
