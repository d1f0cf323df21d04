"""Tells agents which of their Docker images Marathon still needs, so that the agents do not delete these images.

An agent asks by sending a list of images in a framework message (see `runtime.needed_images`). An image is needed if an
app, a pod or a job uses it now. The previous image of each app or pod is needed too: for an app that went from `web:1`
to `web:2`, both are kept.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import msgspec

from mesosctl.runtime import needed_images
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.shared.marathon_model import Pod, RunSpec, collect_run_specs


class NeededImages:
    """Answers the agents' questions about images, and caches the images of each app and pod."""

    def __init__(self, marathon: Marathon, archive: Archive) -> None:
        self._marathon = marathon
        self._archive = archive
        self._cached_images: dict[str, tuple[RunSpec, frozenset[str]]] = {}
        """The cached images of each app or pod, by its id.

        The value is a pair: the definition that was examined, and the set of its current and previous images.
        """

    async def answer(self, data: bytes) -> bytes | None:
        """Take an agent's encoded list of images, and return an encoded list of the needed images among them.

        Returns None if the agent's list is malformed.
        """
        request = needed_images.decode_image_list(data)
        if request is None:
            return None

        cached_images = {}
        for id, spec in collect_run_specs(self._marathon.root).items():
            # The cached images are valid as long as the definition is the same object.
            if id in self._cached_images and self._cached_images[id][0] is spec:
                cached_images[id] = self._cached_images[id]
            else:
                cached_images[id] = spec, _list_images(spec) | self._find_previous_images(spec)
                # Decoding earlier versions takes time, so let other tasks run.
                await asyncio.sleep(0)
        self._cached_images = cached_images

        needed = {image for _, images in cached_images.values() for image in images}
        # The images behind a moving tag, such as `latest`, are needed by their ids and fingerprints.
        for spec in list(self._marathon.specs.values()):
            if self._marathon.history.get_history(spec.id).images:
                for pin in self._marathon.images.list_needed(spec):
                    needed |= {pin.image.id, pin.image.fingerprint}
        needed.update(*map(_list_images, self._marathon.jobs.apps))
        # During a deployment, instances of older versions may still be running. Their images are needed too, because
        # cancelling the deployment returns to those versions.
        for progress in self._marathon.deployments:
            for id in progress.deployment.affected:
                needed.update(*(_list_images(instance.app) for instance in self._marathon.instances(id)))

        return msgspec.json.encode(needed_images.ImageList(request.question, request.images & needed))

    def _find_previous_images(self, spec: RunSpec) -> frozenset[str]:
        """Return the images that an app or pod used before it changed to its current images.

        The search may go back several versions, because scaling and restarts also create versions.
        """
        current = _list_images(spec)
        earlier = (_list_images(version) for version in self._load_versions(spec) if version)
        return next((images for images in earlier if images != current), frozenset())

    def _load_versions(self, spec: RunSpec) -> Iterator[RunSpec | None]:
        """Yield the stored versions of an app or pod, newest first. A version that cannot be loaded is None."""
        archive = self._archive
        if isinstance(spec, Pod):
            return (archive.pod_at(spec.id, version) for version in archive.pod_versions(spec.id))
        return (archive.app_at(spec.id, version) for version in archive.app_versions(spec.id))


def _list_images(spec: RunSpec) -> frozenset[str]:
    if isinstance(spec, Pod):
        return frozenset(container.image.id for container in spec.containers if container.image)
    return frozenset([spec.container.docker.image] if spec.container and spec.container.docker else [])
