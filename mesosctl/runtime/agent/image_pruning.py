"""Removes the Docker images that this agent pulled, once they have been unused for `--image_retention`.

The collector removes them sooner from a disk that fills up. Without a retention they are never removed.

An image is the agent's only by its record, so whatever goes wrong with the record leaves images in place. A recorded
image stays as long as

- a container has it, running or not, and whoever created it;
- it has a tag that the agent did not pull. The images of a bundle get one;
- a framework needs it, or does not answer (see `mesosctl.runtime.needed_images`).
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
from mesosctl.runtime.agent.checkpoint import META
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.docker.engine import Engine, EngineError
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.cluster import FrameworkInfo

log = logging.getLogger(__name__)

RECORD = f"{META}/images.pulled"
_SHORTEST_INTERVAL, _LONGEST_INTERVAL = 1.0, 3600.0
_ANSWER_SECONDS = 30.0
_URGENT_ANSWER_SECONDS = 5.0
"""While a disk is filling up."""
_KEPT_PER_NAME = 2
"""A name such as `web:latest` means a new image after each forced pull. The current and the previous one are needed."""


class PulledImage(msgspec.Struct):
    pulled_at: float = field(name="pulled_at")
    used_at: float = field(name="used_at")
    tags: set[str] = field(name="tags", default_factory=set)
    """Those that the agent pulled, as the engine writes them."""
    names: set[str] = field(name="names", default_factory=set)
    """What tasks called it."""
    frameworks: set[str] = field(name="frameworks", default_factory=set)
    """The names of the frameworks to ask."""


class PullRecord(msgspec.Struct):
    images: dict[str, PulledImage] = field(name="images", default_factory=dict)
    """By the engine's id."""
    frameworks: dict[str, str] = field(name="frameworks", default_factory=dict)
    """The latest id of each framework that can be asked, by name: a Marathon that starts over has a new id."""


class ImagePruner:
    """Must be created in a running event loop. Without a `retention`, in seconds, it does nothing."""

    def __init__(self, engine: Engine, work_dir: str, retention: float | None, now: Callable[[], float]) -> None:
        self._engine = engine
        self._path = Path(work_dir, RECORD)
        self._retention = retention or 0.0
        self._now = now
        self._record = PullRecord()
        with suppress(OSError, msgspec.MsgspecError):
            self._record = msgspec.json.decode(self._path.read_bytes(), type=PullRecord)
        self._saved = msgspec.json.encode(self._record)
        self._removing = asyncio.Lock()
        self._launches = 0
        """Launches that are looking for their image, or pulling it."""
        self._questions: dict[tuple[str, str], asyncio.Future[frozenset[str]]] = {}
        self.send: Callable[[agent_protocol.FromAgent], None] = lambda message: None
        """Reaches the master, once the agent has a connection to it."""

    # Launches

    def note(self, framework: FrameworkInfo) -> None:
        """A framework is about to launch a container."""
        if self._retention and framework.id and needed_images.answers(framework):
            self._record.frameworks[framework.name] = framework.id.value

    @asynccontextmanager
    async def using(self, name: str, framework_id: FrameworkID | None) -> AsyncIterator[None]:
        """Keep all images while a launch gets this one, then count it as used. Raises EngineError."""
        async with self._removing:
            self._launches += 1
        try:
            yield
            image = await self._engine.image(name) if self._retention else None
            if image and (pulled := self._record.images.get(image.id)):
                asked = {
                    framework for framework, id in self._record.frameworks.items() if FrameworkID(id) == framework_id
                }
                pulled.used_at = self._now()
                if name not in pulled.names or not asked <= pulled.frameworks:
                    pulled.names.add(name)
                    pulled.frameworks |= asked
                    self._save()
        finally:
            self._launches -= 1

    @asynccontextmanager
    async def pulling(self, name: str) -> AsyncIterator[None]:
        """Record the image that the block pulls, unless the engine had it, or its name. Raises EngineError."""
        if not self._retention:
            yield
            return
        before = {image.id: image.tags for image in await self._engine.images()}
        replaced = await self._engine.image(name)
        yield
        image, records = await self._engine.image(name), self._record.images
        if image is None or (replaced and replaced.id not in records):
            return
        id = image.id
        if id not in before:
            records[id] = records.get(id) or PulledImage(self._now(), self._now())
        if id in records:
            others = {tag for image_id, tags in before.items() for tag in tags - _pulled_tags(records.get(image_id))}
            records[id].tags |= image.tags - others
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

    def answered(self, message: agent_protocol.SchedulerMessage) -> None:
        answer = needed_images.read(message.data)
        if answer and (waiting := self._questions.pop((message.framework_id.value, answer.question), None)):
            with suppress(asyncio.InvalidStateError):  # the time ran out a moment ago
                waiting.set_result(answer.images)

    async def prune(self) -> None:
        """Remove the images that have expired and are not needed. Raises EngineError."""
        records = self._record.images
        if not records:
            return
        await self._refresh()

        expired = {id for id, image in records.items() if self._has_expired(image)}
        unneeded, _ = await self._sort_out(expired, min(_ANSWER_SECONDS, max(self._retention, _SHORTEST_INTERVAL)))
        for id in unneeded:
            async with self._removing:
                # A launch may have used the image while the frameworks were being asked.
                if not self._launches and id in records and self._has_expired(records[id]):
                    await self._remove(id)
        self._save()

    async def dispensable(self) -> tuple[list[str], list[str]]:
        """Like `_sort_out`, for all unused images, whatever their age. Raises EngineError."""
        if not (self._retention and self._record.images):
            return [], []
        return await self._sort_out(await self._refresh(), _URGENT_ANSWER_SECONDS)

    async def remove_early(self, id: str, wanted: Callable[[], set[str]]) -> None:
        """Remove a dispensable image, unless it has a name that a task is being started with. Raises EngineError.

        Other launches do not protect it, as they would from `prune`: it is their pulls that need the space.
        """
        async with self._removing:
            images = [await self._engine.image(name) for name in wanted()]
            if id in self._record.images and id not in {image.id for image in images if image}:
                await self._remove(id)
        self._save()

    async def bytes_of(self, id: str) -> int:
        """Return the size of an image that may be removed one day, or 0. Raises EngineError."""
        image = await self._engine.image(id) if self._retention and id in self._record.images else None
        return image.size if image else 0

    async def _refresh(self) -> set[str]:
        """Forget the images that are gone, and note which are in use. Returns the others that have only our tags."""
        records = self._record.images
        recorded = set(records)  # before the engine is asked: its answer lacks an image that is pulled meanwhile
        tags = {image.id: image.tags for image in await self._engine.images()}
        for id in recorded - tags.keys():
            records.pop(id, None)

        in_use = await self._engine.images_in_use()
        for id in in_use & records.keys():
            records[id].used_at = self._now()
        return {id for id in (records.keys() & tags.keys()) - in_use if tags[id] <= records[id].tags}

    async def _sort_out(self, ids: set[str], seconds: float) -> tuple[list[str], list[str]]:
        """Return the images that no framework needs, least recently used first, and those without an answer."""
        images = {id: self._record.images[id] for id in ids}
        needed, undecided = set[str](), set[str]()
        for framework in sorted({name for image in images.values() for name in image.frameworks}):
            own = {id for id, image in images.items() if framework in image.frameworks}
            answer = await self._ask(framework, frozenset(name for id in own for name in images[id].names), seconds)
            if answer is None:  # it may need all of them
                undecided |= own
            else:
                needed |= {id for name in answer for id in self._latest(name)}

        unneeded = sorted(ids - needed - undecided, key=lambda id: (images[id].used_at, images[id].pulled_at))
        return unneeded, sorted(undecided - needed)

    def _has_expired(self, image: PulledImage) -> bool:
        return self._now() - image.used_at >= self._retention

    def _latest(self, name: str) -> list[str]:
        named = sorted((image.pulled_at, id) for id, image in self._record.images.items() if name in image.names)
        return [id for _, id in named[-_KEPT_PER_NAME:]]

    async def _ask(self, framework: str, names: frozenset[str], seconds: float) -> frozenset[str] | None:
        """Return the names that a framework needs; None if it does not answer."""
        framework_id, question = self._record.frameworks.get(framework, ""), uuid.uuid4().hex
        answer = self._questions[framework_id, question] = asyncio.Future[frozenset[str]]()
        data = msgspec.json.encode(needed_images.ImageList(question, names))
        self.send(agent_protocol.ExecutorMessage(FrameworkID(framework_id), needed_images.EXECUTOR_ID, data))
        try:
            return await asyncio.wait_for(answer, seconds)
        except TimeoutError:
            log.warning("Keeping the unused images of %s, which does not say whether it needs them", framework)
            return None
        finally:
            self._questions.pop((framework_id, question), None)

    async def _remove(self, id: str) -> None:
        """Remove an image unless it is needed after all. A failure is only logged, so that the next image can go."""
        pulled = self._record.images[id]
        try:
            image = await self._engine.image(id)
            if image is None or not image.tags <= pulled.tags or id in await self._engine.images_in_use():
                return
            # Without force the engine refuses an id that has several references, so these go first.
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
