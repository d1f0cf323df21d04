"""Builds the JSON of an agent's `/state`, `/containers` and `/monitor/statistics`, and its metrics.

The field names are the same as in Apache Mesos. The HTTP handlers in `endpoints.py` call these functions. A function
whose name ends in `_view` returns one part of a response.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.agent.authorized_view import list_visible_executors
from mesosctl.runtime.agent.core import CAPABILITIES, Agent
from mesosctl.runtime.agent.records import ExecutorRecord, ExecutorState, FrameworkRecord, TaskRecord
from mesosctl.runtime.agent.statistics import Usage, collect_statistics, list_running_executors
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.http.pieces import LazyList
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.runtime.resources import Form, Resources, apply_checkpointed, summarize_resources
from mesosctl.runtime.server_address import ServerAddress
from mesosctl.runtime.version import describe_version
from mesosctl.runtime.views import attributes_view, reservations_view, role_of, task_view

Json = dict[str, Any]
ExecutorUsage = tuple[ExecutorRecord, ResourceStatistics]
"""An executor with the resource usage of its container."""

_LIVE_STATES = ("staging", "starting", "running", "killing")
_ENDED_STATES = ("finished", "failed", "killed", "lost", "gone")
_SCALARS = ("cpus", "mem", "disk", "gpus")


def state_view(agent: Agent, address: ServerAddress, flags: Mapping[str, str] | None, started: float) -> Json:
    """Return the JSON of `/state`: the agent's identity and resources, and its frameworks with their executors.

    `flags` are the agent's command-line flags, or None if the caller may not see them. `started` is the agent's start
    time.
    """
    total = apply_checkpointed(agent.info.resources, agent.checkpointed)
    used = _sum_allocated(agent)
    reserved = total.reservations()

    view: Json = describe_version() | {
        "start_time": started,
        "id": agent.info.id.value if agent.info.id else "",
        "pid": f"slave(1)@{format_host_and_port(address.ip, address.port)}",
        "hostname": agent.info.hostname,
        "capabilities": [capability.type for capability in CAPABILITIES],
        "resources": summarize_resources(total),
        "reserved_resources": reservations_view(total),
        "unreserved_resources": summarize_resources(total.select_unreserved()),
        "reserved_resources_full": {role: part.to_messages(Form.ENDPOINT) for role, part in reserved.items()},
        "unreserved_resources_full": total.select_unreserved().to_messages(Form.ENDPOINT),
        "reserved_resources_allocated": reservations_view(used),
        "unreserved_resources_allocated": summarize_resources(used.select_unreserved()),
        "resource_providers": [],
        "attributes": attributes_view(agent.info.attributes),
        "frameworks": [_framework_view(framework) for framework in agent.registry.frameworks.values()],
        "completed_frameworks": [
            _framework_view(framework) for framework in agent.registry.completed_frameworks.values()
        ],
    }

    if agent.master:
        view["master_hostname"] = agent.master.hostname
    if flags is not None:
        view["flags"] = flags
        if "log_dir" in flags:
            view["log_dir"] = flags["log_dir"]
    return view


def _framework_view(framework: FrameworkRecord) -> Json:
    """Return a framework as JSON. Executors whose container is gone are shown as completed."""
    info = framework.info
    live = [executor for executor in framework.executors.values() if executor.state is not ExecutorState.TERMINATED]
    ended = [executor for executor in framework.executors.values() if executor.state is ExecutorState.TERMINATED]

    view: Json = {
        "id": framework.id,
        "name": info.name,
        "user": info.user,
        "failover_timeout": info.failover_timeout,
        "checkpoint": info.checkpoint,
        "hostname": info.hostname or "",
        "executors": LazyList(_executor_view, live),
        "completed_executors": LazyList(_executor_view, (*ended, *framework.completed)),
    }

    if info.roles:
        view["roles"] = info.roles
    else:
        view["role"] = info.role or "*"
    return view


def _executor_view(executor: ExecutorRecord) -> Json:
    """Return an executor as JSON, with its running, queued and completed tasks."""
    held = executor.sum_resources() if executor.state is not ExecutorState.TERMINATED else executor.own_resources
    view: Json = {
        "id": executor.id,
        "name": executor.info.name or "",
        "source": executor.info.source or "",
        "container": executor.container_id,
        "directory": executor.directory,
        "resources": summarize_resources(held),
        "role": role_of(executor.info.resources),
        "tasks": [_task_view(task, executor) for task in executor.launched.values()],
        "queued_tasks": [_queued_task_view(task, executor) for task in executor.queued.values()],
        "completed_tasks": [
            _task_view(task, executor) for task in (*executor.terminated.values(), *executor.completed)
        ],
    }

    if executor.info.labels:
        view["labels"] = executor.info.labels.labels
    if executor.info.type:
        view["type"] = executor.info.type
    return view


def _queued_task_view(task: TaskRecord, executor: ExecutorRecord) -> Json:
    view = _task_view(task, executor)
    del view["state"], view["statuses"]
    return view


def _task_view(task: TaskRecord, executor: ExecutorRecord) -> Json:
    assert executor.info.framework_id is not None
    return task_view(
        task.info,
        executor.info.framework_id.value,
        None if executor.is_command else executor.id,
        task.state,
        task.resources,
        task.statuses,
    )


async def containers_view(agent: Agent, usage: Usage, permit: Permit) -> LazyList[ExecutorUsage]:
    """Return the list for `/containers`: the running containers that the caller may see, with their resource usage.

    `usage` is the function that measures the containers. `permit` holds the caller's rights.
    """

    def view(measured: ExecutorUsage) -> Json:
        executor, _ = measured
        return _usage_view(measured) | {
            "container_id": executor.container_id,
            "status": {"container_id": {"value": executor.container_id}, "executor_pid": executor.pid},
        }

    executors = list_visible_executors(agent, permit)
    return LazyList(view, zip(executors, await collect_statistics(executors, usage), strict=True))


async def statistics_view(agent: Agent, usage: Usage) -> LazyList[ExecutorUsage]:
    """Return the list for `/monitor/statistics`: the resource usage of all running containers."""
    executors = list_running_executors(agent)
    return LazyList(_usage_view, zip(executors, await collect_statistics(executors, usage), strict=True))


def _usage_view(measured: ExecutorUsage) -> Json:
    executor, used = measured
    assert executor.info.framework_id is not None
    return {
        "executor_id": executor.id,
        "executor_name": executor.info.name or "",
        "framework_id": executor.info.framework_id.value,
        "source": executor.info.source or "",
        "statistics": used,
    }


def collect_agent_metrics(agent: Agent, uptime: float) -> dict[str, float]:
    """Return the agent's `slave/…` metrics about executors, tasks and resources, by the names that Mesos uses."""
    counters = agent.registry.counters
    executors = [executor for _, executor in agent.registry.executors()]
    total, used = apply_checkpointed(agent.info.resources, agent.checkpointed), _sum_allocated(agent)
    metrics = {
        "registered": float(agent.master is not None),
        "uptime_secs": uptime,
        "frameworks_active": float(len(agent.registry.frameworks)),
        "executors_registering": _count(executors, ExecutorState.REGISTERING),
        "executors_running": _count(executors, ExecutorState.RUNNING),
        "executors_terminating": _count(executors, ExecutorState.TERMINATING),
    }

    # For a live state, the metric is the number of tasks that are in that state now. For a terminal state, it is the
    # number of tasks that have reached that state since the agent started.
    states = [task.state for executor in executors for task in executor.tasks()]
    for name in _LIVE_STATES:
        metrics[f"tasks_{name}"] = float(states.count(TaskState[f"TASK_{name.upper()}"]))
    for name in _ENDED_STATES:
        metrics[f"tasks_{name}"] = float(counters[f"tasks_{name}"])
    for name in _COUNTER_NAMES:
        metrics[name] = float(counters[name])

    for name in _SCALARS:
        capacity, allocated = total.scalar(name), used.scalar(name)
        metrics |= {
            f"{name}_total": capacity,
            f"{name}_used": allocated,
            f"{name}_percent": allocated / capacity if capacity else 0.0,
        }
        # The agent does not oversubscribe, so it has no revocable resources.
        metrics |= {f"{name}_revocable_{what}": 0.0 for what in ("total", "used", "percent")}

    return {f"slave/{name}": value for name, value in metrics.items()}


_COUNTER_NAMES = (
    "container_launch_errors",
    "executors_preempted",
    "executors_terminated",
    "invalid_framework_messages",
    "invalid_status_updates",
    "valid_framework_messages",
    "valid_status_updates",
)


def _count(executors: Iterable[ExecutorRecord], state: ExecutorState) -> float:
    return float(sum(executor.state is state for executor in executors))


def _sum_allocated(agent: Agent) -> Resources:
    return Resources.total(executor.sum_resources() for _, executor in agent.registry.executors())
