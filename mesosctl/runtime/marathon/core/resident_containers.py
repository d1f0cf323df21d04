"""Prevents two kinds of data loss in the Docker containers of apps.

First, programs such as RabbitMQ store their data under the host name, and Docker chooses a random host name for each
container. After a restart, the program would not find its data. So an instance with persistent volumes gets a *lasting*
host name at its first launch, and keeps that name for all later containers. The name consists of the app's id and the
lowest free number. An instance that is already running keeps the name that Docker gave it.

Second, an image may declare a `VOLUME` at a path where the app mounts nothing. Docker then stores that path's data in
an anonymous volume, which the next container does not get. Such a path is *uncovered*, and `find_uncovered_volumes`
reports it.

The host name and the `VOLUME`s of a running container come from the output of `docker inspect`. Mesos' Docker executor
attaches that output to the task's status.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable
from itertools import count
from pathlib import PurePosixPath

import msgspec

from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.shared.marathon_model import App, RunSpec
from mesosctl.shared.marathon_model.own_labels import DISPOSABLE_VOLUMES

_LONGEST_STEM = 55
"""The greatest length of the part of a host name before the number. A whole host name has at most 63 characters."""
_HOSTNAME = re.compile(r"[A-Za-z0-9_.-]{1,64}")
_MAX_REPORTED_VOLUMES = 10
_MAX_REPORTED_PATH_LENGTH = 255


class _Config(msgspec.Struct, frozen=True, rename="pascal"):
    """The fields of `Config` in the output of `docker inspect` that are needed here."""

    hostname: str = ""
    volumes: dict[str, msgspec.Raw] | None = None


class _Inspection(msgspec.Struct, frozen=True, rename="pascal"):
    config: _Config = _Config()
    image: str = ""


def has_lasting_hostname(app: RunSpec) -> bool:
    """Return whether the app has persistent volumes, and runs in Docker containers that have their own host names.

    A container has no host name of its own if it shares a network or UTS namespace with the host or another container.
    """
    if not (app.resident and isinstance(app, App) and get_image(app)):
        return False
    network = _get_docker_parameter(app, "net", "network") or app.network
    return network != "host" and not network.startswith("container:") and not _get_docker_parameter(app, "uts")


def assign_hostname(instance: Instance, app: RunSpec, siblings: Iterable[Instance]) -> Instance:
    """Return the instance with the host name for its first launch, such as `db-shop-0` for `/shop/db`.

    The name is unique among `siblings`, the app's other instances. But if the app sets a host name as a Docker
    parameter, every instance gets that name. Call this only if `has_lasting_hostname(app)` is true.
    """
    stem = "-".join(reversed(app.id.strip("/").split("/"))).replace(".", "-")[:_LONGEST_STEM]
    taken = {sibling.hostname for sibling in siblings}
    first_free_name = next(name for number in count() if (name := f"{stem}-{number}") not in taken)
    return msgspec.structs.replace(instance, hostname=_get_docker_parameter(app, "h", "hostname") or first_free_name)


def hostname_at_launch(instance: Instance, app: RunSpec) -> str | None:
    """Return the lasting host name that Marathon must pass to Docker, or None.

    The result is None if the app's containers get no lasting host names, or if the app's own Docker parameters already
    set the host name.
    """
    return instance.hostname if has_lasting_hostname(app) and not _get_docker_parameter(app, "h", "hostname") else None


def with_running_hostname(instance: Instance) -> Instance:
    """Return the instance with its container's present host name recorded as the lasting host name.

    This is for instances that an older release of mesosctl launched without a lasting host name. Such an instance keeps
    Docker's random name from now on, because its data may be stored under that name. An instance that already has a
    lasting host name, or needs none, is returned unchanged.
    """
    if instance.hostname or not has_lasting_hostname(instance.app):
        return instance
    name = _read_inspection(instance).config.hostname
    return msgspec.structs.replace(instance, hostname=name) if _HOSTNAME.fullmatch(name) else instance


def find_uncovered_volumes(app: RunSpec, instances: Iterable[Instance]) -> list[str]:
    """Return the `VOLUME` paths whose data would be lost if the running instances were replaced.

    Each instance is judged by the image and the mounts that it runs with, whatever `app` defines now. A path is left
    out if the label `DISPOSABLE_VOLUMES` lists it, either in `app` or in the instance's definition.
    """
    uncovered: set[str] = set()
    for instance in instances:
        if not (instance.is_running and isinstance(instance.app, App) and get_image(instance.app)):
            continue
        declared = _read_inspection(instance).config.volumes or {}
        paths = {posixpath.normpath(path)[:_MAX_REPORTED_PATH_LENGTH] for path in declared}
        paths -= _read_disposable_paths(app) | _read_disposable_paths(instance.app)
        uncovered.update(path for path in paths if not is_covered(path, instance.app))
    return sorted(uncovered)[:_MAX_REPORTED_VOLUMES]


def is_covered(path: str, app: App) -> bool:
    """Return whether the app mounts something at a `VOLUME` path of its image.

    For example, an image declares `VOLUME /var/lib/db`. A mount at `/var/lib` does not cover this path, because Docker
    still mounts an anonymous volume at `/var/lib/db`. A mount at `/var/lib/db/data` counts as covering the path,
    because the app's author has chosen which part to keep.
    """
    # A volume at exactly the declared path always covers that path, even if it is a secret or is read-only.
    if any(posixpath.normpath(volume.containerPath) == path for volume in app.volumes):
        return True
    return any(PurePosixPath(mount).is_relative_to(path) for mount in _list_mount_points(app))


def _read_disposable_paths(app: RunSpec) -> set[str]:
    return {posixpath.normpath(path.strip()) for path in app.labels.get(DISPOSABLE_VOLUMES, "").split(",")}


def _list_mount_points(app: App) -> list[str]:
    """Return the container paths at which the app mounts something that can hold data."""
    paths = [volume.containerPath for volume in app.volumes if volume.secret is None and volume.mode == "RW"]
    docker = app.container.docker if app.container else None
    for parameter in docker.parameters if docker else ():
        if parameter.key in ("v", "volume"):
            # The value is SOURCE:TARGET[:OPTIONS]. Without a colon it is an anonymous volume, which adds no path.
            paths += parameter.value.split(":")[1:2]
        elif parameter.key == "tmpfs":
            paths.append(parameter.value.partition(":")[0])
        elif parameter.key == "mount":
            paths += re.findall(r"\b(?:target|destination|dst)=([^,]+)", parameter.value)
    return paths


def get_image(app: RunSpec) -> str | None:
    return app.container.docker.image if isinstance(app, App) and app.container and app.container.docker else None


def _get_docker_parameter(app: RunSpec, *keys: str) -> str | None:
    """Return the value of the app's last Docker parameter that has one of these keys, or None."""
    docker = app.container.docker if isinstance(app, App) and app.container else None
    if not docker:
        return None
    return next((parameter.value for parameter in reversed(docker.parameters) if parameter.key in keys), None)


def read_image_id(instance: Instance) -> str:
    """Return the id of the image that the instance's container runs, or "" if it is unknown."""
    id = _read_inspection(instance).image
    return id if re.fullmatch("sha256:[0-9a-f]{64}", id) else ""


def _read_inspection(instance: Instance) -> _Inspection:
    """Return the container's description from the task's status, or an empty one if the status has none."""
    data = instance.task.status.data if instance.task and instance.task.status else None
    try:
        return msgspec.json.decode(data or b"", type=tuple[_Inspection])[0]
    except (msgspec.MsgspecError, UnicodeDecodeError):
        # The task is not running, or has a custom executor that does not attach the output of `docker inspect`.
        return _Inspection()
