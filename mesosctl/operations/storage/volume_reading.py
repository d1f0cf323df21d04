"""Reads the persistent volumes of an app's instance for `backup` and `volume export`, with the shortest possible stop.

For consistent data, the instance must not run while its volumes are read. If the host's disk has room, the volumes are
first copied on that disk (`local_copy.py`), and the instance starts again before the slow download. Otherwise the
instance stays stopped for the whole transfer.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass

from mesosctl.clients.trash import StoredVolume
from mesosctl.errors import MesosctlError
from mesosctl.operations.context import ClusterWriter
from mesosctl.operations.storage.instance_stopper import InstanceStopper
from mesosctl.operations.storage.local_copy import CopyError, LocalCopy, SpaceDemand
from mesosctl.operations.storage.volume_data import read_volume
from mesosctl.shared.marathon_model.answers.residents import Resident

Stream = Generator[bytes]

READING_INTERRUPTED = "An unfinished file is not kept. Stopped instances start again by themselves."
"""The advice that is shown after an interruption."""


@dataclass(frozen=True, slots=True)
class Pause:
    """The record that an instance was stopped so that its volumes could be read."""

    app: str
    instance: str
    host: str
    local_copy: bool
    """Whether a local copy was made, so that the instance could start again before the transfer."""
    killed: bool = False
    """Whether the instance was killed, because it did not stop within its grace period."""


class CopyLost(MesosctlError):
    """A local copy was deleted during its download.

    The download cannot continue from the volume itself, because the instance has been running since the copy was made.
    """


class VolumeReader:
    """Reads volumes as tar streams. The list `pauses` records each instance that was stopped for the reading."""

    def __init__(self, context: ClusterWriter, *, copies_locally: bool = True) -> None:
        self.pauses: list[Pause] = []
        self._context = context
        self._copies_locally = copies_locally
        self.stopper = InstanceStopper(context)
        self._lost_copies: set[str] = set()
        """The ids of the instances whose local copy was lost. No second copy is made for them."""

    @contextmanager
    def open_streams(
        self, instance: Resident | None, volumes: Sequence[StoredVolume], *, is_live: bool
    ) -> Iterator[list[Stream]]:
        """Yield a list with a tar stream for each volume. Read the streams one after another, inside the block.

        If `instance` is given, it is stopped, so that all streams show the same moment. The instance starts again once
        the local copies are made. Without local copies, it starts again when the block ends. With `is_live`, files may
        change while they are read.
        """
        # Closing `pause` lets the instance start again. Closing `copy_scripts` ends the scripts that keep the local
        # copies, which deletes the copies.
        with ExitStack() as pause, ExitStack() as copy_scripts:
            copies = self._prepare_copies(instance, volumes, copy_scripts) if instance else []

            pause.enter_context(self.stopper.keep_stopped(instance, volumes))
            if instance and copies and self._make_copies(instance, copies, copy_scripts):
                pause.close()
                streams = [self._download_copy(instance, copy) for copy in copies]
                is_copied = True
            else:
                streams = [read_volume(self._context, volume, is_live=is_live) for volume in volumes]
                is_copied = False

            if instance and not instance.suspended:
                killed = instance.id in self.stopper.killed
                self.pauses.append(
                    Pause(instance.app, instance.id, volumes[0].host, local_copy=is_copied, killed=killed)
                )
            yield [copy_scripts.enter_context(closing(stream)) for stream in streams]

    def retry_on_lost_copy[Written](self, write: Callable[[], Written]) -> Written:
        """Call `write` until it completes without losing a local copy, and return its result.

        `write` reads the volumes and writes the output file. Each call must write that file from the beginning.
        """
        while True:
            try:
                return write()
            except CopyLost as lost:
                self._context.events.warn(f"{lost.where}: {lost.what}. Starting again, without that copy")

    def _prepare_copies(
        self, instance: Resident, volumes: Sequence[StoredVolume], copy_scripts: ExitStack
    ) -> list[LocalCopy]:
        """Return a `LocalCopy` for each volume, measured but not yet made.

        The list is empty if copies cannot be used. Either all volumes get a copy, or no volume does. If even one volume
        had no copy, the instance would have to stay stopped during the transfer anyway. The scripts that keep the
        copies on the host run until `copy_scripts` is closed.
        """
        if not self._copies_locally or instance.suspended or instance.id in self._lost_copies:
            return []

        copies = [copy_scripts.enter_context(LocalCopy.start_script(self._context, volume)) for volume in volumes]
        try:
            _require_room([copy.measure() for copy in copies], volumes[0].host)
        except CopyError as error:
            self._abandon_copies(instance, error, copy_scripts)
            return []
        return copies

    def _make_copies(self, instance: Resident, copies: Sequence[LocalCopy], copy_scripts: ExitStack) -> bool:
        """Make the local copies, and return whether all succeeded."""
        try:
            for copy in copies:
                copy.make()
        except CopyError as error:
            self._abandon_copies(instance, error, copy_scripts)
            return False

        self._context.events.say(f"Copied the data of {instance.app} on its host; starting it again")
        return True

    def _abandon_copies(self, instance: Resident, error: CopyError, copy_scripts: ExitStack) -> None:
        """Delete the local copies, and warn that the instance will be stopped for the whole transfer."""
        copy_scripts.close()
        self._context.events.warn(
            f"{instance.app} will be stopped for the whole transfer, "
            f"because {error.where} cannot keep a local copy: {error.what}"
        )

    def _download_copy(self, instance: Resident, copy: LocalCopy) -> Stream:
        """Yield the tar stream of a local copy. Raises CopyLost if the copy is deleted meanwhile."""
        try:
            yield from copy.read()
        except CopyError as loss:
            self._lost_copies.add(instance.id)
            raise CopyLost(
                f"the local copy of {instance.app} was deleted while it was sent: {loss.what}",
                where=loss.where,
                fix="the output is incomplete; the volume is unchanged. Run this again with --no-local-copy",
            ) from None


def _require_room(demands: Sequence[SpaceDemand], host: str) -> None:
    """Raise CopyError unless all copies fit. Volumes on the same disk share its free space."""
    for demand in demands:
        needed = sum(other.needed for other in demands if other.device == demand.device)
        if needed > demand.room:
            # The needed size is rounded up, and the available size down.
            sizes = f"it needs {-(-needed // 2**20)} MB, and the disk has {demand.room // 2**20} MB to spare"
            raise CopyError(sizes, where=host)
