"""Decides when a cached image for another processor is pulled again, because its tag may have been corrected.

That happens only after the image has failed to run, and only if it came from a registry. An image that was loaded from
a file or built on the host causes no request.
"""

from __future__ import annotations

import logging
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import META, read_or_empty
from mesosctl.runtime.agent.image_origins import Origin, fetch_origin
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.docker.answers import EngineInfo, ImageSummary
from mesosctl.runtime.docker.engine import Engine
from mesosctl.runtime.docker.wrong_processor import is_foreign

log = logging.getLogger(__name__)

RECORD_FILE = f"{META}/images.foreign"


class ForeignImages:
    """Remembers which images for other processors the agent has pulled, and which have failed to run."""

    def __init__(self, work_dir: str) -> None:
        self.failed: set[str] = set()
        """The ids of the images that have failed since the last attempt to pull them."""
        self._path = Path(work_dir, RECORD_FILE)
        self._pulled = read_or_empty(self._path, dict[str, str])
        """The id of each image, by the name under which it was pulled."""

    def record_pull(self, name: str, image: ImageSummary) -> None:
        """Record which image a pull of `name` has fetched."""
        previous_id = self._pulled.pop(name, None)
        if is_foreign(image):
            self._pulled[name] = image.id

        if self._pulled.get(name) != previous_id:
            try:
                write_durably(self._path, msgspec.json.encode(self._pulled))
            except OSError as error:
                log.warning("Cannot write %s: %s", self._path, error)

    async def should_pull_again(self, name: str, image: ImageSummary, engine: Engine, info: EngineInfo) -> bool:
        """Return whether to ask the registry for `name`, although the engine has `image` under that name."""
        is_pinned_by_digest = "@" in name
        if image.id not in self.failed or is_pinned_by_digest:
            return False
        # It may also have been pulled by hand.
        return self._pulled.get(name) == image.id or await fetch_origin(name, image, engine, info) is Origin.REGISTRY
