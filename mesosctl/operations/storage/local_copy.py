"""Makes a temporary copy of a persistent volume on the same disk, so that a backup stops the app only briefly.

The task is stopped while the copy is made, and runs again while the copy is downloaded. A script on the host
(`local_copy.bash`) owns the copy, so the agent is not involved. This module sends the script one-byte *orders*, and
repeats the current order as a heartbeat. The script deletes the copy if the orders stop or the disk fills up.

If the file system has reflinks, the copy is a clone in a folder that belongs to root. Otherwise the script packs the
volume into a tar file, which it unlinks but keeps open. A volume that is a whole disk is always packed that way. A
clone would have to lie inside such a volume, where the task could change it.
"""

import secrets
import shlex
import threading
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import PurePosixPath

from mesosctl.clients.trash import StoredVolume
from mesosctl.engine.scripts import render_script
from mesosctl.errors import MesosctlError
from mesosctl.inspection.status.disks import get_agent_headroom
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.storage.volume_data import PACK, PRELUDE, connect_to_host
from mesosctl.operations.storage.volume_swap import ON_WHOLE_DISK, is_whole_disk
from mesosctl.resources.program import read_compact_script
from mesosctl.shared.disk_space import COPY_PREFIX, DEFAULT_HEADROOM, FILLING_MARGIN
from mesosctl.support.text import printable
from mesosctl.transport import Dialogue

TICK_SECONDS = 0.2
"""How often the script checks the free space on the disk."""
REPEAT_SECONDS = 1.0
"""How often the current order is repeated, to show that mesosctl is still there."""
SILENCE_SECONDS = 120.0
"""The script deletes the copy after this long without an order.

This is twice the time after which a silent SSH connection counts as lost.
"""
BOOT_RULES = "/etc/tmpfiles.d"
"""The folder for a tmpfiles rule, which makes systemd delete a leftover copy at the next boot."""
NO_ROOM, SILENCE = 91, 92
"""The script's exit statuses for a disk that is filling up, and for orders that have stopped."""
REASONS = {NO_ROOM: "the disk is filling up", SILENCE: f"mesosctl was silent for {SILENCE_SECONDS:g} s"}
WAIT, COPY, SEND = b"w", b"c", b"s"
"""The orders: keep waiting, make the copy, and send the copy."""


class CopyError(MesosctlError):
    """A copy cannot be made, or has been deleted. The attribute `what` gives the reason."""


@dataclass(frozen=True, slots=True)
class SpaceDemand:
    """How many bytes a copy needs, and how many are available on its device."""

    device: int
    needed: int
    room: int
    """The bytes that can be added to the disk before the agent considers it to be filling up."""


class LocalCopy:
    """Controls the script that keeps the copy of one volume.

    Call `measure`, `make` and `read` in this order. They raise CopyError and TransportError.
    """

    def __init__(self, volume: StoredVolume, pipe: Dialogue) -> None:
        self._volume = volume
        self._pipe = pipe
        self._order = WAIT
        self._order_lock = threading.Lock()

    @classmethod
    @contextmanager
    def start_script(cls, context: ClusterReader, volume: StoredVolume) -> Iterator[LocalCopy]:
        """Start the script on the volume's host, and yield its controller. The copy is deleted when the block ends."""
        headroom = get_agent_headroom(context.cluster, context.cluster.host(volume.host))
        ended = threading.Event()
        with connect_to_host(context, volume.host) as connection:
            copy = cls(volume, connection.pipe(build_script(volume, headroom)))
            threading.Thread(target=copy._repeat_order, args=(ended,), daemon=True).start()
            try:
                yield copy
            finally:
                ended.set()

    def measure(self) -> SpaceDemand:
        """Return how much space the copy needs, and how much there is. The task may still be running."""
        # The script answers `ready DEVICE NEEDED ROOM`.
        device, needed, room = map(int, self._read_answer().split()[1:])
        return SpaceDemand(device, needed, max(room, 0))

    def make(self) -> None:
        """Make the copy, and wait until it is complete. Nothing may write to the volume meanwhile."""
        self._send_order(COPY)
        self._read_answer()

    def read(self) -> Generator[bytes]:
        """Yield the copy as a tar stream. Raises CopyError at the end if the stream is incomplete."""
        self._send_order(SEND)
        yield from self._pipe.rest()
        if self._pipe.finish() != 0:
            raise self._make_failure()

    def _send_order(self, order: bytes) -> None:
        with self._order_lock:
            self._order = order
            self._pipe.write(order)

    def _repeat_order(self, ended: threading.Event) -> None:
        # If the connection is lost, the thread that reads from it will notice and report that.
        with suppress(MesosctlError):
            while not ended.wait(REPEAT_SECONDS):
                with self._order_lock:
                    self._pipe.write(self._order)

    def _read_answer(self) -> bytes:
        line = b""
        while not line.endswith(b"\n"):
            if not (more := self._pipe.read()):
                raise self._make_failure()
            line += more
        return line

    def _make_failure(self) -> CopyError:
        """Wait for the script to exit, and return an error with the reason for the exit."""
        status = self._pipe.finish()
        first_error_line = next(iter(self._pipe.errors.splitlines()), f"its script ended with status {status}")
        return CopyError(REASONS.get(status) or printable(first_error_line), where=self._volume.host)


def build_script(volume: StoredVolume, headroom: float) -> str:
    """Return the shell script that keeps the copy of a volume.

    `headroom` is the fraction of each disk that the agent keeps free, according to the inventory. The script uses a
    larger headroom if the agent reports a larger value, or if `DEFAULT_HEADROOM` is larger.
    """
    # The agent keeps the data of destroyed volumes in a "trash". It starts to delete that data when the used fraction
    # of the disk reaches `trash_limit`.
    reported = 1 - volume.trash_limit if volume.trash_limit else 0.0
    headroom = max(headroom, reported, DEFAULT_HEADROOM)

    variables = {
        "volume": volume.path,
        # The folder in which a clone is made. A volume's path is `PLACE/roles/ROLE/ID`.
        "place": "" if is_whole_disk(volume) else PurePosixPath(volume.path).parents[2],
        "prefix": COPY_PREFIX,
        # The name of the tar file. If the volume is a whole disk, the file lies inside the volume. Agents and exports
        # ignore names of this form, which the glob in `trash` matches.
        "file": f".trash-{secrets.token_hex(4)}",
        "trash": ON_WHOLE_DISK,
        "boot_rules": BOOT_RULES,
        # `ample_part` and `least_part` say how much of the disk must stay free, in thousandths. The copy is made only
        # if `ample_part` will still be free afterwards. If other writers then leave less than `least_part`, the copy is
        # deleted, well before the agent would empty its trash.
        "ample_part": round(1000 * (headroom + FILLING_MARGIN)),
        "least_part": round(1000 * (headroom + FILLING_MARGIN / 2)),
        "tick_seconds": TICK_SECONDS,
        "patience_ticks": round(SILENCE_SECONDS / TICK_SECONDS),
        "no_room": NO_ROOM,
        "silence": SILENCE,
    }
    # Define the shell function `pack DIRECTORY`, which writes the directory to standard output as a tar stream. The
    # script uses that function.
    pack = "pack() {\n" + PACK.format(path='"$1"') + "}\n"
    functions = pack + read_compact_script("resources/trees.sh")
    text = functions + render_script(
        "operations/storage/local_copy.bash", {name: str(value) for name, value in variables.items()}
    )
    return f"{PRELUDE}exec bash --norc -c {shlex.quote(text)}"
