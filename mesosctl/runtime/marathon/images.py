"""The Docker images that agents must keep: those that each app and pod has now, and had before, and those of jobs."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import msgspec

from mesosctl.runtime import needed_images
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.shared.marathon_model import Pod, RunSpec, run_specs


class NeededImages:
    def __init__(self, marathon: Marathon, archive: Archive) -> None:
        self._marathon = marathon
        self._archive = archive
        self._known: dict[str, tuple[RunSpec, frozenset[str]]] = {}
        """By id: the definition at the last question, with its current and previous images."""

    async def answer(self, data: bytes) -> bytes | None:
        """Answer an agent's question; None if it is malformed."""
        question = needed_images.read(data)
        if question is None:
            return None
        known = {}
        for id, spec in run_specs(self._marathon.root).items():
            if id in self._known and self._known[id][0] is spec:
                known[id] = self._known[id]
            else:
                known[id] = spec, _images(spec) | self._previous(spec)
                await asyncio.sleep(0)  # earlier versions have to be decoded
        self._known = known
        needed = {image for _, images in known.values() for image in images}
        needed.update(*map(_images, self._marathon.jobs.apps))
        # A deployment may still run older versions, and returns to them if it is cancelled.
        for progress in self._marathon.deployments:
            for id in progress.deployment.affected:
                needed.update(*(_images(instance.app) for instance in self._marathon.instances(id)))
        return msgspec.json.encode(needed_images.ImageList(question.question, question.images & needed))

    def _previous(self, spec: RunSpec) -> frozenset[str]:
        """The images of the latest version that had other ones. Scaling and restarts make versions too."""
        current = _images(spec)
        earlier = (_images(version) for version in self._versions(spec) if version)
        return next((images for images in earlier if images != current), frozenset())

    def _versions(self, spec: RunSpec) -> Iterator[RunSpec | None]:
        archive = self._archive
        if isinstance(spec, Pod):
            return (archive.pod_at(spec.id, version) for version in archive.pod_versions(spec.id))
        return (archive.app_at(spec.id, version) for version in archive.app_versions(spec.id))


def _images(spec: RunSpec) -> frozenset[str]:
    if isinstance(spec, Pod):
        return frozenset(container.image.id for container in spec.containers if container.image)
    return frozenset([spec.container.docker.image] if spec.container and spec.container.docker else [])
