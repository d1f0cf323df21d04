"""Reads the volumes of an instance for `backup` and `volume export`, and stops it as briefly as possible."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from typing import TypeVar

from mesosctl.clients.trash import StoredVolume
from mesosctl.errors import MesosctlError
from mesosctl.operations.context import ClusterWriter
from mesosctl.operations.storage.local_copy import Demand, LocalCopy, NoCopy
from mesosctl.operations.storage.volume_data import read_volume
from mesosctl.operations.storage.volume_users import Pauses
from mesosctl.shared.marathon_model.answers.residents import Resident

Written = TypeVar("Written")
Stream = Generator[bytes, None, None]

READING_INTERRUPTED = "An unfinished file is not kept. Stopped instances start again by themselves."


@dataclass(frozen=True, slots=True)
class Pause:
    """A time for which an instance was stopped."""

    app: str
    instance: str
    host: str
    local_copy: bool
    """Whether it ended before the transfer."""


class CopyLost(MesosctlError):
    """A copy was deleted while it was sent. Its instance has run since, so the stream cannot be completed."""


class VolumeReader:
    def __init__(self, context: ClusterWriter, *, copies_locally: bool = True) -> None:
        self.pauses: list[Pause] = []
        self._context = context
        self._copies_locally = copies_locally
        self._stops = Pauses(context)
        self._lost_copies: set[str] = set()
        """The instances that get no second copy."""

    @contextmanager
    def streams(
        self, instance: Resident | None, volumes: Sequence[StoredVolume], *, is_live: bool
    ) -> Iterator[list[Stream]]:
        """A tar stream for each volume, all of one moment if there is an `instance` to stop. Read them in turn."""
        with ExitStack() as pause, ExitStack() as on_host:
            copies = self._prepare(instance, volumes, on_host) if instance else []

            pause.enter_context(self._stops.stopped(instance, volumes))
            if instance and copies and self._make(instance, copies, on_host):
                pause.close()
                streams = [self._sent(instance, copy) for copy in copies]
                is_copied = True
            else:
                streams = [read_volume(self._context, volume, is_live=is_live) for volume in volumes]
                is_copied = False

            if instance and not instance.suspended:
                self.pauses.append(Pause(instance.app, instance.id, volumes[0].host, local_copy=is_copied))
            yield [on_host.enter_context(closing(stream)) for stream in streams]

    def until_complete(self, write: Callable[[], Written]) -> Written:
        """Call a function that writes a file from its beginning, and again whenever a copy is lost under it."""
        while True:
            try:
                return write()
            except CopyLost as lost:
                self._context.events.warn(f"{lost.where}: {lost.what}. Starting again, without that copy")

    def await_return(self, *, done: str = "") -> None:
        """Wait until the stopped instances are ready again. Raises InstanceNotBack, which says what is `done`."""
        self._stops.await_return(done=done)

    def _prepare(self, instance: Resident, volumes: Sequence[StoredVolume], on_host: ExitStack) -> list[LocalCopy]:
        """All volumes get a copy or none does, because one without a copy keeps the instance stopped anyway."""
        if not self._copies_locally or instance.suspended or instance.id in self._lost_copies:
            return []

        copies = [on_host.enter_context(LocalCopy.of(self._context, volume)) for volume in volumes]
        try:
            _require_room([copy.measure() for copy in copies], volumes[0].host)
        except NoCopy as obstacle:
            self._do_without(instance, obstacle, on_host)
            return []
        return copies

    def _make(self, instance: Resident, copies: Sequence[LocalCopy], on_host: ExitStack) -> bool:
        try:
            for copy in copies:
                copy.make()
        except NoCopy as obstacle:
            self._do_without(instance, obstacle, on_host)
            return False

        self._context.events.say(f"Copied the data of {instance.app} on its host; starting it again")
        return True

    def _do_without(self, instance: Resident, obstacle: NoCopy, on_host: ExitStack) -> None:
        on_host.close()
        self._context.events.warn(
            f"{instance.app} will be stopped for the whole transfer, "
            f"because {obstacle.where} cannot keep a local copy: {obstacle.what}"
        )

    def _sent(self, instance: Resident, copy: LocalCopy) -> Stream:
        try:
            yield from copy.read()
        except NoCopy as loss:
            self._lost_copies.add(instance.id)
            raise CopyLost(
                f"the local copy of {instance.app} was deleted while it was sent: {loss.what}",
                where=loss.where,
                fix="the output is incomplete; the volume is unchanged. Run this again with --no-local-copy",
            ) from None


def _require_room(demands: Sequence[Demand], host: str) -> None:
    """Volumes on the same disk share its room."""
    for demand in demands:
        needed = sum(other.needed for other in demands if other.device == demand.device)
        if needed > demand.room:
            sizes = f"it needs {-(-needed // 2**20)} MB, and the disk has {demand.room // 2**20} MB to spare"
            raise NoCopy(sizes, where=host)
