"""Builds the events that Marathon publishes on its event bus.

Most functions are named after the event that they return. The events' fields follow docs/event-bus.md of the original
Marathon. The caller adds the time with `add_timestamp` before it publishes an event.

The events of a deployment contain the deployment's plan. Its `original` and `target` are still `Group` objects here.
The bus (`event_bus.py`) converts them to JSON, or omits them for subscribers that ask for `plan-format=light`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import msgspec

from mesosctl.runtime.marathon.core.structs import Condition, Deployment, Instance, Step
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.marathon_model import App, AppHealthCheck, find_app, format_version

Event = dict[str, Any]


def status_update(instance: Instance, task_id: str, status: TaskStatus) -> Event:
    """Return the event that reports a status update of one of the instance's tasks."""
    task = next((task for task in instance.tasks if task.id == task_id), None)
    infos = status.container_status.network_infos if status.container_status else ()
    known_agent_id = instance.agent.id if instance.agent else ""

    return {
        "slaveId": status.agent_id.value if status.agent_id else known_agent_id,
        "taskId": task_id,
        "taskStatus": status.state.value,
        "message": status.message or "",
        "appId": instance.app_id,
        "host": instance.agent.host if instance.agent else "",
        "ipAddresses": [
            {"ipAddress": address.ip_address, "protocol": address.protocol.value}
            for info in infos
            for address in info.ip_addresses
        ],
        "ports": list(task.host_ports) if task else [],
        "version": instance.app.version,
        "eventType": "status_update_event",
    }


def instance_changed(instance: Instance) -> Event:
    return {
        "instanceId": instance.id,
        "condition": instance.condition.value,
        "goal": instance.goal.value,
        "runSpecId": instance.app_id,
        "agentId": instance.agent.id if instance.agent else None,
        "host": instance.agent.host if instance.agent else None,
        "runSpecVersion": instance.app.version,
        "eventType": "instance_changed_event",
    }


def unknown_instance_terminated(instance_id: str, app_id: str, condition: Condition) -> Event:
    return {
        "instanceId": instance_id,
        "runSpecId": app_id,
        "condition": condition.value,
        "eventType": "unknown_instance_terminated_event",
    }


def instance_health_changed(instance: Instance, healthy: bool | None) -> Event:
    return {
        "instanceId": instance.id,
        "runSpecId": instance.app_id,
        "healthy": healthy,
        "runSpecVersion": instance.app.version,
        "eventType": "instance_health_changed_event",
    }


def health_status_changed(instance: Instance, alive: bool) -> Event:
    return {
        "appId": instance.app_id,
        "taskId": instance.task_id,
        "instanceId": instance.id,
        "version": instance.app.version,
        "alive": alive,
        "eventType": "health_status_changed_event",
    }


def failed_health_check(instance: Instance, check: AppHealthCheck) -> Event:
    return {
        "appId": instance.app_id,
        "taskId": instance.task_id,
        "instanceId": instance.id,
        "healthCheck": msgspec.to_builtins(check),
        "eventType": "failed_health_check_event",
    }


def health_check(app: App, check: AppHealthCheck, *, added: bool) -> Event:
    """Return the event that reports that a health check was added to the app, or removed from it."""
    return {
        "appId": app.id,
        "version": app.version,
        "healthCheck": msgspec.to_builtins(check),
        "eventType": "add_health_check_event" if added else "remove_health_check_event",
    }


def make_health_check_events(deployment: Deployment) -> Iterator[Event]:
    """Yield one event for each health check that a deployment removes or adds."""
    for app_id in deployment.affected:
        before, after = find_app(deployment.original, app_id), find_app(deployment.target, app_id)
        old = before.healthChecks if before else ()
        new = after.healthChecks if after else ()

        for check in old:
            if before and check not in new:
                yield health_check(before, check, added=False)
        for check in new:
            if after and check not in old:
                yield health_check(after, check, added=True)


def unhealthy_kill(instance: Instance, reason: str) -> Event:
    """Return the event that reports that an instance is killed because it failed its health checks."""
    return {
        "appId": instance.app_id,
        "taskId": instance.task_id,
        "instanceId": instance.id,
        "version": instance.app.version,
        "reason": reason,
        "host": instance.agent.host if instance.agent else "",
        "slaveId": instance.agent.id if instance.agent else None,
        "eventType": "unhealthy_instance_kill_event",
    }


def app_terminated(app_id: str) -> Event:
    return {"appId": app_id, "eventType": "app_terminated_event"}


def group_change_success(group_id: str, version: str) -> Event:
    return {"groupId": group_id, "version": version, "eventType": "group_change_success"}


def deployment_step(event_type: str, deployment: Deployment, step: Step) -> Event:
    return {"plan": _render_plan(deployment), "currentStep": _render_step(step), "eventType": event_type}


def deployment_success(deployment: Deployment) -> Event:
    return {"id": deployment.id, "plan": _render_plan(deployment), "eventType": "deployment_success"}


def deployment_failed(deployment: Deployment, reason: str) -> Event:
    return {"id": deployment.id, "plan": _render_plan(deployment), "reason": reason, "eventType": "deployment_failed"}


def _render_step(step: Step) -> dict[str, Any]:
    return {"actions": [action.json() for action in step.actions]}


def _render_plan(deployment: Deployment) -> dict[str, Any]:
    return {
        "id": deployment.id,
        "original": deployment.original,
        "target": deployment.target,
        "steps": [_render_step(step) for step in deployment.steps],
        "version": deployment.version,
    }


def add_timestamp(event: Event, now: float) -> Event:
    """Return a copy of the event with `now` as its `timestamp`."""
    return {**event, "timestamp": format_version(now)}
