"""What an agent can do without on the Docker engine's disks: its own finished containers, and its unused images."""

from __future__ import annotations

import asyncio
import logging
import math
import os
import re
import tomllib
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path

from mesosctl.runtime.agent.garbage import Garbage, Kind
from mesosctl.runtime.agent.image_pruning import ImagePruner
from mesosctl.runtime.agent.trees import measure_tree
from mesosctl.runtime.docker.answers import ContainerSummary, EngineInfo
from mesosctl.runtime.docker.create import LABEL_AGENT, NAME_PREFIX
from mesosctl.runtime.docker.engine import Engine, EngineError
from mesosctl.shared.disk_space import Amount

log = logging.getLogger(__name__)

_DEFAULT_ROOT = Path("/var/lib/docker")
_CONTAINERD_ROOT, _CONTAINERD_CONFIGURATION = Path("/var/lib/containerd"), Path("/etc/containerd/config.toml")
_ANONYMOUS = re.compile("[0-9a-f]{64}")
"""The name that the engine gives a volume that has none."""
_SMALLEST_FILE = 4096
_INFO_SECONDS, _ANSWER_SECONDS, _REMOVAL_SECONDS = 5.0, 20.0, 120.0
"""An engine on a full disk often hangs, and must not keep the collector from the other things."""
_ASK_AGAIN_SECONDS, _RETRY_SECONDS = 3600.0, 60.0


class DockerGarbage:
    """The collector must watch it only once the agent has recovered, and knows which containers it still has."""

    def __init__(
        self,
        engine: Engine,
        images: ImagePruner,
        work_dir: str,
        live: Callable[[], Mapping[str, str]],
        monotonic: Callable[[], float],
    ) -> None:
        """`live` returns the image of each container that the agent still has, by the container's id."""
        self._live = live
        self._engine = engine
        self._images = images
        self._work_dir = work_dir
        self._monotonic = monotonic
        self._root = self.image_store = _DEFAULT_ROOT
        """Of volumes and logs; of images and the containers' own layers."""
        self._known_until = -math.inf

    async def places(self) -> tuple[Path, ...]:
        if self._monotonic() >= self._known_until:
            self._known_until = self._monotonic() + _RETRY_SECONDS
            with suppress(OSError):
                async with _answering(_INFO_SECONDS):
                    self._root, self.image_store = _directories(await self._engine.info())
                self._known_until = self._monotonic() + _ASK_AGAIN_SECONDS
        return self._root, self.image_store

    async def garbage(self, kind: Kind) -> list[Garbage]:
        if kind not in (Kind.CONTAINER, Kind.IMAGE, Kind.CONTAINER_WITH_DATA):
            return []
        try:
            async with _answering(_ANSWER_SECONDS):
                return await (self._unused_images() if kind is Kind.IMAGE else self._finished_containers(kind))
        except OSError as error:
            log.warning("Cannot look for garbage: %s", error)
            return [Garbage(kind, "unknown", (self._root, self.image_store), None)]

    async def _unused_images(self) -> list[Garbage]:
        unneeded, undecided = await self._images.dispensable()
        return [
            *(Garbage(Kind.IMAGE, id, (self.image_store,), partial(self._remove_image, id)) for id in unneeded),
            *(Garbage(Kind.IMAGE, id, (self.image_store,), None) for id in undecided),
        ]

    async def _remove_image(self, id: str) -> None:
        async with _answering(_REMOVAL_SECONDS):
            await self._images.remove_early(id, lambda: set(self._live().values()))

    async def _finished_containers(self, kind: Kind) -> list[Garbage]:
        containers = await self._engine.labelled(f"{LABEL_AGENT}={self._work_dir}")
        live = self._live()

        found = []
        for container in sorted(containers, key=lambda container: container.created):
            name = container.name
            if container.state not in ("exited", "dead") or name.removeprefix(NAME_PREFIX) in live:
                continue
            volumes = self._anonymous_volumes(container)
            if kind is (Kind.CONTAINER_WITH_DATA if any(map(_holds_data, volumes)) else Kind.CONTAINER):
                image_bytes = await self._images.bytes_of(container.image_id) if volumes else 0
                remove, measure = partial(self._remove_container, name), partial(_size, volumes, image_bytes)
                found.append(Garbage(kind, name, (self._root, self.image_store), remove, measure))
        return found

    def _anonymous_volumes(self, container: ContainerSummary) -> list[Path]:
        """The engine's list of containers leaves out where their volumes are."""
        names = (mount.name for mount in container.mounts if mount.type == "volume")
        return [self._root / "volumes" / name / "_data" for name in names if _ANONYMOUS.fullmatch(name)]

    async def _remove_container(self, name: str) -> None:
        async with _answering(_REMOVAL_SECONDS):
            await self._engine.remove(name)


@asynccontextmanager
async def _answering(seconds: float) -> AsyncIterator[None]:
    """Raises OSError if the engine fails, or takes too long."""
    try:
        async with asyncio.timeout(seconds):
            yield
    except EngineError as error:
        raise OSError(str(error)) from None
    except TimeoutError:
        raise OSError(f"the Docker engine has not answered for {seconds:.0f} s") from None


def _directories(info: EngineInfo) -> tuple[Path, Path]:
    """Return the engine's root, and where it keeps images. New installations of Docker 29 leave those to containerd."""
    root = Path(info.docker_root_dir or _DEFAULT_ROOT)
    uses_containerd = any("io.containerd.snapshotter" in value for row in info.driver_status for value in row)
    runs_own_containerd = os.path.isdir(root / "containerd" / "daemon")
    if not uses_containerd or runs_own_containerd:
        return root, root
    try:
        return root, Path(tomllib.loads(_CONTAINERD_CONFIGURATION.read_text())["root"])
    except (OSError, ValueError, KeyError):
        return root, _CONTAINERD_ROOT


def _holds_data(volume: Path) -> bool:
    try:
        with os.scandir(volume) as entries:
            return any(entries)
    except OSError:  # of another driver, or closed to this agent
        return True


def _size(volumes: list[Path], image_bytes: int) -> Amount:
    """At most this much is freed: a container also keeps its image, which may have other users."""
    sizes = [Amount(image_bytes, image_bytes // _SMALLEST_FILE)]
    for volume in volumes:
        with suppress(OSError):
            sizes.append(measure_tree(volume))
    return Amount(sum(size.bytes for size in sizes), sum(size.inodes for size in sizes))
