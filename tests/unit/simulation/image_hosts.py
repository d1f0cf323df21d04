"""Hosts on which the agent's real choice of an image works with a fake engine. A build is a number."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

from mesosctl.runtime.agent.containerizer.moving_tags import MovingTags
from mesosctl.runtime.agent.records import LaunchError
from mesosctl.runtime.docker.answers import EngineInfo, ImageSummary, RootFileSystem
from mesosctl.runtime.image_requests import ImageRequest, UsedImage, read_image_label
from mesosctl.runtime.protocol.tasks import TaskInfo
from tests.helpers.runtime.agent_bench import Bench, task

STORES = ("classic", "containerd-28", "containerd-29")


def read_build(reference: str) -> int:
    return int(reference[-10:])


@dataclass
class Registry:
    latest: int = 0
    is_up: bool = True
    error: str = "the registry is down"


class ImageHost:
    """Stands for the engine, the pulls and their records, all of which know only the image `web`."""

    def __init__(self, store: str, registry: Registry, sandbox: Path) -> None:
        self.store, self._registry = store, registry
        self.tagged: int | None = None
        self.builds: set[int] = set()
        self.pulled: set[int] = set()
        self.pulled_by_agent: set[int] = set()
        self.origins = SimpleNamespace(was_pulled_here=lambda name, image: self.has_pulled(name, image.id))
        self._moving_tags = MovingTags(self, self, self, self._get_info)

        bench = Bench()
        bench.run(task("web"))
        self._executor = bench.launched[0]
        self._executor.directory, self._executor.user = str(sandbox), None

    def load(self, build: int) -> None:
        self.builds.add(build)
        self.tagged = build

    def pull_by_hand(self) -> None:
        self.load(self._registry.latest)
        self.pulled.add(self._registry.latest)

    async def launch(self, info: TaskInfo) -> UsedImage:
        request = read_image_label(info.labels, ImageRequest)
        return await self._moving_tags.choose_image(info.container.docker, request, self._executor)

    # What `MovingTags` calls

    async def find_cached(self, reference, executor):
        if reference == "web":
            return None if self.tagged is None else self._describe(self.tagged)
        images = await self.list_images()
        return next((image for image in images if reference in (image.id, *image.repo_digests)), None)

    async def ensure_image(self, docker, executor):
        if self.tagged is None:
            await self.pull("web", executor)

    async def pull(self, reference, executor, answer_seconds=None):
        if not self._registry.is_up:
            raise LaunchError(self._registry.error)
        if reference == "web":
            build = self.tagged = self._registry.latest
        else:
            build = read_build(reference)
        for builds in (self.builds, self.pulled, self.pulled_by_agent):
            builds.add(build)

    def watch(self, name, executor):
        return nullcontext()

    def has_pulled(self, name, id):
        return read_build(id) in self.pulled_by_agent

    async def list_images(self):
        return [self._describe(build) for build in self.builds]

    async def list_pull_sources(self, id):
        if self.store == "containerd-28":
            return None
        return ["docker.io/library/web"] if read_build(id) in self.pulled else []

    async def _get_info(self):
        return EngineInfo(driver_status=() if self.store == "classic" else (("io.containerd.snapshotter.v1",),))

    def _describe(self, build: int) -> ImageSummary:
        digest, is_classic = f"sha256:{build:012}d{build:051}", self.store == "classic"
        return ImageSummary(
            id=digest.replace("d", "c") if is_classic else digest,
            repo_digests=(f"web@{digest}",) if build in self.pulled or not is_classic else (),
            root=RootFileSystem((str(build),)),
        )
