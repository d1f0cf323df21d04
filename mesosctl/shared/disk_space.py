"""How full a file system is, in blocks and in inodes. The agent's collector, `status` and `doctor` all go by this."""

from __future__ import annotations

import os
from enum import IntEnum
from typing import NamedTuple

DEFAULT_HEADROOM = 0.1
"""The agent's `gc_disk_headroom`: the part of each disk that it tries to keep free."""
MARGIN = 0.1
"""A disk is filling if no more than this part is left above its headroom."""
YOUNG_TRASH_SECONDS = 86400.0
"""For so long an entry of the trash is deleted early only from a full disk, not from one that is merely short."""
COPY_PREFIX = "mesosctl-copy-"
"""How the folder in DISK/volumes is named that holds the copy of a volume during a backup or an export."""

TOO_FULL = "may be deleted at once: the disk is too full to keep a trash"
"""What every plan says instead of promising the trash. Cheaper things go first, but may not be enough."""


class Pressure(IntEnum):
    NONE = 0
    FILLING = 1
    """The headroom is near. The agent removes what is cheap to lose, and `doctor` warns."""
    SHORT = 2
    """Less than the headroom is free. The agent also removes sandboxes and data, except young trash."""
    FULL = 3
    """Writes fail, or are about to."""


class Amount(NamedTuple):
    """What files take up on a disk."""

    bytes: int = 0
    inodes: int = 0


class DiskSpace(NamedTuple):
    """The figures of df(1). Blocks that are reserved for root count neither as free nor in the total."""

    free_bytes: int
    total_bytes: int
    free_inodes: int = 0
    total_inodes: int = 0
    """0 if the file system has no fixed number of them, as btrfs."""

    @classmethod
    def of(cls, path: os.PathLike[str] | str) -> DiskSpace:
        """Measure the file system that holds a path. Raises OSError."""
        status = os.statvfs(path)
        usable_blocks = status.f_blocks - status.f_bfree + status.f_bavail
        return cls(status.f_bavail * status.f_frsize, usable_blocks * status.f_frsize, status.f_favail, status.f_files)

    @property
    def free_part(self) -> float:
        """The part of the blocks or of the inodes that is free, whichever is less: from 0 to 1."""
        return min(_part(self.free_bytes, self.total_bytes), _part(self.free_inodes, self.total_inodes))

    @property
    def is_fuller_in_inodes(self) -> bool:
        return _part(self.free_inodes, self.total_inodes) < _part(self.free_bytes, self.total_bytes)

    @property
    def is_full(self) -> bool:
        lacks_bytes = self.free_bytes < self._last_bytes
        lacks_inodes = self.free_inodes < _last_percent(self.total_inodes, least=256, most=5000)
        return lacks_bytes or lacks_inodes

    @property
    def _last_bytes(self) -> int:
        return _last_percent(self.total_bytes, least=16 * 2**20, most=2**30)

    def pressure(self, headroom: float) -> Pressure:
        """Without a headroom, a disk is under no pressure until it is full."""
        if self.is_full:
            return Pressure.FULL
        if self.free_part < headroom:
            return Pressure.SHORT
        if headroom and self.free_part < headroom + MARGIN:
            return Pressure.FILLING
        return Pressure.NONE

    def room(self, headroom: float) -> int:
        """Return how many bytes can be written before the disk is short."""
        if self.pressure(headroom) >= Pressure.SHORT:
            return 0
        return self.free_bytes - round(headroom * self.total_bytes)

    def room_until_filling(self, headroom: float) -> int:
        """Return how many bytes can be written before the disk is filling."""
        return self.room(headroom + MARGIN)

    def room_until_full(self) -> int:
        """Return how many bytes can be written before the disk is full."""
        return 0 if self.is_full else self.free_bytes - self._last_bytes

    def after_freeing(self, amount: Amount) -> DiskSpace:
        return self._replace(free_bytes=self.free_bytes + amount.bytes, free_inodes=self.free_inodes + amount.inodes)

    def __str__(self) -> str:
        if self.is_fuller_in_inodes:
            return f"{1 - self.free_part:.0%} of the inodes used, {self.free_inodes} free"
        return f"{1 - self.free_part:.0%} used, {self.free_bytes // 2**20} MB free"


def _part(free: int, total: int) -> float:
    return free / total if total else 1.0


def _last_percent(total: int, *, least: int, most: int) -> int:
    """One percent, within limits that suit small and large disks. Even a tiny disk is not full while it is empty."""
    return min(max(total // 100, least), most, total // 4)
