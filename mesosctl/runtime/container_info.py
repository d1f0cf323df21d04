"""Reads a task's ContainerInfo and resource limits, so that master, agent and executors interpret them alike."""

from __future__ import annotations

import math
from collections.abc import Mapping

from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Image, Value
from mesosctl.runtime.protocol.tasks import UNLIMITED

BRIDGE_NETWORK = "mesos-bridge"
"""The name of the host's bridge network in a NetworkInfo."""


def docker_image(container: ContainerInfo | None) -> Image.Docker | None:
    """Return the Docker image of a container of type MESOS, if it has one."""
    if not (container and container.type is ContainerInfo.Type.MESOS and container.mesos):
        return None
    image = container.mesos.image
    return image.docker if image and image.type is Image.Type.DOCKER else None


def runs_in_docker(container: ContainerInfo | None) -> bool:
    """Check whether a container runs in the Docker engine, not as processes on the host."""
    return container is not None and (
        container.type is ContainerInfo.Type.DOCKER or docker_image(container) is not None
    )


def limit_of(limits: Mapping[str, Value.Scalar], name: str) -> float | None:
    """Return a task's limit for the resource `name` (`cpus` or `mem`), which may be infinite.

    None means that the task sets no separate limit, so it is limited to the amount that it requested.
    """
    if name not in limits:
        return None
    return math.inf if limits[name].value >= UNLIMITED else limits[name].value
