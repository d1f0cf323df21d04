"""Reserves blocks and inodes for the agent's own checkpoints, in case tasks fill the disk.

Without it the agent could neither start, nor report that a task has ended whose sandbox must be deleted.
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
SIZE = 4 * 2**20
INODES = 128
_STEPS = 16
"""One of so many parts is given up at a time, as tasks may take what the agent does not use."""


def is_full(error: OSError) -> bool:
    return error.errno in (errno.ENOSPC, errno.EDQUOT)


class Reserve:
    """A large file in `meta`, and a folder of empty ones."""

    def __init__(self, work_dir: str) -> None:
        self._path = Path(work_dir, META, "reserve")
        self._inodes = Path(work_dir, META, "reserve.inodes")

    def fill(self) -> bool:
        """Reserve what is missing, unless the disk is full. Returns whether all is reserved."""
        with suppress(OSError):
            # The files are created in order, and given up from the last.
            has_inodes = self._inodes.joinpath(str(INODES - 1)).exists()
            if has_inodes and self._path.exists() and self._path.stat().st_size >= SIZE:
                return True
            if DiskSpace.of(self._path.parent).is_full:
                return False

            with self._path.open("ab") as file:
                os.posix_fallocate(file.fileno(), 0, SIZE)
            self._inodes.mkdir(exist_ok=True)
            for number in range(INODES):
                self._inodes.joinpath(str(number)).touch()
            return True
        return False

    def spend(self, write: Callable[[], T]) -> T:
        """Call `write`. If the disk is full, give up some reserved space and try again. Raises OSError."""
        while True:
            try:
                return write()
            except OSError as error:
                if not is_full(error) or not self._give_up():
                    raise

    def _give_up(self) -> bool:
        """Give up some of both: the error does not say whether blocks or inodes are lacking."""
        had_blocks, had_inodes = self._give_up_blocks(), self._give_up_inodes()
        if had_blocks or had_inodes:
            log.warning("The disk is full: using the space reserved for checkpoints in %s", self._path)
        return had_blocks or had_inodes

    def _give_up_blocks(self) -> bool:
        with suppress(OSError):
            if size := self._path.stat().st_size:
                os.truncate(self._path, max(size - SIZE // _STEPS, 0))
                return True
        return False

    def _give_up_inodes(self) -> bool:
        with suppress(OSError, ValueError):
            names = sorted(os.listdir(self._inodes), key=int, reverse=True)
            for name in names[: INODES // _STEPS]:
                self._inodes.joinpath(name).unlink(missing_ok=True)
            return bool(names)
        return False
