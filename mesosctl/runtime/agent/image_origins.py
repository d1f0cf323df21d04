"""Tells the cached images that came from a registry from those that were loaded from a file or built on the host."""

from __future__ import annotations

import logging
import re
from enum import Enum, auto
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import META, read_or_empty
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.docker.answers import EngineInfo, ImageSummary
from mesosctl.runtime.docker.engine import Engine, split_image

log = logging.getLogger(__name__)

RECORD_FILE = f"{META}/images.origins"
_MAX_RECORDS = 2000


class Origin(Enum):
    REGISTRY = auto()
    LOCAL = auto()
    UNKNOWN = auto()


class ImageOrigins:
    """Remembers which images this agent has pulled, and from which repositories."""

    def __init__(self, work_dir: str) -> None:
        self._path = Path(work_dir, RECORD_FILE)
        self._pulls = read_or_empty(self._path, list[str])
        """Each pull as `REPOSITORY@ID`, the oldest first."""

    def record_pull(self, name: str, image: ImageSummary) -> None:
        if self.was_pulled_here(name, image):
            return
        self._pulls = [*self._pulls, f"{get_repository(name)}@{image.id}"][-_MAX_RECORDS:]
        try:
            write_durably(self._path, msgspec.json.encode(self._pulls))
        except OSError as error:
            log.warning("Cannot write %s: %s", self._path, error)

    def was_pulled_here(self, name: str, image: ImageSummary) -> bool:
        return f"{get_repository(name)}@{image.id}" in self._pulls


def get_repository(name: str) -> str:
    """Return an image's name without its tag, as the engine spells it."""
    return split_image(name)[0].removeprefix("docker.io/").removeprefix("library/")


def find_digest(name: str, image: ImageSummary) -> str:
    """Return the digest of an image in the repository of `name`, or "" if it has none."""
    references = (reference.partition("@") for reference in image.repo_digests)
    return next((digest for repository, _, digest in references if repository == get_repository(name)), "")


async def fetch_origin(name: str, image: ImageSummary, engine: Engine, info: EngineInfo) -> Origin:
    """Ask the engine whether an image came from the registry of `name`. Raises EngineError.

    A digest shows that, except in containerd's store, where all images have one.
    """
    if not info.has_containerd_store:
        return Origin.REGISTRY if find_digest(name, image) else Origin.LOCAL

    sources = await engine.list_pull_sources(image.id)
    if sources is None:
        return Origin.UNKNOWN
    # containerd records a registry without its port.
    spellings = {get_repository(name), re.sub(r":\d+/", "/", get_repository(name))}
    return Origin.REGISTRY if spellings.intersection(map(get_repository, sources)) else Origin.LOCAL
