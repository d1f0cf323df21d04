"""Removes the Docker images that this agent pulled, once they have been unused for the time `--image_retention`.

If that flag is not set, images are never removed. If it is set and a disk fills up, the garbage collector
(`collector.py`) may ask this module to remove images sooner.

The agent lists the images that it has pulled in a file, the "record". Only images in the record are ever removed. So if
the record is lost or damaged, images are merely left in place.

Before it removes an image, the agent asks the frameworks that have used the image whether they still need it. Only some
frameworks can be asked, such as mesosctl's Marathon (see `mesosctl.runtime.needed_images`).

An image in the record is kept as long as

- any container uses it, running or not, whoever created that container;
- it has a tag that the agent did not pull, for example because an operator has loaded the image from a file; or
- a framework says that it needs the image, or does not answer.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec
from msgspec import field

from mesosctl.runtime import agent_protocol, needed_images
from mesosctl.runtime.agent.checkpoint import META, read_or_empty
from mesosctl.runtime.agent.image_origins import get_repository
from mesosctl.runtime.agent.partial_pulls import PartialPulls
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.docker.engine import Engine, EngineError
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.cluster import FrameworkInfo

log = logging.getLogger(__name__)

RECORD_FILE = f"{META}/images.pulled"
_SHORTEST_INTERVAL, _LONGEST_INTERVAL = 1.0, 3600.0
"""The interval between two prunings is half of the retention, but stays within these bounds, in seconds."""
_ANSWER_SECONDS = 30.0
_URGENT_ANSWER_SECONDS = 5.0
"""How long to wait for the answer of a framework while a disk is filling up."""
_IMAGES_KEPT_PER_NAME = 2
"""How many images to keep for a name that a framework needs: the current image and the previous one.

A name such as `web:latest` can refer to a new image after each forced pull.
"""


class PulledImage(msgspec.Struct):
    """What the record says about one image. Times are in seconds since the epoch."""

    pulled_at: float = field(name="pulled_at")
    used_at: float = field(name="used_at")
    tags: set[str] = field(name="tags", default_factory=set)
    """The tags that the agent has pulled, spelled as the engine lists them."""
    names: set[str] = field(name="names", default_factory=set)
    """The names by which tasks have referred to the image."""
    frameworks: set[str] = field(name="frameworks", default_factory=set)
    """The names of the frameworks to ask before the image is removed."""


class PullRecord(msgspec.Struct):
    """The content of the record file."""

    images: dict[str, PulledImage] = field(name="images", default_factory=dict)
    """The images that the agent has pulled, by the engine's image id."""
    frameworks: dict[str, str] = field(name="frameworks", default_factory=dict)
    """The latest id of each framework that can be asked, by the framework's name.

    Frameworks are tracked by name, because a framework gets a new id if it loses its state.
    """


class ImagePruner:
    """Keeps the record of pulled images, and removes the images that are no longer needed.

    `retention` is in seconds. If it is None, the pruner does nothing. The pruner must be created in a running event
    loop.
    """

    def __init__(self, engine: Engine, work_dir: str, retention: float | None, now: Callable[[], float]) -> None:
        self._engine = engine
        self._path = Path(work_dir, RECORD_FILE)
        self._retention = retention or 0.0
        self._now = now
        self.partial_pulls = PartialPulls(engine)

        self._record = read_or_empty(self._path, PullRecord)
        self._saved = msgspec.json.encode(self._record)

        self._removing = asyncio.Lock()
        self._launches_in_progress = 0
        """The number of launches that are looking up or pulling their image now."""
        self._questions: dict[tuple[str, str], asyncio.Future[frozenset[str]]] = {}
        """The futures for answers that are still awaited, by framework id and question id."""
        self.send: Callable[[agent_protocol.FromAgent], None] = lambda message: None
        """Sends a message to the master. The agent sets this once it has a link to the master."""

    # Launches

    def remember_framework(self, framework: FrameworkInfo) -> None:
        """Remember the id of a framework that is about to launch a container, so that it can be asked about images."""
        if self._retention and framework.id and needed_images.can_be_asked(framework):
            self._record.frameworks[framework.name] = framework.id.value

    @asynccontextmanager
    async def use_image(self, name: str, framework_id: FrameworkID | None) -> AsyncIterator[list[str]]:
        """Wrap this around the lookup or pull of the image `name` for a launch. Raises EngineError.

        While the block runs, `prune` removes nothing. Afterwards, the image's entry in the record is updated with the
        time of this use, with `name`, and with the launching framework. The block gets a list with `name`, to which it
        can add the id of an image that the framework may later ask for by that id.
        """
        async with self._removing:  # wait for a removal in progress
            self._launches_in_progress += 1
        try:
            names = [name]
            yield names
            for used_name in names if self._retention else ():
                await self._record_use(used_name, framework_id)
        finally:
            self._launches_in_progress -= 1

    async def _record_use(self, name: str, framework_id: FrameworkID | None) -> None:
        image = await self._engine.inspect_image(name)
        if image and (pulled := self._record.images.get(image.id)):
            # The name of the launching framework, if it can be asked. Otherwise the set is empty.
            frameworks_to_ask = {
                framework for framework, id in self._record.frameworks.items() if FrameworkID(id) == framework_id
            }
            pulled.used_at = self._now()
            # The framework may know only the id that this image has in another agent's store.
            names = {name, image.fingerprint} if name == image.id and image.fingerprint else {name}
            if not (names <= pulled.names and frameworks_to_ask <= pulled.frameworks):
                pulled.names |= names
                pulled.frameworks |= frameworks_to_ask
                self._save()

    def has_pulled(self, name: str, id: str) -> bool:
        """Return whether the record shows that the agent has pulled this image from the repository of `name`."""
        return get_repository(name) in map(get_repository, _pulled_tags(self._record.images.get(id)))

    @asynccontextmanager
    async def record_pull(self, name: str) -> AsyncIterator[None]:
        """Wrap this around the pull of the image `name`, to add the image to the record. Raises EngineError.

        An image that belongs to somebody else is not added. That is the case if the engine already had the image, or if
        `name` used to refer to an image that the agent did not pull.
        """
        if not self._retention:
            yield
            return

        tags_before = {image.id: image.tags for image in await self._engine.list_images()}
        previous_image = await self._engine.inspect_image(name)
        yield

        image = await self._engine.inspect_image(name)
        records = self._record.images
        # Leave the record alone if `name` used to refer to somebody else's image.
        if image is None or (previous_image and previous_image.id not in records):
            return

        id = image.id
        if id not in tags_before:
            records[id] = records.get(id) or PulledImage(pulled_at=self._now(), used_at=self._now())
        if id in records:
            # A tag that existed before this pull, and that the agent had not pulled, belongs to somebody else.
            foreign_tags: set[str] = set()
            for image_id, tags in tags_before.items():
                foreign_tags |= tags - _pulled_tags(records.get(image_id))
            records[id].tags |= image.tags - foreign_tags
            records[id].pulled_at = self._now()

    # Pruning

    async def run(self) -> None:
        """Prune regularly. Never returns, unless there is no retention."""
        while self._retention:
            await asyncio.sleep(min(max(self._retention / 2, _SHORTEST_INTERVAL), _LONGEST_INTERVAL))
            try:
                await self.prune()
            except EngineError as error:
                log.warning("Cannot prune images: %s", error)

    def handle_answer(self, message: agent_protocol.SchedulerMessage) -> None:
        """Pass a framework's list of needed images to the call of `_ask_framework` that is waiting for it."""
        answer = needed_images.decode_image_list(message.data)
        if answer and (waiting := self._questions.pop((message.framework_id.value, answer.question), None)):
            with suppress(asyncio.InvalidStateError):  # the time ran out a moment ago
                waiting.set_result(answer.images)

    async def prune(self) -> None:
        """Remove the images that have expired and are not needed. Raises EngineError."""
        records = self._record.images
        if not records:
            return
        await self._refresh_record()

        expired = {id for id, image in records.items() if self._has_expired(image)}
        answer_seconds = min(_ANSWER_SECONDS, max(self._retention, _SHORTEST_INTERVAL))
        unneeded, _ = await self._classify_by_need(expired, answer_seconds)
        for id in unneeded:
            async with self._removing:
                # A launch may have used the image while the frameworks were being asked.
                if not self._launches_in_progress and id in records and self._has_expired(records[id]):
                    await self._remove(id)
        self._save()

    async def find_dispensable(self) -> tuple[list[str], list[str]]:
        """Ask the frameworks about all unused images, expired or not. Raises EngineError.

        Returns two lists of image ids. The first has the images that no framework needs. The second has the "undecided"
        images, about which a framework has not answered.
        """
        if not (self._retention and self._record.images):
            return [], []
        return await self._classify_by_need(await self._refresh_record(), _URGENT_ANSWER_SECONDS)

    async def remove_early(self, id: str, list_images_in_use: Callable[[], set[str]]) -> None:
        """Remove an image that `find_dispensable` has returned, although it has not expired. Raises EngineError.

        `list_images_in_use` returns the names of the images that the agent's current containers use. The image is kept
        if one of those names refers to it. Unlike `prune`, this method removes the image even while launches are in
        progress, because their pulls may be waiting for the disk space.
        """
        async with self._removing:
            images = [await self._engine.inspect_image(name) for name in list_images_in_use()]
            if id in self._record.images and id not in {image.id for image in images if image}:
                await self._remove(id)
        self._save()

    async def get_removable_bytes(self, id: str) -> int:
        """Return the size of an image, or 0 if this pruner would never remove the image. Raises EngineError."""
        image = await self._engine.inspect_image(id) if self._retention and id in self._record.images else None
        return image.size if image else 0

    async def _refresh_record(self) -> set[str]:
        """Update the record from the engine: forget images that are gone, and note which images are in use.

        Returns the ids of the recorded images that are candidates for removal. An image is a candidate if no container
        uses it, and the agent has pulled all its tags.
        """
        records = self._record.images
        # Copy the ids before asking the engine. An image that is pulled meanwhile may be missing from the engine's
        # answer, and must not be forgotten.
        recorded = set(records)
        tags = {image.id: image.tags for image in await self._engine.list_images()}
        for id in recorded - tags.keys():
            records.pop(id, None)

        in_use = await self._engine.list_images_in_use()
        for id in in_use & records.keys():
            records[id].used_at = self._now()

        unused = (records.keys() & tags.keys()) - in_use
        return {id for id in unused if tags[id].issubset(records[id].tags)}

    async def _classify_by_need(self, ids: set[str], seconds: float) -> tuple[list[str], list[str]]:
        """Ask the frameworks about these images, waiting up to `seconds` for each answer.

        Returns two lists of ids. The first has the images that no framework needs, least recently used first. The
        second has the images that stay undecided, because a framework has not answered.
        """
        images = {id: self._record.images[id] for id in ids}
        needed, undecided = set[str](), set[str]()
        for framework in sorted({name for image in images.values() for name in image.frameworks}):
            framework_images = {id for id, image in images.items() if framework in image.frameworks}
            names = frozenset(name for id in framework_images for name in images[id].names)
            answer = await self._ask_framework(framework, names, seconds)
            if answer is None:  # the framework may need all of its images
                undecided |= framework_images
            else:
                needed |= {id for name in answer for id in self._find_latest_images(name)}

        unneeded = sorted(ids - needed - undecided, key=lambda id: (images[id].used_at, images[id].pulled_at))
        return unneeded, sorted(undecided - needed)

    def _has_expired(self, image: PulledImage) -> bool:
        return self._now() - image.used_at >= self._retention

    def _find_latest_images(self, name: str) -> list[str]:
        """Return the ids of the newest `_IMAGES_KEPT_PER_NAME` images that tasks have used under this name."""
        named = sorted((image.pulled_at, id) for id, image in self._record.images.items() if name in image.names)
        return [id for _, id in named[-_IMAGES_KEPT_PER_NAME:]]

    async def _ask_framework(self, framework: str, names: frozenset[str], seconds: float) -> frozenset[str] | None:
        """Ask a framework which of these image names it still needs. Returns None if it does not answer in time."""
        framework_id = self._record.frameworks.get(framework, "")
        question_id = uuid.uuid4().hex
        answer = asyncio.Future[frozenset[str]]()
        self._questions[framework_id, question_id] = answer

        # Mesos has no messages from an agent to a framework. So the agent sends the question in the name of an executor
        # that does not exist.
        data = msgspec.json.encode(needed_images.ImageList(question_id, names))
        self.send(agent_protocol.ExecutorMessage(FrameworkID(framework_id), needed_images.EXECUTOR_ID, data))

        try:
            return await asyncio.wait_for(answer, seconds)
        except TimeoutError:
            log.warning("Keeping the unused images of %s, which does not say whether it needs them", framework)
            return None
        finally:
            self._questions.pop((framework_id, question_id), None)

    async def _remove(self, id: str) -> None:
        """Remove an image, unless it is in use or has gained a tag that the agent did not pull.

        A failure is only logged, so that the next image can still be removed.
        """
        pulled = self._record.images[id]
        try:
            image = await self._engine.inspect_image(id)
            if image is None or not image.tags.issubset(pulled.tags) or id in await self._engine.list_images_in_use():
                return
            # Without `force`, the engine refuses to remove an image that has several references. So remove its tags and
            # digests first.
            for reference in (*sorted(image.tags), *image.repo_digests, id):
                await self._engine.remove_image(reference)
        except EngineError as error:
            log.warning("Cannot remove the image %s: %s", ", ".join(sorted(pulled.names)), error)
            return

        log.info("Removed the unused image %s (%s)", ", ".join(sorted(pulled.names)), id)
        self._record.images.pop(id, None)

    def _save(self) -> None:
        content = msgspec.json.encode(self._record)
        if content != self._saved:
            try:
                write_durably(self._path, content)
                self._saved = content
            except OSError as error:
                log.warning("Cannot write %s: %s", self._path, error)


def _pulled_tags(image: PulledImage | None) -> set[str]:
    return image.tags if image else set()
