"""What master, agent and executors conclude alike from a task's ContainerInfo and limits."""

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
    image = (
        container.mesos.image if container and container.type is ContainerInfo.Type.MESOS and container.mesos else None
    )
    return image.docker if image and image.type is Image.Type.DOCKER else None


def in_docker(container: ContainerInfo | None) -> bool:
    """Check whether a container runs in the Docker engine, not as processes on the host."""
    return container is not None and (
        container.type is ContainerInfo.Type.DOCKER or docker_image(container) is not None
    )


def limit_of(limits: Mapping[str, Value.Scalar], name: str) -> float | None:
    """Return the limit of `cpus` or `mem`, which may be infinite. None: the request is also the limit."""
    if name not in limits:
        return None
    return math.inf if limits[name].value >= UNLIMITED else limits[name].value
