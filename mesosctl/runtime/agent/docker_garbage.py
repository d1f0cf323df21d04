"""Tells the agent's garbage collector what can be deleted from the disks of the Docker engine.

The candidates are the finished containers that this agent created, and the images that it pulled and no longer needs.
Each candidate is reported as a `Garbage` (see `garbage.py`), and the collector decides whether to delete it.
"""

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
from mesosctl.runtime.docker.answers import ContainerSummary, EngineInfo
from mesosctl.runtime.docker.create import LABEL_AGENT, NAME_PREFIX
from mesosctl.runtime.docker.engine import Engine, EngineError
from mesosctl.shared.disk_space import Amount
from mesosctl.shared.trees import measure_tree

log = logging.getLogger(__name__)

_DEFAULT_ROOT = Path("/var/lib/docker")
_CONTAINERD_ROOT, _CONTAINERD_CONFIGURATION = Path("/var/lib/containerd"), Path("/etc/containerd/config.toml")
_ANONYMOUS_VOLUME_NAME = re.compile("[0-9a-f]{64}")
"""Matches the name that Docker generates for an anonymous volume."""
_SMALLEST_FILE_BYTES = 4096
"""The least space that a file takes up. An image's size is divided by this to estimate its number of inodes."""
_INFO_SECONDS, _ANSWER_SECONDS, _REMOVAL_SECONDS = 5.0, 20.0, 120.0
"""Timeouts for calls to the engine. The engine often hangs on a full disk, and must not hold up the collector."""
_ASK_AGAIN_SECONDS, _RETRY_SECONDS = 3600.0, 60.0
"""How long to wait before asking the engine for its directories again: after a success, and after a failure."""


class DockerGarbage:
    """Lists finished containers and unused images for the collector, by implementing its interface `Owner`.

    Register this object with the collector only after the agent has recovered its state. Until then, it is not known
    which containers are still needed.
    """

    def __init__(
        self,
        engine: Engine,
        images: ImagePruner,
        work_dir: str,
        get_live_containers: Callable[[], Mapping[str, str]],
        monotonic: Callable[[], float],
    ) -> None:
        """`get_live_containers` returns the containers that the agent still uses, as a map from id to image."""
        self._get_live_containers = get_live_containers
        self._engine = engine
        self._images = images
        self._work_dir = work_dir
        self._monotonic = monotonic
        self._root = _DEFAULT_ROOT
        """The engine's directory for volumes and logs."""
        self.image_store = _DEFAULT_ROOT
        """The engine's directory for images, and for the writable layers of containers."""
        self._has_containerd_store = False
        self._directories_cached_until = -math.inf

    async def list_places(self) -> tuple[Path, ...]:
        """Return the engine's data directories, so that the collector can watch their disks.

        The result is cached. Docker's default directory is returned until the engine has answered for the first time.
        """
        if self._monotonic() >= self._directories_cached_until:
            self._directories_cached_until = self._monotonic() + _RETRY_SECONDS
            with suppress(OSError):
                async with _engine_timeout(_INFO_SECONDS):
                    info = await self._engine.info()
                self._root, self.image_store = _find_engine_directories(info)
                self._has_containerd_store = info.has_containerd_store
                self._directories_cached_until = self._monotonic() + _ASK_AGAIN_SECONDS
        return self._root, self.image_store

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        """Return the partial pulls, containers or images of this kind that could be deleted.

        If the engine does not answer, return one placeholder with `remove=None`, so that the collector waits.
        """
        if kind is Kind.PARTIAL_PULL and self._has_containerd_store and self._images.partial_pulls.may_exist:
            remove = None if self._images.partial_pulls.running_pulls else self._discard_partial_pulls
            return [Garbage(kind, "layers", (self.image_store,), remove)]
        if kind not in (Kind.CONTAINER, Kind.IMAGE, Kind.CONTAINER_WITH_DATA):
            return []
        try:
            async with _engine_timeout(_ANSWER_SECONDS):
                return await (
                    self._list_unused_images() if kind is Kind.IMAGE else self._list_finished_containers(kind)
                )
        except OSError as error:
            log.warning("Cannot look for garbage: %s", error)
            return [Garbage(kind, "unknown", (self._root, self.image_store), remove=None)]

    async def _discard_partial_pulls(self) -> None:
        async with _engine_timeout(_REMOVAL_SECONDS):
            await self._images.partial_pulls.discard()

    async def _list_unused_images(self) -> list[Garbage]:
        # An image is undecided if a framework has not answered yet whether it needs the image.
        unneeded, undecided = await self._images.find_dispensable()
        return [
            *(Garbage(Kind.IMAGE, id, (self.image_store,), partial(self._remove_image, id)) for id in unneeded),
            *(Garbage(Kind.IMAGE, id, (self.image_store,), remove=None) for id in undecided),
        ]

    async def _remove_image(self, id: str) -> None:
        async with _engine_timeout(_REMOVAL_SECONDS):
            await self._images.remove_early(id, lambda: set(self._get_live_containers().values()))

    async def _list_finished_containers(self, kind: Kind) -> list[Garbage]:
        """Return this agent's exited containers of the given kind, oldest first.

        A container is of the kind CONTAINER_WITH_DATA if one of its anonymous volumes is not empty.
        """
        # `created` has only whole seconds, so the sort below keeps this order for containers of the same second.
        # The engine lists the newest container first.
        containers = reversed(await self._engine.list_containers_with_label(f"{LABEL_AGENT}={self._work_dir}"))
        live = self._get_live_containers()

        finished = []
        for container in sorted(containers, key=lambda container: container.created):
            name = container.name
            if container.state not in ("exited", "dead") or name.removeprefix(NAME_PREFIX) in live:
                continue

            volumes = self._find_anonymous_volumes(container)
            container_kind = Kind.CONTAINER_WITH_DATA if any(map(_holds_data, volumes)) else Kind.CONTAINER
            if container_kind is kind:
                image_bytes = await self._images.get_removable_bytes(container.image_id) if volumes else 0
                remove = partial(self._remove_container, name)
                measure = partial(_estimate_freed_space, volumes, image_bytes)
                finished.append(Garbage(kind, name, (self._root, self.image_store), remove, measure))
        return finished

    def _find_anonymous_volumes(self, container: ContainerSummary) -> list[Path]:
        """Return the directories of a container's anonymous volumes.

        The paths are derived from the volumes' names, because the engine's list of containers does not include them.
        """
        names = (mount.name for mount in container.mounts if mount.type == "volume")
        return [self._root / "volumes" / name / "_data" for name in names if _ANONYMOUS_VOLUME_NAME.fullmatch(name)]

    async def _remove_container(self, name: str) -> None:
        async with _engine_timeout(_REMOVAL_SECONDS):
            await self._engine.remove(name)


@asynccontextmanager
async def _engine_timeout(seconds: float) -> AsyncIterator[None]:
    """Limit the time for the calls to the engine in this block. A timeout or an EngineError becomes an OSError."""
    try:
        async with asyncio.timeout(seconds):
            yield
    except EngineError as error:
        raise OSError(str(error)) from None
    except TimeoutError:
        raise OSError(f"the Docker engine has not answered for {seconds:.0f} s") from None


def _find_engine_directories(info: EngineInfo) -> tuple[Path, Path]:
    """Return the engine's root directory, and the directory in which its images are stored.

    The two directories differ if the host's containerd stores the images, as in new installations of Docker 29.
    """
    root = Path(info.docker_root_dir or _DEFAULT_ROOT)
    runs_own_containerd = os.path.isdir(root / "containerd" / "daemon")
    if not info.has_containerd_store or runs_own_containerd:
        return root, root

    try:
        return root, Path(tomllib.loads(_CONTAINERD_CONFIGURATION.read_text())["root"])
    except (OSError, ValueError, KeyError):
        return root, _CONTAINERD_ROOT


def _holds_data(volume: Path) -> bool:
    try:
        with os.scandir(volume) as entries:
            return any(entries)
    except OSError:
        # The volume belongs to another driver, or this agent may not read it. Assume that it has data.
        return True


def _estimate_freed_space(volumes: list[Path], image_bytes: int) -> Amount:
    """Return the most that deleting a container can free: its anonymous volumes, and its image.

    This is an upper bound, because other containers may use the image too.
    """
    sizes = [Amount(image_bytes, image_bytes // _SMALLEST_FILE_BYTES)]
    for volume in volumes:
        with suppress(OSError):
            sizes.append(measure_tree(volume))
    return Amount(sum(size.bytes for size in sizes), sum(size.inodes for size in sizes))
