"""Answers the calls of the Mesos master's operator API that change reservations and persistent volumes on an agent.

`api.py` checks that a call has its arguments, and then looks up the call's function in `FUNCTIONS`. A framework makes
the same changes by sending offer operations, such as RESERVE. So each function here turns its call into such an
operation, and passes the operation to `perform_operation`.
"""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.runtime.master.operator.context import Function, MasterContext
from mesosctl.runtime.master.validation.permissions import list_required_permissions, validate_creator
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.master import Call
from mesosctl.runtime.protocol.offers import Offer

_Operation = Offer.Operation
_Type = Offer.Operation.Type


def reserve(context: MasterContext, call: Call) -> int:
    arguments = call.reserve_resources
    assert arguments
    reserve = _Operation.Reserve(arguments.source, arguments.resources)
    return perform_operation(context, arguments.agent_id, _Operation(type=_Type.RESERVE, reserve=reserve))


def unreserve(context: MasterContext, call: Call) -> int:
    arguments = call.unreserve_resources
    assert arguments
    unreserve = _Operation.Unreserve(arguments.resources)
    return perform_operation(context, arguments.agent_id, _Operation(type=_Type.UNRESERVE, unreserve=unreserve))


def create_volumes(context: MasterContext, call: Call) -> int:
    arguments = call.create_volumes
    assert arguments
    create = _Operation.Create(arguments.volumes)
    return perform_operation(context, arguments.agent_id, _Operation(type=_Type.CREATE, create=create))


def destroy_volumes(context: MasterContext, call: Call) -> int:
    arguments = call.destroy_volumes
    assert arguments
    destroy = _Operation.Destroy(arguments.volumes)
    return perform_operation(context, arguments.agent_id, _Operation(type=_Type.DESTROY, destroy=destroy))


def grow_volume(context: MasterContext, call: Call) -> int:
    arguments = call.grow_volume
    assert arguments
    grow = _Operation.GrowVolume(arguments.volume, arguments.addition)
    agent_id = _require_agent_id(arguments.agent_id, "grow_volume")
    return perform_operation(context, agent_id, _Operation(type=_Type.GROW_VOLUME, grow_volume=grow))


def shrink_volume(context: MasterContext, call: Call) -> int:
    arguments = call.shrink_volume
    assert arguments
    shrink = _Operation.ShrinkVolume(arguments.volume, arguments.subtract)
    agent_id = _require_agent_id(arguments.agent_id, "shrink_volume")
    return perform_operation(context, agent_id, _Operation(type=_Type.SHRINK_VOLUME, shrink_volume=shrink))


def perform_operation(context: MasterContext, agent_id: AgentID, operation: Offer.Operation) -> int:
    """Perform an operation on an agent, and return the HTTP status.

    Raises Refusal if the caller lacks a permission, or if the operation is not possible. New reservations and volumes
    record the principal (user name) of their creator. The operation is also refused if that is not the caller's
    principal.
    """
    for action, value in list_required_permissions(operation):
        context.permit.require(action, [value])
    if problem := validate_creator(operation, context.permit.principal):
        raise Refusal(400, f"Invalid {operation.type} operation: {problem}")
    context.master.reservations.perform(agent_id.value, operation)
    return 202


def _require_agent_id(agent_id: AgentID | None, field: str) -> AgentID:
    if agent_id is None:
        raise Refusal(400, f"Failed to validate master::Call: Expecting '{field}.agent_id' to be present")
    return agent_id


FUNCTIONS: Mapping[Call.Type, Function] = {
    Call.Type.RESERVE_RESOURCES: reserve,
    Call.Type.UNRESERVE_RESOURCES: unreserve,
    Call.Type.CREATE_VOLUMES: create_volumes,
    Call.Type.DESTROY_VOLUMES: destroy_volumes,
    Call.Type.GROW_VOLUME: grow_volume,
    Call.Type.SHRINK_VOLUME: shrink_volume,
}
