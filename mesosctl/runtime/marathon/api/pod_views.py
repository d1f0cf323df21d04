"""Builds the JSON in which Marathon's REST API shows the status of pods, their instances and their containers.

Each instance of a pod has one task per container. The JSON follows `types/podStatus.raml` in the API specification of
the original Marathon.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import partial
from typing import Any

import msgspec

from mesosctl.runtime.http.pieces import make_lazy_if_long
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.offer_matching import list_demands
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance, InstanceTask
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import Pod, config_version, format_version, parse_version, pod_json
from mesosctl.shared.marathon_model.pod import PodContainer

Json = dict[str, Any]

_STATES = {Condition.PROVISIONED: "TASK_STAGING", Condition.UNREACHABLE_INACTIVE: "TASK_UNREACHABLE"}
"""Maps a condition to a Mesos task state. For any other condition, the state is `TASK_` and the condition's name."""
_RESOURCES = ("cpus", "mem", "disk", "gpus")
_STAGING = frozenset({Condition.PROVISIONED, Condition.STAGING, Condition.STARTING})
PATH = "/v2/pods"


def render_pod_status(marathon: Marathon, pod: Pod, failure: Json | None) -> Json:
    """Return the status of a pod and of its instances. `failure` is the last failure of one of the pod's tasks.

    The pod is STABLE if it has exactly the desired number of instances, and all are stable and up to date. If there are
    many instances, they are returned as a lazy list, and are rendered only while the response is encoded.
    """
    instances = marathon.instances(pod.id)
    is_stable_and_current = [
        _derive_instance_state(marathon, instance) == "STABLE" and config_version(instance.app) == config_version(pod)
        for instance in instances
    ]
    is_stable = sum(is_stable_and_current) >= pod.instances and len(is_stable_and_current) == pod.instances

    view: Json = {
        "id": pod.id,
        "spec": pod_json(pod),
        "status": "STABLE" if is_stable else "DEGRADED",
        "instances": make_lazy_if_long(partial(render_instance_status, marathon), instances),
        "terminationHistory": [_render_termination(failure)] if failure else [],
        "diagnosis": marathon.diagnose(pod),
    }

    last_changed = max([parse_version(pod.version), *(instance.since for instance in instances)])
    return {**view, **_render_timestamps(last_changed), "lastChanged": format_version(last_changed)}


def render_instance_status(marathon: Marathon, instance: Instance) -> Json:
    """Return the status of one instance of a pod: its state, containers, agent, networks and volumes."""
    pod = instance.app
    assert isinstance(pod, Pod)
    view: Json = {
        "id": instance.id,
        "status": _derive_instance_state(marathon, instance),
        "conditions": [],
        "specReference": f"{PATH}{pod.id}::versions/{pod.version}",
        "resources": _sum_resources(pod),
        "containers": [
            _render_container(container, task)
            for task in instance.tasks
            for container in pod.containers
            if container.name == task.container
        ],
    }

    if instance.agent:
        view["agentHostname"] = instance.agent.host
        view["agentId"] = instance.agent.id
        view["agent"] = instance.agent.id
        if instance.agent.region is not None:
            view["agentRegion"] = instance.agent.region
        if instance.agent.zone is not None:
            view["agentZone"] = instance.agent.zone

    if networks := _render_networks(instance.tasks):
        view["networks"] = networks
    if instance.reservation and (volumes := instance.reservation.volumes):
        view["localVolumes"] = [{"name": volume.path, "persistenceId": volume.id} for volume in volumes]
    # If several tasks have a status message, the instance shows the first message.
    for task in instance.tasks:
        if message := _get_status_message(task):
            view["message"] = message
            break

    return {**view, **_render_timestamps(instance.since), "lastChanged": format_version(instance.since)}


def render_killed_instance(marathon: Marathon, instance: Instance) -> Json:
    """Return the JSON with which the API confirms that an instance is killed.

    The original Marathon's documentation promises the instance's status here, but Marathon 1.5 really sends a different
    set of fields. Clients rely on the real fields. So the result has both the status and those fields.
    """
    agent, pod = instance.agent, instance.app
    start_times = [task.started_at for task in instance.tasks if task.started_at is not None]
    state: Json = {"condition": _render_condition(instance.condition), "since": format_version(instance.since)}
    if start_times:
        state["activeSince"] = format_version(min(start_times))

    view: Json = {
        "instanceId": {"idString": instance.id},
        "agentInfo": {"host": agent.host, "agentId": agent.id, "attributes": []} if agent else {},
        "tasksMap": {task.id: _render_killed_task(instance, task) for task in instance.tasks},
        "runSpecVersion": pod.version,
        "state": state,
    }
    if pod.unreachableStrategy != "disabled":
        view["unreachableStrategy"] = msgspec.to_builtins(pod.unreachableStrategy)
    return render_instance_status(marathon, instance) | view


def _render_condition(condition: Condition) -> Json:
    """Return a condition in the form in which Marathon 1.5 writes it."""
    return {"str": "created" if condition is Condition.PROVISIONED else condition.value.lower()}


def _render_killed_task(instance: Instance, task: InstanceTask) -> Json:
    addresses = [{"ipAddress": ip, "protocol": "IPv6" if ":" in ip else "IPv4"} for ip in task.addresses]
    status: Json = {
        "stagedAt": format_version(task.staged_at),
        "condition": _render_condition(task.condition),
        "networkInfo": {
            "hostName": instance.agent.host if instance.agent else "",
            "hostPorts": list(task.host_ports),
            "ipAddresses": addresses,
        },
    }
    if task.started_at is not None:
        status["startedAt"] = format_version(task.started_at)
    return {"taskId": task.id, "runSpecVersion": instance.app.version, "status": status}


def _derive_instance_state(marathon: Marathon, instance: Instance) -> str:
    """Return the state of a pod's instance: TERMINAL, PENDING, STAGING, DEGRADED or STABLE."""
    if instance.goal is not Goal.RUNNING or instance.condition is Condition.KILLING:
        return "TERMINAL"
    if instance.task is None:
        return "PENDING"
    if instance.condition in _STAGING:
        return "STAGING"
    if instance.condition is not Condition.RUNNING:
        return "DEGRADED"
    return "STABLE" if not instance.app.has_health_checks or marathon.healthy(instance) else "DEGRADED"


def _render_container(container: PodContainer, task: InstanceTask) -> Json:
    """Return the status of one container, from its definition and its task: state, endpoints, health and resources."""
    healthy = task.status.healthy if task.status else None
    endpoints = []
    for endpoint, port in zip(container.endpoints, task.ports, strict=True):
        endpoint_view: Json = {"name": endpoint.name}
        if port is not None:
            endpoint_view["allocatedHostPort"] = port
        if container.healthCheck is not None and healthy is not None:
            endpoint_view["healthy"] = healthy
        endpoints.append(endpoint_view)

    view: Json = {
        "name": container.name,
        "status": _STATES.get(task.condition, f"TASK_{task.condition.value.upper()}"),
        "containerId": task.id,
        "endpoints": endpoints,
        "conditions": [],
    }
    if container.healthCheck is not None and healthy is not None:
        condition = {"name": "healthy", "value": str(healthy).lower(), "reason": "health-reported-by-mesos"}
        view["conditions"] = [
            {**condition, "lastChanged": _format_status_time(task), "lastUpdated": _format_status_time(task)}
        ]

    view["resources"] = {name: _round_amount(float(getattr(container.resources, name))) for name in _RESOURCES}
    if message := _get_status_message(task):
        view["message"] = message
    if task.condition.terminal:
        view["termination"] = {"message": _get_status_message(task) or ""}
    return {**view, **_render_timestamps(task.since), "lastChanged": format_version(task.since)}


def _get_status_message(task: InstanceTask) -> str | None:
    """Return the message in the task's latest status, unless the task is running. Return None if there is none."""
    if task.status is None or task.status.state is TaskState.TASK_RUNNING:
        return None
    return task.status.message or None


def _format_status_time(task: InstanceTask) -> str:
    """Return the time of the task's latest status update, or else the time when its condition last changed."""
    at = task.status.timestamp if task.status else None
    return format_version(task.since if at is None else at)


def _render_networks(tasks: Sequence[InstanceTask]) -> list[Json]:
    """Return the networks that the tasks are attached to. Each network lists the tasks' IP addresses in it."""
    networks: dict[str | None, list[str]] = {}
    for task in tasks:
        container = task.status.container_status if task.status else None
        for info in container.network_infos if container else ():
            known_ips = networks.setdefault(info.name, [])
            known_ips += [ip for address in info.ip_addresses if (ip := address.ip_address) and ip not in known_ips]

    return [
        {**({"name": name} if name else {}), "addresses": addresses}
        for name, addresses in networks.items()
        if addresses
    ]


def _sum_resources(pod: Pod) -> Json:
    """Return the total resources of one instance, adding up the pod's executor and all its containers."""
    needed = list_demands(pod)
    return {name: _round_amount(sum(float(getattr(resources, name)) for resources in needed)) for name in _RESOURCES}


def _round_amount(value: float) -> float:
    """Round to three decimals. A whole number becomes an int, so that its JSON has no decimal point."""
    rounded = round(value, 3)
    return int(rounded) if rounded.is_integer() else rounded


def _render_termination(failure: Json) -> Json:
    """Return an entry of `terminationHistory` for a failed task."""
    return {
        # Recover the instance's id by removing the last two dot-separated parts of the task's id.
        "instanceID": failure["taskId"].rsplit(".", 2)[0],
        "terminatedAt": failure["timestamp"],
        "message": failure["message"] or failure["state"],
    }


def _render_timestamps(since: float) -> Json:
    return {"statusSince": format_version(since), "lastUpdated": format_version(time.time())}
