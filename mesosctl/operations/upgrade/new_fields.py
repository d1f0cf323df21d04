"""Finds the apps, pods and jobs that would stop working as defined under the Marathon of an earlier release."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import Any

from mesosctl.clients.jobs import JobClient, NoJobsError
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.marathon_model.names import is_shortened

Json = dict[str, Any]

_LOSSES = {
    "limits": "the previous version ignores resourceLimits, and removes them when the definition changes",
    "check": "the previous version ignores the port of a check, and uses the app's first port",
    "region": "the previous version starts no tasks outside the masters' region",
    "image": "the previous version cannot start a Docker image with the type MESOS",
    "volume": "the previous version mounts an empty directory where a hostPath names a persistent volume",
    "secrets": "the previous version has no secrets: new tasks will start without them, and changes will be refused",
}


def losses(marathon: MarathonClient) -> list[str]:
    """A warning for each new feature that is in use. A rollback must also work while Marathon is down."""
    try:
        specs = marathon.definitions()
    except MesosctlError as error:
        return [f"cannot check whether apps use fields that the previous version ignores: {error.what}"]
    users: dict[str, dict[str, None]] = {}
    for spec in specs:
        for feature in _features(spec):
            users.setdefault(feature, {})[spec["id"]] = None
    return [f"{', '.join(users[feature])}: {loss}" for feature, loss in _LOSSES.items() if feature in users]


def lost_jobs(marathon: MarathonClient) -> list[str]:
    """A warning if there are jobs, for a previous version without them."""
    try:
        ids = [job.id for job in JobClient(marathon).jobs()]
    except NoJobsError:
        return []
    except MesosctlError as error:
        return [f"cannot check whether there are jobs, which the previous version does not run: {error.what}"]
    loss = "the previous version cannot run jobs and will kill their active runs; their definitions will be kept"
    return [f"{', '.join(ids)}: {loss}"] if ids else []


def renamed_apps(marathon: MarathonClient) -> list[str]:
    """A warning for apps with long ids, for a previous version that shortens their DNS names in another way."""
    try:
        ids = [spec["id"] for spec in marathon.definitions() if is_shortened(spec["id"])]
    except MesosctlError as error:
        return [f"cannot check whether apps have DNS names that the previous version lacks: {error.what}"]
    loss = "the previous version cuts a long id to get its DNS name, so the name with a hash will stop resolving"
    return [f"{', '.join(ids)}: {loss}"] if ids else []


def _features(spec: Json) -> Iterator[str]:
    if any(each.get("resourceLimits") for each in (spec, *spec.get("containers", ()))):
        yield "limits"
    if any("port" in spec.get("check", {}).get(kind, ()) for kind in ("http", "tcp")):
        yield "check"
    of_pod = spec.get("scheduling", {}).get("placement", {}).get("constraints", ())
    if "@region" in (*(each[0] for each in spec.get("constraints", ())), *(each["fieldName"] for each in of_pod)):
        yield "region"
    if spec.get("secrets"):
        yield "secrets"
    container = spec.get("container", {})
    if container.get("type") == "MESOS" and "docker" in container:
        yield "image"
    volumes = container.get("volumes", ())
    persistent = [PurePosixPath(volume["containerPath"]) for volume in volumes if "persistent" in volume]
    mounted = [PurePosixPath(volume["hostPath"]) for volume in volumes if volume.get("hostPath")]
    if any(path.is_relative_to(directory) for path in mounted for directory in persistent):
        yield "volume"
