"""Answers the read-only calls of the Mesos master's operator API, such as GET_STATE, and also the call TEARDOWN.

`api.py` looks up the function for a call in `FUNCTIONS`. Responses are built from `context.visible_state`, the part of
the master's state that the caller may see. Long lists are made with `make_lazy_list`, which builds the entries only
when the response is encoded.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import chain

from mesosctl.runtime.http.long_messages import make_lazy_list
from mesosctl.runtime.master.operator.context import Function, MasterContext
from mesosctl.runtime.master.operator.messages import (
    build_agent_message,
    build_executor_message,
    build_framework_message,
    build_task_message,
)
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.views.roles import list_known_roles
from mesosctl.runtime.protocol.master import Call, Response
from mesosctl.runtime.protocol.operator import CommonResponse
from mesosctl.runtime.protocol.resources import Resource, Role, Value
from mesosctl.runtime.resources import Resources

_Type = Response.Type


def get_agents(context: MasterContext, call: Call) -> Response:
    return Response(type=_Type.GET_AGENTS, get_agents=describe_agents(context.visible_state))


def get_frameworks(context: MasterContext, call: Call) -> Response:
    return Response(type=_Type.GET_FRAMEWORKS, get_frameworks=describe_frameworks(context.visible_state))


def get_executors(context: MasterContext, call: Call) -> Response:
    return Response(type=_Type.GET_EXECUTORS, get_executors=describe_executors(context.visible_state))


def get_tasks(context: MasterContext, call: Call) -> Response:
    return Response(type=_Type.GET_TASKS, get_tasks=describe_tasks(context.visible_state))


def get_state(context: MasterContext, call: Call) -> Response:
    return Response(type=_Type.GET_STATE, get_state=describe_state(context))


def get_roles(context: MasterContext, call: Call) -> Response:
    """Answer GET_ROLES with the weight, frameworks and resources of each role that the caller may see."""
    roles = tuple(
        Role(
            name=role.name,
            weight=role.weight,
            frameworks=tuple(framework.framework_id for framework in role.frameworks),
            resources=_sum_by_name(role.held),
        )
        for role in list_known_roles(context.visible_state)
        if context.permit.allows("view_roles", role.name)
    )
    return Response(type=_Type.GET_ROLES, get_roles=Response.GetRoles(roles))


def get_master(context: MasterContext, call: Call) -> Response:
    state = context.master.state
    master = Response.GetMaster(master_info=state.options.info, start_time=state.started, elected_time=state.elected)
    return Response(type=_Type.GET_MASTER, get_master=master)


def get_operations(context: MasterContext, call: Call) -> Response:
    """Answer GET_OPERATIONS with the offer operations whose status the framework has not acknowledged.

    No other operations are pending, because this master finishes every operation at once.
    """
    operations = CommonResponse.GetOperations(context.master.operations.list_unacknowledged())
    return Response(type=_Type.GET_OPERATIONS, get_operations=operations)


def teardown(context: MasterContext, call: Call) -> int:
    assert call.teardown is not None
    return end_framework(context, call.teardown.framework_id.value)


def end_framework(context: MasterContext, framework_id: str) -> int:
    """Remove a framework and kill its tasks, if the caller may do so, and return the HTTP status."""
    if framework := context.master.state.frameworks.get(framework_id):
        context.permit.require("teardown_frameworks", [framework.info.principal or ""])
    context.master.teardown(framework_id)
    return 200


def describe_state(context: MasterContext) -> Response.GetState:
    """Return all the tasks, executors, frameworks and agents that the caller may see."""
    state = context.visible_state
    return Response.GetState(
        get_tasks=describe_tasks(state),
        get_executors=describe_executors(state),
        get_frameworks=describe_frameworks(state),
        get_agents=describe_agents(state),
    )


def describe_agents(state: State) -> Response.GetAgents:
    """Return the registered agents and those in `State.recovered`."""
    return Response.GetAgents(
        agents=make_lazy_list(build_agent_message, state.agents.values()),
        recovered_agents=tuple(agent.info for agent in state.recovered.values()),
    )


def describe_frameworks(state: State) -> Response.GetFrameworks:
    return Response.GetFrameworks(
        frameworks=tuple(build_framework_message(framework, state) for framework in state.frameworks.values()),
        completed_frameworks=tuple(build_framework_message(framework, state) for framework in state.completed.values()),
    )


def describe_executors(state: State) -> Response.GetExecutors:
    all_executors = chain.from_iterable(framework.executors.values() for framework in state.frameworks.values())
    return Response.GetExecutors(executors=make_lazy_list(build_executor_message, all_executors))


def describe_tasks(state: State) -> Response.GetTasks:
    """Return the running and unreachable tasks, and the completed tasks of both current and removed frameworks."""
    current_frameworks = state.frameworks.values()
    all_frameworks = (*current_frameworks, *state.completed.values())
    return Response.GetTasks(
        tasks=make_lazy_list(
            build_task_message, chain.from_iterable(framework.tasks.values() for framework in current_frameworks)
        ),
        unreachable_tasks=make_lazy_list(
            build_task_message, chain.from_iterable(framework.unreachable.values() for framework in current_frameworks)
        ),
        completed_tasks=make_lazy_list(
            build_task_message, chain.from_iterable(framework.completed for framework in all_frameworks)
        ),
    )


def _sum_by_name(resources: Resources) -> tuple[Resource, ...]:
    """Return one plain scalar resource for each resource name, such as `cpus`, with the total amount."""
    amounts = sorted(resources.quantities().to_floats().items())
    return tuple(Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(amount)) for name, amount in amounts)


FUNCTIONS: Mapping[Call.Type, Function] = {
    Call.Type.GET_AGENTS: get_agents,
    Call.Type.GET_FRAMEWORKS: get_frameworks,
    Call.Type.GET_EXECUTORS: get_executors,
    Call.Type.GET_TASKS: get_tasks,
    Call.Type.GET_ROLES: get_roles,
    Call.Type.GET_STATE: get_state,
    Call.Type.GET_MASTER: get_master,
    Call.Type.GET_OPERATIONS: get_operations,
    Call.Type.TEARDOWN: teardown,
}
