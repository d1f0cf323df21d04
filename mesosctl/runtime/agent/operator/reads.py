"""Handles the read-only calls of the agent's operator API: GET_STATE, GET_TASKS, GET_CONTAINERS and so on.

The handlers convert the agent's records of frameworks, executors and tasks into the response messages of Mesos. A
response must list only what the caller is allowed to see. So the handlers read `context.visible_agent`, a view of the
agent that hides everything else. The table at the end of the file maps call types to handlers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping

from msgspec.structs import replace

from mesosctl.runtime.agent.authorized_view import check_container_action, list_visible_executors
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.operator.context import AgentContext, CallHandler
from mesosctl.runtime.agent.records import ExecutorRecord, ExecutorState, FrameworkRecord, TaskRecord
from mesosctl.runtime.agent.statistics import collect_statistics, read_process_usage
from mesosctl.runtime.http.long_messages import make_lazy_list
from mesosctl.runtime.protocol.agent import Call, Response
from mesosctl.runtime.protocol.basics import ContainerID
from mesosctl.runtime.protocol.containers import ContainerStatus
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.operator import CommonResponse
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.protocol.tasks import Task
from mesosctl.runtime.secret_values import redact_secrets
from mesosctl.runtime.views import make_task_message

_Type = Response.Type
_Container = Response.GetContainers.Container


def get_frameworks(context: AgentContext, call: Call) -> Response:
    return Response(type=_Type.GET_FRAMEWORKS, get_frameworks=_build_frameworks(context.visible_agent))


def get_executors(context: AgentContext, call: Call) -> Response:
    return Response(type=_Type.GET_EXECUTORS, get_executors=_build_executors(context.visible_agent))


def get_tasks(context: AgentContext, call: Call) -> Response:
    return Response(type=_Type.GET_TASKS, get_tasks=_build_tasks(context.visible_agent))


def get_state(context: AgentContext, call: Call) -> Response:
    agent = context.visible_agent
    state = Response.GetState(
        get_tasks=_build_tasks(agent), get_executors=_build_executors(agent), get_frameworks=_build_frameworks(agent)
    )
    return Response(type=_Type.GET_STATE, get_state=state)


def get_agent(context: AgentContext, call: Call) -> Response:
    return Response(type=_Type.GET_AGENT, get_agent=Response.GetAgent(agent_info=context.agent.info))


def get_operations(context: AgentContext, call: Call) -> Response:
    """Return an empty list. This agent completes each operation, such as a reservation, as soon as it arrives."""
    return Response(type=_Type.GET_OPERATIONS, get_operations=CommonResponse.GetOperations())


def get_resource_providers(context: AgentContext, call: Call) -> Response:
    """Return an empty list, because this agent has no resource providers."""
    providers = Response.GetResourceProviders()
    return Response(type=_Type.GET_RESOURCE_PROVIDERS, get_resource_providers=providers)


async def get_containers(context: AgentContext, call: Call) -> Response:
    """List the executors' containers with their resource usage.

    If the call asks for nested or standalone containers, they are listed too.
    """
    options = call.get_containers or Call.GetContainers()
    visible_executors = list_visible_executors(context.agent, context.permit)
    statistics = await collect_statistics(visible_executors, context.usage)
    executor_containers = list(map(_describe_executor_container, visible_executors, statistics))
    nested_containers = await _list_nested_containers(context, options)

    listing = Response.GetContainers((*executor_containers, *nested_containers))
    return Response(type=_Type.GET_CONTAINERS, get_containers=listing)


async def _list_nested_containers(context: AgentContext, options: Call.GetContainers) -> list[_Container]:
    """Return the running nested and standalone containers that the call asks for and the caller may see."""
    containers = []
    for nested in context.nested.running():
        is_requested = options.show_nested if nested.id.parent else options.show_standalone
        if is_requested and _may_view(context, nested.id):
            containers.append(nested)
    if not containers:
        return []

    now = context.clock.now()
    usage_by_pid = await asyncio.to_thread(read_process_usage, [nested.pid for nested in containers])
    # A container whose process has exited meanwhile gets empty statistics. All statistics get the timestamp `now`.
    return [
        _Container(
            container_id=nested.id,
            container_status=ContainerStatus(container_id=nested.id, executor_pid=nested.pid),
            resource_statistics=replace(usage_by_pid.get(nested.pid, ResourceStatistics(timestamp=now)), timestamp=now),
        )
        for nested in containers
    ]


def _may_view(context: AgentContext, container_id: ContainerID) -> bool:
    try:
        check_container_action(
            context.agent, context.permit, context.caller, container_id, "view_containers", "view_standalone_containers"
        )
    except Refusal:
        return False
    return True


def _describe_executor_container(executor: ExecutorRecord, usage: ResourceStatistics) -> _Container:
    container_id = ContainerID(executor.container_id)
    return _Container(
        framework_id=executor.info.framework_id,
        executor_id=executor.info.executor_id,
        executor_name=executor.info.name or "",
        container_id=container_id,
        container_status=ContainerStatus(container_id=container_id, executor_pid=executor.pid),
        resource_statistics=usage,
    )


def prune_images(context: AgentContext, call: Call) -> int:
    raise Refusal(501, "This agent has no image store; prune Docker's images with Docker's own tools")


def _build_frameworks(agent: Agent) -> Response.GetFrameworks:
    def messages(records: Iterable[FrameworkRecord]) -> tuple[Response.GetFrameworks.Framework, ...]:
        return tuple(Response.GetFrameworks.Framework(record.info) for record in records)

    return Response.GetFrameworks(
        frameworks=messages(agent.registry.frameworks.values()),
        completed_frameworks=messages(agent.registry.completed_frameworks.values()),
    )


def _build_executors(agent: Agent) -> Response.GetExecutors:
    def messages(records: Iterable[ExecutorRecord]) -> tuple[Response.GetExecutors.Executor, ...]:
        return make_lazy_list(lambda record: Response.GetExecutors.Executor(redact_secrets(record.info)), records)

    return Response.GetExecutors(
        executors=messages(_iter_live_executors(agent)), completed_executors=messages(_iter_terminated_executors(agent))
    )


def _build_tasks(agent: Agent) -> Response.GetTasks:
    """Return the agent's tasks, grouped into queued, launched, terminated and completed tasks.

    A task is "terminated" once it has exited, and "completed" once its last status update has been acknowledged. Queued
    and launched tasks are listed only if their executor is still alive.
    """
    live_executors = list(_iter_live_executors(agent))
    all_executors = [*_iter_live_executors(agent), *_iter_terminated_executors(agent)]
    return Response.GetTasks(
        queued_tasks=_list_task_messages(live_executors, lambda executor: executor.queued.values()),
        launched_tasks=_list_task_messages(live_executors, lambda executor: executor.launched.values()),
        terminated_tasks=_list_task_messages(all_executors, lambda executor: executor.terminated.values()),
        completed_tasks=_list_task_messages(all_executors, lambda executor: executor.completed),
    )


def _list_task_messages(
    executors: Iterable[ExecutorRecord], tasks_of: Callable[[ExecutorRecord], Iterable[TaskRecord]]
) -> tuple[Task, ...]:
    """Return a message for each task that `tasks_of` selects from each executor.

    The list is lazy: a message is built only when the response is encoded.
    """
    tasks_with_executors = ((task, executor) for executor in executors for task in tasks_of(executor))
    return make_lazy_list(lambda pair: _build_task(*pair), tasks_with_executors)


def _iter_live_executors(agent: Agent) -> Iterator[ExecutorRecord]:
    return (executor for _, executor in agent.registry.executors() if executor.state is not ExecutorState.TERMINATED)


def _iter_terminated_executors(agent: Agent) -> Iterator[ExecutorRecord]:
    """Yield the executors whose container is gone, including the executors of completed frameworks."""
    yield from (executor for _, executor in agent.registry.executors() if executor.state is ExecutorState.TERMINATED)
    for framework in (*agent.registry.frameworks.values(), *agent.registry.completed_frameworks.values()):
        yield from framework.completed


def _build_task(task: TaskRecord, executor: ExecutorRecord) -> Task:
    assert executor.info.framework_id is not None
    return make_task_message(
        task.info,
        framework_id=executor.info.framework_id,
        executor_id=None if executor.is_command else executor.info.executor_id,
        state=task.state,
        resources=task.info.resources,
        statuses=task.statuses,
        # The agent reports the task's newest status here.
        last_sent_status=task.statuses[-1] if task.statuses else None,
    )


HANDLERS: Mapping[Call.Type, CallHandler] = {
    Call.Type.GET_FRAMEWORKS: get_frameworks,
    Call.Type.GET_EXECUTORS: get_executors,
    Call.Type.GET_TASKS: get_tasks,
    Call.Type.GET_STATE: get_state,
    Call.Type.GET_AGENT: get_agent,
    Call.Type.GET_OPERATIONS: get_operations,
    Call.Type.GET_RESOURCE_PROVIDERS: get_resource_providers,
    Call.Type.GET_CONTAINERS: get_containers,
    Call.Type.PRUNE_IMAGES: prune_images,
}
