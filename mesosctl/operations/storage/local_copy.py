"""A copy of a volume on its own disk, which is sent while the volume's task runs again.

A script on the host owns the copy (`local_copy.bash`), so it needs nothing from the agent. Where the file system has
reflinks, the copy is a clone in a folder of root. Elsewhere it is the finished tar stream in a file without a name.
A volume that is a whole disk always gets the latter: a clone would lie inside it, where its task could change it.
"""

from __future__ import annotations

import secrets
import shlex
import threading
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import PurePosixPath

from mesosctl.clients.trash import StoredVolume
from mesosctl.engine.scripts import script
from mesosctl.errors import MesosctlError
from mesosctl.inspection.disks import agent_headroom
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.storage.volume_data import PACK, PRELUDE, connected
from mesosctl.operations.storage.volume_swap import ON_WHOLE_DISK, is_whole_disk
from mesosctl.shared.disk_space import COPY_PREFIX, DEFAULT_HEADROOM, MARGIN
from mesosctl.support.text import printable
from mesosctl.transport import Dialogue

TICK_SECONDS = 0.2
"""How often the script looks at the disk."""
REPEAT_SECONDS = 1.0
"""How often the script is told again what to do."""
SILENCE_SECONDS = 120.0
"""After this long without an order the script deletes the copy. A connection counts as lost after half of it."""
BOOT_RULES = "/etc/tmpfiles.d"
NO_ROOM, SILENCE = 91, 92
"""Exit statuses of the script."""
REASONS = {NO_ROOM: "the disk is filling up", SILENCE: f"mesosctl was silent for {SILENCE_SECONDS:g} s"}
WAIT, COPY, SEND = b"w", b"c", b"s"


class NoCopy(MesosctlError):
    """A copy cannot be made, or is gone. `what` is the reason."""


@dataclass(frozen=True, slots=True)
class Demand:
    """What a copy would take, in bytes."""

    device: int
    needed: int
    room: int
    """What the disk takes before the agent counts it as filling."""


class LocalCopy:
    """Call `measure`, `make` and `read` in this order. They raise NoCopy and TransportError."""

    def __init__(self, volume: StoredVolume, pipe: Dialogue) -> None:
        self._volume = volume
        self._pipe = pipe
        self._order = WAIT
        self._ordering = threading.Lock()

    @classmethod
    @contextmanager
    def of(cls, context: ClusterReader, volume: StoredVolume) -> Iterator[LocalCopy]:
        """The copy exists no longer than the block."""
        headroom = agent_headroom(context.cluster, context.cluster.host(volume.host))
        ended = threading.Event()
        with connected(context, volume.host) as connection:
            copy = cls(volume, connection.pipe(program(volume, headroom)))
            threading.Thread(target=copy._repeat_order, args=(ended,), daemon=True).start()
            try:
                yield copy
            finally:
                ended.set()

    def measure(self) -> Demand:
        """This is done while the task runs."""
        device, needed, room = map(int, self._answer().split()[1:])
        return Demand(device, needed, max(room, 0))

    def make(self) -> None:
        """Nothing may write to the volume meanwhile."""
        self._give(COPY)
        self._answer()

    def read(self) -> Generator[bytes, None, None]:
        """Yield the same stream as `read_volume`. Raises instead of ending if it is incomplete."""
        self._give(SEND)
        yield from self._pipe.rest()
        if self._pipe.finish() != 0:
            raise self._failure()

    def _give(self, order: bytes) -> None:
        with self._ordering:
            self._order = order
            self._pipe.write(order)

    def _repeat_order(self, ended: threading.Event) -> None:
        with suppress(MesosctlError):  # the reader will notice it too
            while not ended.wait(REPEAT_SECONDS):
                with self._ordering:
                    self._pipe.write(self._order)

    def _answer(self) -> bytes:
        line = b""
        while not line.endswith(b"\n"):
            if not (more := self._pipe.read()):
                raise self._failure()
            line += more
        return line

    def _failure(self) -> NoCopy:
        status = self._pipe.finish()
        complaint = next(iter(self._pipe.errors.splitlines()), f"its script ended with status {status}")
        return NoCopy(REASONS.get(status) or printable(complaint), where=self._volume.host)


def program(volume: StoredVolume, headroom: float) -> str:
    """The script for an agent that keeps this part of its disks free, according to the inventory."""
    reported = 1 - volume.trash_limit if volume.trash_limit else 0.0
    headroom = max(headroom, reported, DEFAULT_HEADROOM)

    variables = {
        "volume": volume.path,
        "place": "" if is_whole_disk(volume) else PurePosixPath(volume.path).parents[2],
        "prefix": COPY_PREFIX,
        "file": f".trash-{secrets.token_hex(4)}",  # on a whole disk, agents and exports ignore such a name
        "trash": ON_WHOLE_DISK,
        "boot_rules": BOOT_RULES,
        # The copy itself never makes a disk "filling", and yields to others halfway from there to the trash's limit.
        "ample_part": round(1000 * (headroom + MARGIN)),
        "least_part": round(1000 * (headroom + MARGIN / 2)),
        "tick_seconds": TICK_SECONDS,
        "patience_ticks": round(SILENCE_SECONDS / TICK_SECONDS),
        "no_room": NO_ROOM,
        "silence": SILENCE,
    }
    pack = "pack() {\n" + PACK.format(path='"$1"') + "}\n"
    text = pack + script("operations/storage/local_copy.bash", {name: str(value) for name, value in variables.items()})
    return f"{PRELUDE}exec bash --norc -c {shlex.quote(text)}"
