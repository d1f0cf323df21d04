"""Sets some disk space and inodes aside for the agent's checkpoint (its state on disk), in case tasks fill the disk.

Without this reserve, an agent on a full disk could not start. Nor could it record that a task has ended, so it could
never delete that task's sandbox to free space.
"""

from __future__ import annotations

import errno
import logging
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from mesosctl.runtime.agent.checkpoint import META
from mesosctl.shared.disk_space import DiskSpace

log = logging.getLogger(__name__)

T = TypeVar("T")
RESERVED_BYTES = 4 * 2**20
RESERVED_INODES = 128
_STEPS = 16
"""The reserve is released in this many small steps. If it were released all at once, tasks could take the space."""


def is_full(error: OSError) -> bool:
    """Check whether an error means that the disk or the quota is full."""
    return error.errno in (errno.ENOSPC, errno.EDQUOT)


class Reserve:
    """The reserve: one large file in `work_dir/meta` for the space, and a folder of empty files for the inodes."""

    def __init__(self, work_dir: str) -> None:
        self._path = Path(work_dir, META, "reserve")
        self._inodes = Path(work_dir, META, "reserve.inodes")

    def fill(self) -> bool:
        """Refill the reserve, unless the disk is full. Returns whether the reserve is complete."""
        with suppress(OSError):
            # The empty files are created in order, and deleted from the end. So if the last file exists, all files
            # exist.
            has_inodes = self._inodes.joinpath(str(RESERVED_INODES - 1)).exists()
            if has_inodes and self._path.exists() and self._path.stat().st_size >= RESERVED_BYTES:
                return True
            if DiskSpace.measure(self._path.parent).is_full:
                return False

            with self._path.open("ab") as file:
                os.posix_fallocate(file.fileno(), 0, RESERVED_BYTES)
            self._inodes.mkdir(exist_ok=True)
            for number in range(RESERVED_INODES):
                self._inodes.joinpath(str(number)).touch()
            return True
        return False

    def spend(self, write: Callable[[], T]) -> T:
        """Call `write`, and return its result. While the disk is full, release part of the reserve and try again.

        Raises OSError for any other error, or once the reserve is used up.
        """
        while True:
            try:
                return write()
            except OSError as error:
                if not is_full(error) or not self._release_step():
                    raise

    def _release_step(self) -> bool:
        """Release some space and some inodes. Returns False if there was nothing left to release.

        Both are released, because a failed write does not tell which of the two has run out.
        """
        had_blocks, had_inodes = self._release_blocks(), self._release_inodes()
        if had_blocks or had_inodes:
            log.warning("The disk is full: using the space reserved for checkpoints in %s", self._path)
        return had_blocks or had_inodes

    def _release_blocks(self) -> bool:
        with suppress(OSError):
            if size := self._path.stat().st_size:
                os.truncate(self._path, max(size - RESERVED_BYTES // _STEPS, 0))
                return True
        return False

    def _release_inodes(self) -> bool:
        with suppress(OSError, ValueError):
            names = sorted(os.listdir(self._inodes), key=int, reverse=True)
            for name in names[: RESERVED_INODES // _STEPS]:
                self._inodes.joinpath(name).unlink(missing_ok=True)
            return bool(names)
        return False
