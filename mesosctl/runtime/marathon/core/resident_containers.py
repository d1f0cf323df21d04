"""What keeps the data of a Docker container with persistent volumes: a lasting host name, and covered `VOLUME`s.

Programs such as RabbitMQ file their data under the host name, which Docker otherwise chooses at random. An instance is
named at its first launch, with the lowest number that its app has free. One that is already running keeps its name.

Docker's executors, ours and Apache's, attach the output of `docker inspect` to the status of a running task.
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

_LONGEST_STEM = 55
"""A host name has at most 63 characters, including the number."""
_HOSTNAME = re.compile(r"[A-Za-z0-9_.-]{1,64}")
_MOST_VOLUMES, _LONGEST_PATH = 10, 255


class _Config(msgspec.Struct, frozen=True, rename="pascal"):
    hostname: str = ""
    volumes: dict[str, msgspec.Raw] | None = None


class _Inspection(msgspec.Struct, frozen=True, rename="pascal"):
    config: _Config


def has_lasting_hostname(app: RunSpec) -> bool:
    """Whether the app's instances have volumes, and run in containers that do not share a host name."""
    if not (app.resident and isinstance(app, App) and _image(app)):
        return False
    network = _parameter(app, "net", "network") or app.network
    return network != "host" and not network.startswith("container:") and not _parameter(app, "uts")


def named(instance: Instance, app: RunSpec, siblings: Iterable[Instance]) -> Instance:
    """The instance with a name for its first launch of `app`, which `has_lasting_hostname`."""
    stem = "-".join(reversed(app.id.strip("/").split("/"))).replace(".", "-")[:_LONGEST_STEM]
    taken = {sibling.hostname for sibling in siblings}
    free = next(name for number in count() if (name := f"{stem}-{number}") not in taken)
    return msgspec.structs.replace(instance, hostname=_parameter(app, "h", "hostname") or free)


def hostname_at_launch(instance: Instance, app: RunSpec) -> str | None:
    """None if the container cannot have a name of its own, or the app sets one."""
    return instance.hostname if has_lasting_hostname(app) and not _parameter(app, "h", "hostname") else None


def with_running_hostname(instance: Instance) -> Instance:
    """An instance that an earlier release has launched, with the name that Docker gave its container."""
    if instance.hostname or not has_lasting_hostname(instance.app):
        return instance
    name = _config(instance).hostname
    return msgspec.structs.replace(instance, hostname=name) if _HOSTNAME.fullmatch(name) else instance


def uncovered_volumes(app: RunSpec, instances: Iterable[Instance]) -> list[str]:
    """The `VOLUME`s of a resident app's image at which it mounts nothing, if one of the instances runs that image.

    A mount above one does not cover it, because Docker puts an anonymous volume on top. One below it does: its author
    has chosen which part to keep.
    """
    if not (app.resident and isinstance(app, App) and _image(app)):
        return []
    configs = (_config(instance) for instance in instances if _image(instance.app) == _image(app))
    declared = next((config.volumes for config in configs if config.volumes), {})
    mounted = [PurePosixPath(path) for path in _mount_points(app)]
    exact = {posixpath.normpath(volume.containerPath) for volume in app.volumes}
    paths = sorted({posixpath.normpath(path)[:_LONGEST_PATH] for path in declared} - exact)
    return [path for path in paths if not any(mount.is_relative_to(path) for mount in mounted)][:_MOST_VOLUMES]


def _mount_points(app: App) -> list[str]:
    """Where it mounts something that can hold data."""
    paths = [volume.containerPath for volume in app.volumes if volume.secret is None and volume.mode == "RW"]
    assert app.container
    assert app.container.docker
    for parameter in app.container.docker.parameters:
        if parameter.key in ("v", "volume"):
            paths += parameter.value.split(":")[1:2]
        elif parameter.key == "tmpfs":
            paths.append(parameter.value.partition(":")[0])
        elif parameter.key == "mount":
            paths += re.findall(r"\b(?:target|destination|dst)=([^,]+)", parameter.value)
    return paths


def _image(app: RunSpec) -> str | None:
    return app.container.docker.image if isinstance(app, App) and app.container and app.container.docker else None


def _parameter(app: RunSpec, *keys: str) -> str | None:
    docker = app.container.docker if isinstance(app, App) and app.container else None
    return next((given.value for given in reversed(docker.parameters) if given.key in keys), None) if docker else None


def _config(instance: Instance) -> _Config:
    data = instance.task.status.data if instance.task and instance.task.status else None
    try:
        return msgspec.json.decode(data or b"", type=tuple[_Inspection])[0].config
    except (msgspec.MsgspecError, UnicodeDecodeError):  # it is not running, or has an executor of its own
        return _Config()
