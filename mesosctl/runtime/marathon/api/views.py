"""Builds the JSON in which Marathon's REST API shows apps and their tasks.

An app's JSON is its definition, plus optional parts about its current state, such as task counts or the tasks
themselves. A client asks for these parts with the query parameter `embed`. The constants below are the parts' names.

Marathon's versions are timestamps, so `format_version` is used here to format any time.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection
from functools import partial
from typing import Any

from mesosctl.runtime.http.pieces import make_lazy_if_long
from mesosctl.runtime.marathon.api.context import Context
from mesosctl.runtime.marathon.api.statistics import compute_task_statistics, count_tasks
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition, HealthResult, Instance, VolumeRecord
from mesosctl.runtime.protocol.tasks import CheckStatusInfo
from mesosctl.shared.marathon_model import App, Pod, app_json, format_version

Json = dict[str, Any]

COUNTS = "counts"
TASKS = "tasks"
DEPLOYMENTS = "deployments"
READINESS = "readiness"
LAST_FAILURE = "lastTaskFailure"
STATISTICS = "taskStats"
FAILURES = "failures"
DIAGNOSIS = "diagnosis"

_PREFIXES = ("group.apps.", "apps.", "app.")
_STATES = {
    Condition.PROVISIONED: "TASK_STAGING",
    Condition.STAGING: "TASK_STAGING",
    Condition.STARTING: "TASK_STARTING",
    Condition.RUNNING: "TASK_RUNNING",
    Condition.KILLING: "TASK_KILLING",
    Condition.UNREACHABLE: "TASK_UNREACHABLE",
    Condition.UNREACHABLE_INACTIVE: "TASK_UNREACHABLE",
}


def parse_embeds(values: Collection[str]) -> set[str]:
    """Return the optional parts that these values of `?embed=` ask for, including the parts that they imply.

    A value may begin with one of `_PREFIXES`, so `apps.tasks` and `tasks` mean the same.
    """
    embedded: set[str] = set()
    for name in values:
        prefix = next((prefix for prefix in _PREFIXES if name.startswith(prefix)), "")
        embedded.add(name.removeprefix(prefix))

    if FAILURES in embedded:
        embedded |= {LAST_FAILURE, TASKS, COUNTS, DEPLOYMENTS}
    if "count" in embedded:
        embedded.add(COUNTS)
    if TASKS in embedded:
        embedded.add(DEPLOYMENTS)
    return embedded


def is_listed_as_task(instance: Instance) -> bool:
    """Return whether the API lists this instance among the tasks of apps.

    Instances of pods are never listed. An instance with a reservation, such as a persistent volume, is listed even if
    it has no task.
    """
    if isinstance(instance.app, Pod) or instance.agent is None:
        return False
    return instance.reservation is not None or (instance.task is not None and instance.condition in _STATES)


def list_visible_instances(marathon: Marathon, app_id: str | None = None) -> list[Instance]:
    """Return the instances that the API shows as tasks, of one app or of all apps."""
    return [instance for instance in marathon.instances(app_id) if is_listed_as_task(instance)]


def render_app(context: Context, app: App, embed: Collection[str]) -> Json:
    """Return an app's definition as JSON, with the optional parts that `embed` lists.

    If the app has many tasks, they are returned as a lazy list, and are rendered only while the response is encoded.
    """
    marathon = context.marathon
    view = app_json(app)
    instances = list_visible_instances(marathon, app.id)

    if COUNTS in embed:
        view |= count_tasks(marathon, instances)
    if TASKS in embed:
        view["tasks"] = make_lazy_if_long(partial(render_task, marathon), instances)
    if DEPLOYMENTS in embed:
        view["deployments"] = [{"id": id} for id in marathon.list_deployment_ids(app.id)]
    if STATISTICS in embed:
        view["taskStats"] = compute_task_statistics(marathon, app, instances)
    if READINESS in embed:
        view["readinessCheckResults"] = [render_readiness_result(result) for result in marathon.readiness(app.id)]
    if LAST_FAILURE in embed and (failure := context.archive.failures.get(app.id)):
        view["lastTaskFailure"] = failure
    if DIAGNOSIS in embed:
        view["diagnosis"] = marathon.diagnose(app)
    return view


def render_task(marathon: Marathon, instance: Instance) -> Json:
    """Return the JSON of an instance's task: where it runs, its state and times, and the results of its checks.

    `is_listed_as_task` must be true for the instance.
    """
    task, agent = instance.task, instance.agent
    assert agent is not None
    addresses = dict.fromkeys(task.addresses) if task else ()
    volumes = instance.reservation.volumes if instance.reservation else ()

    view: Json = {
        "appId": instance.app_id,
        "host": agent.host,
        "id": instance.task_id,
        "ipAddresses": [{"ipAddress": ip, "protocol": _detect_ip_version(ip)} for ip in addresses],
        "ports": list(task.host_ports) if task else [],
        "servicePorts": list(instance.app.service_ports),
        "slaveId": agent.id,
        "state": _STATES.get(instance.condition, "TASK_KILLED"),
        "version": instance.app.version,
        "localVolumes": [_render_local_volume(instance.app_id, volume) for volume in volumes],
    }

    if task:
        view["stagedAt"] = format_version(task.staged_at)
    if task and task.started_at is not None:
        view["startedAt"] = format_version(task.started_at)
    if agent.region is not None:
        view["region"] = agent.region
    if agent.zone is not None:
        view["zone"] = agent.zone

    results = [render_health_result(instance, result) for result in marathon.health(instance) if result]
    if results:
        view["healthCheckResults"] = results
    check = task and task.status and task.status.check_status
    if check:
        view["checkResult"] = render_check_result(check)
    return view


def _render_local_volume(app_id: str, volume: VolumeRecord) -> Json:
    uuid = volume.id.rpartition("#")[2]
    return {"runSpecId": app_id, "containerPath": volume.path, "uuid": uuid, "persistenceId": volume.id}


def render_health_result(instance: Instance, result: HealthResult) -> Json:
    view: Json = {
        "alive": result.alive,
        "consecutiveFailures": result.consecutive_failures,
        "instanceId": instance.id,
    }

    for name, timestamp in (
        ("firstSuccess", result.first_success),
        ("lastSuccess", result.last_success),
        ("lastFailure", result.last_failure),
    ):
        if timestamp is not None:
            view[name] = format_version(timestamp)
    if result.last_failure_cause:
        view["lastFailureCause"] = result.last_failure_cause
    return view


def render_check_result(check: CheckStatusInfo) -> Json:
    """Return the JSON of the latest result of an app's `check`, which may be an HTTP, TCP or command check."""
    view: Json = {}
    if check.http and check.http.status_code is not None:
        view["http"] = {"statusCode": check.http.status_code}
    if check.tcp and check.tcp.succeeded is not None:
        view["tcp"] = {"succeeded": check.tcp.succeeded}
    if check.command and check.command.exit_code is not None:
        view["exec"] = {"exitCode": check.command.exit_code}
    return view


def render_readiness_result(result: Any) -> Json:
    """Return the JSON of the result of a readiness check. `result` is a `ReadinessResult` from Marathon's core."""
    view: Json = {"name": result.name, "taskId": result.task_id, "ready": result.ready}
    if result.status is not None:
        view["lastResponse"] = {
            "status": result.status,
            "contentType": result.content_type or "",
            "body": result.body or "",
        }
    return view


def _detect_ip_version(ip: str) -> str:
    try:
        return f"IPv{ipaddress.ip_address(ip).version}"
    except ValueError:
        return "IPv4"
