"""Chooses the image for a task with a moving tag, as Marathon's `ImageRequest` asks (see `image_requests.py`)."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from typing import NamedTuple

from mesosctl.runtime.agent.containerizer.image_pulls import ImagePulls
from mesosctl.runtime.agent.downloads import DownloadStalled
from mesosctl.runtime.agent.image_origins import Origin, fetch_origin, find_digest, get_repository
from mesosctl.runtime.agent.image_pruning import ImagePruner
from mesosctl.runtime.agent.records import ExecutorRecord, LaunchError
from mesosctl.runtime.agent.sandbox import open_output
from mesosctl.runtime.agent.shares import Shares, owner_of
from mesosctl.runtime.docker.answers import EngineInfo, ImageSummary
from mesosctl.runtime.docker.engine import Engine
from mesosctl.runtime.image_requests import ImageMode, ImageRequest, UsedImage
from mesosctl.runtime.protocol.containers import ContainerInfo

log = logging.getLogger(__name__)

_ANSWER_SECONDS = 10.0
"""How long a registry may take to answer if a cached image could be used instead."""
_MAX_PROBLEM_CHARACTERS = 300
_UNKNOWN_ORIGIN = (
    "no registry was asked, as Docker before 29.2 (such as Ubuntu's 29.1) cannot tell a pulled image from a loaded "
    "one; give each build its own tag, or set forcePullImage if the image is in a registry"
)


class _Refresh(NamedTuple):
    release: str
    problem: str


class MovingTags:
    """Its methods raise LaunchError and EngineError. In all of them, `name` is the image's name in the task."""

    def __init__(
        self,
        engine: Engine,
        pulls: ImagePulls,
        pruner: ImagePruner,
        get_engine_info: Callable[[], Awaitable[EngineInfo]],
    ) -> None:
        self._engine = engine
        self._pulls = pulls
        self._pruner = pruner
        self._get_engine_info = get_engine_info
        self._turns = Shares(1)
        self._refreshes: dict[str, _Refresh] = {}
        """The latest attempt to pull a tag again, for each app."""

    async def choose_image(
        self, docker: ContainerInfo.DockerInfo, request: ImageRequest, executor: ExecutorRecord
    ) -> UsedImage:
        """Return the image that the task must run, after pulling it if necessary."""
        name, image, problem = docker.image, None, ""
        if request.mode is ImageMode.REFRESH:
            image, problem = await self._refresh(name, request, executor)
        elif request.mode is not ImageMode.CACHED:
            image, problem = await self._find_pinned(name, request, executor)

        if image is None:
            await self._pulls.ensure_image(docker, executor)
            image = await self._pulls.find_cached(name, executor)
        if image is None:
            raise LaunchError(f"The image '{name}' was removed while the task was starting")

        if problem:
            log.warning("Using the cached image %s: %s", name, problem)
            with open_output(executor.directory, "stderr", executor.user) as stderr:
                stderr.write(f"Using the cached image '{name}': {problem}\n".encode())
        digest = find_digest(name, image) if await self._find_origin(name, image) is Origin.REGISTRY else ""
        problem = problem[:_MAX_PROBLEM_CHARACTERS]
        return UsedImage(id=image.id, digest=digest, fingerprint=image.fingerprint, problem=problem)

    async def _refresh(
        self, name: str, request: ImageRequest, executor: ExecutorRecord
    ) -> tuple[ImageSummary | None, str]:
        """Pull the tag again. Return the image to use instead of the tag's, and any problem."""
        tagged = await self._pulls.find_cached(name, executor)
        fallback = tagged or await self._find_requested(name, request.image, executor)
        origin = await self._find_origin(name, fallback) if fallback else None
        if tagged and origin is Origin.UNKNOWN:
            return tagged, _UNKNOWN_ORIGIN
        if origin is not Origin.REGISTRY:
            return None, ""

        try:
            problem = await self._pull_once(name, request.release, executor)
        except DownloadStalled as error:
            problem = str(error)
        if not problem:
            return None, ""

        # A rollback leaves the tag on the withdrawn build. Only an operator's own pull outranks what the app runs.
        if tagged and self._was_pulled_here(name, tagged):
            fallback = await self._find_requested(name, request.image, executor) or tagged
        return fallback, problem

    async def _pull_once(self, name: str, release: str, executor: ExecutorRecord) -> str:
        """Pull the tag, unless another instance of the release has tried that. Return why it has failed, or ""."""
        owner = owner_of(executor)
        async with AsyncExitStack() as turn:
            # Waiting for the pull of another instance counts as a download, so that the launch does not time out.
            async with self._pulls.watch(name, executor):
                await turn.enter_async_context(self._turns.take_slot(owner))

            refresh = self._refreshes.get(owner)
            if refresh is None or refresh.release != release:
                refresh = self._refreshes[owner] = _Refresh(release, await self._try_to_pull(name, executor))
            return refresh.problem

    async def _find_pinned(
        self, name: str, request: ImageRequest, executor: ExecutorRecord
    ) -> tuple[ImageSummary | None, str]:
        """Return the requested image, or None if the tag's image must do, and any problem."""
        tagged = await self._pulls.find_cached(name, executor)
        if request.mode is ImageMode.KEEP and tagged and not self._was_pulled_here(name, tagged):
            return None, ""
        if image := await self._find_requested(name, request.image, executor):
            return image, ""

        problem = "the agent lacks the requested build, and no registry was asked" if tagged else ""
        if request.image.digest and (tagged is None or await self._find_origin(name, tagged) is Origin.REGISTRY):
            by_digest = f"{get_repository(name)}@{request.image.digest}"
            problem = await self._try_to_pull(by_digest, executor, is_optional=tagged is not None)
            image = await self._pulls.find_cached(by_digest, executor)
        image = image or await self._find_by_fingerprint(request.image.fingerprint, executor)
        return image, "" if image else problem

    async def _find_by_fingerprint(self, fingerprint: str, executor: ExecutorRecord) -> ImageSummary | None:
        """Search all images for a build whose id comes from an agent with the other image store."""
        for listed in await self._engine.list_images() if fingerprint else ():
            image = await self._pulls.find_cached(listed.id, executor)
            if image and image.fingerprint == fingerprint:
                return image
        return None

    async def _find_requested(self, name: str, image: UsedImage, executor: ExecutorRecord) -> ImageSummary | None:
        cached = await self._pulls.find_cached(image.id, executor) if image.id else None
        if cached is None and image.digest:
            return await self._pulls.find_cached(f"{get_repository(name)}@{image.digest}", executor)
        return cached

    async def _try_to_pull(self, reference: str, executor: ExecutorRecord, *, is_optional: bool = True) -> str:
        """Pull an image, and return why that has failed, or "". An optional pull does not wait long for an answer."""
        try:
            await self._pulls.pull(reference, executor, answer_seconds=_ANSWER_SECONDS if is_optional else None)
        except LaunchError as error:
            return str(error)
        return ""

    async def _find_origin(self, name: str, image: ImageSummary) -> Origin:
        if self._was_pulled_here(name, image):
            return Origin.REGISTRY
        return await fetch_origin(name, image, self._engine, await self._get_engine_info())

    def _was_pulled_here(self, name: str, image: ImageSummary) -> bool:
        # The pruner also knows the pulls of mesosctl 0.7 and earlier.
        return self._pulls.origins.was_pulled_here(name, image) or self._pruner.has_pulled(name, image.id)
