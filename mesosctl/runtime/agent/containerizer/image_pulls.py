"""Makes sure that the Docker engine has a task's image, and pulls the image if necessary."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager

from mesosctl.runtime.agent.containerizer.login import find_login, find_task_login
from mesosctl.runtime.agent.downloads import Download, Downloads
from mesosctl.runtime.agent.foreign_images import ForeignImages
from mesosctl.runtime.agent.image_origins import ImageOrigins
from mesosctl.runtime.agent.image_pruning import ImagePruner
from mesosctl.runtime.agent.private_images import PrivateImages
from mesosctl.runtime.agent.records import ExecutorRecord, LaunchError
from mesosctl.runtime.agent.sandbox import open_output
from mesosctl.runtime.agent.shares import PULLS, Shares, owner_of
from mesosctl.runtime.container_info import docker_image
from mesosctl.runtime.docker.answers import EngineInfo, ImageSummary
from mesosctl.runtime.docker.engine import Engine, EngineError
from mesosctl.runtime.docker.pull_progress import PullProgress
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.timings import Timings

log = logging.getLogger(__name__)

_PULL_TRIES = 3
"""How many times a pull is tried if the disk has no room for the image. More space is freed before each retry."""


class ImagePulls:
    """Pulls images with the right credentials, and records the pulls. Its methods raise LaunchError and EngineError.

    `make_room` tries to free space on the disk of the engine's images, and returns whether it has freed any.
    """

    def __init__(
        self,
        flags: AgentFlags,
        engine: Engine,
        pruner: ImagePruner,
        downloads: Downloads,
        get_engine_info: Callable[[], Awaitable[EngineInfo]],
        make_room: Callable[[], Awaitable[bool]],
    ) -> None:
        self._flags = flags
        self._engine = engine
        self._pruner = pruner
        self._downloads = downloads
        self._get_engine_info = get_engine_info
        self._make_room = make_room

        self.timings = Timings()
        self.foreign_images = ForeignImages(flags.work_dir)
        self.origins = ImageOrigins(flags.work_dir)
        self._slots = Shares(PULLS)
        self._private_images = PrivateImages(flags.work_dir) if flags.private_images else None

    async def ensure_image(self, docker: ContainerInfo.DockerInfo, executor: ExecutorRecord) -> None:
        """Pull the image, unless it is cached and this task may use the cached copy.

        With `force_pull_image`, the image is always pulled.
        """
        cached = None if docker.force_pull_image else await self.find_cached(docker.image, executor)
        if cached is None:
            await self.pull(docker.image, executor, if_missing=not docker.force_pull_image)
        elif await self.foreign_images.should_pull_again(
            docker.image, cached, self._engine, await self._get_engine_info()
        ):
            await self._replace_foreign_image(docker.image, executor, cached)

    async def find_cached(self, name: str, executor: ExecutorRecord) -> ImageSummary | None:
        """Return an image, by name or id, if the engine has it and the executor's tasks may use it.

        With `--private_images`, an image that a task has pulled with its own credentials is private to the task's
        Marathon group.
        """
        image = await self._engine.inspect_image(name)
        if image and self._private_images and not self._private_images.may_use(image.id, owner_of(executor)):
            return None
        return image

    async def pull(
        self, name: str, executor: ExecutorRecord, *, if_missing: bool = False, answer_seconds: float | None = None
    ) -> None:
        """Pull an image as soon as the executor's app has a free slot.

        With `if_missing`, nothing is pulled if another task has pulled the image in the meantime. `answer_seconds`
        shortens the wait for the registry's first answer.
        """
        async with (
            self.watch(name, executor, answer_seconds) as download,
            self._slots.take_slot(owner_of(executor)),
        ):
            if not (if_missing and await self.find_cached(name, executor)):
                await self._pull_and_record(name, executor, download)

    def watch(
        self, name: str, executor: ExecutorRecord, answer_seconds: float | None = None
    ) -> AbstractAsyncContextManager[Download]:
        """Return a context in which the executor counts as downloading this image."""
        return self._downloads.watch(executor.container_id, f"image {name}", answer_seconds)

    async def _replace_foreign_image(self, name: str, executor: ExecutorRecord, cached: ImageSummary) -> None:
        """Try to replace a cached image that has failed because it is for another processor."""
        try:
            await self.pull(name, executor)
        except LaunchError as error:
            # The cached image is still worth a try, because the host may have got an emulator since.
            log.warning("%s", error)
        finally:
            self.foreign_images.failed.discard(cached.id)

    async def _pull_and_record(self, name: str, executor: ExecutorRecord, download: Download) -> None:
        """Pull an image with the right registry credentials, and record the pull.

        With `--private_images`, an image that was pulled with the task's own credentials is recorded as private to the
        task's Marathon group.
        """
        mesos_image = docker_image(executor.info.container)
        has_own_credentials = find_task_login(name, executor.directory, mesos_image) is not None
        credentials = await asyncio.to_thread(
            find_login, name, executor.directory, self._flags.docker_config, mesos_image
        )

        with open_output(executor.directory, "stderr", executor.user) as stderr:
            stderr.write(f"Pulling image '{name}'\n".encode())
        cached_ids: set[str] = set()
        if self._private_images and has_own_credentials:
            cached_ids = {image.id for image in await self._engine.list_images()}

        began = time.monotonic()
        try:
            async with self._pruner.record_pull(name):
                await self._pull_with_retries(name, credentials, download)
        except EngineError as error:
            raise LaunchError(f"Failed to pull image '{name}': {error}") from None
        self.timings.add(time.monotonic() - began)

        if (image := await self._engine.inspect_image(name)) is None:
            return
        self.origins.record_pull(name, image)
        self.foreign_images.record_pull(name, image)
        if self._private_images:
            if has_own_credentials:
                self._private_images.record_private_pull(
                    image.id, owner_of(executor), was_cached=image.id in cached_ids
                )
            else:
                self._private_images.record_public_pull(image.id)

    async def _pull_with_retries(self, name: str, credentials: Mapping[str, str] | None, download: Download) -> None:
        """Pull an image. If the disk runs full, free some space and try again. Raises EngineError.

        The disk can run full because an image may be larger than the space that the garbage collector keeps free.
        """
        download.may_queue_silently = (await self._get_engine_info()).has_containerd_store
        for tries_left in reversed(range(_PULL_TRIES)):
            progress = PullProgress()
            download.measure = progress.summarize
            try:
                async with self._pruner.partial_pulls.track_pull():
                    await self._engine.pull(name, credentials, progress.add)
                return
            except EngineError as error:
                may_retry = error.is_lack_of_space and tries_left > 0
                if not may_retry or not await self._make_room():
                    raise
