"""Measures how full a file system is, in bytes and in inodes, and rates the result as a level of `Pressure`.

The Mesos agent's garbage collector and the commands `mesosctl status` and `mesosctl doctor` all use this module, so
that they agree. The "headroom" is the fraction of a disk that the agent tries to keep free. The "trash" is a folder
that keeps the data of destroyed persistent volumes for a while, so that the data can be recovered.
"""

from __future__ import annotations

import os
from enum import IntEnum
from typing import NamedTuple

DEFAULT_HEADROOM = 0.1
"""The default headroom, for the agent's flag `gc_disk_headroom`."""
FILLING_MARGIN = 0.1
"""A disk counts as FILLING once its free fraction is below the headroom plus this margin."""
YOUNG_TRASH_SECONDS = 86400.0
"""An entry in the trash that is younger than this is deleted only if the disk is FULL, and not if it is SHORT."""
COPY_PREFIX = "mesosctl-copy-"
"""The name prefix of the folders that hold a copy of a volume during a backup or an export.

These folders are in the directory `volumes` of the volume's disk.
"""

TOO_FULL_FOR_TRASH = "may be deleted at once: the disk is too full to keep a trash"
"""The warning that a command prints before it destroys a volume on a full disk.

On a full disk, the volume's data may not stay in the trash. The agent first deletes less valuable files. If that does
not free enough space, the agent empties the trash too.
"""


class Pressure(IntEnum):
    """How urgently a disk needs free space. The levels are ordered, and can be compared."""

    NONE = 0
    FILLING = 1
    """The free space is close to the headroom. The agent deletes what is cheap to lose, and `doctor` warns."""
    SHORT = 2
    """Less than the headroom is free. The agent also deletes sandboxes and data, except recent entries in the trash."""
    FULL = 3
    """Writes fail, or are about to."""


class Amount(NamedTuple):
    """The bytes and inodes that some files take up on a disk."""

    bytes: int = 0
    inodes: int = 0


class DiskSpace(NamedTuple):
    """A file system's free and total space, as df(1) reports them. Neither includes the blocks reserved for root."""

    free_bytes: int
    total_bytes: int
    free_inodes: int = 0
    total_inodes: int = 0
    """This is 0 if the file system has no fixed number of inodes, like btrfs."""

    @classmethod
    def measure(cls, path: os.PathLike[str] | str) -> DiskSpace:
        """Measure the file system that holds a path. Raises OSError."""
        status = os.statvfs(path)
        usable_blocks = status.f_blocks - status.f_bfree + status.f_bavail
        return cls(
            free_bytes=status.f_bavail * status.f_frsize,
            total_bytes=usable_blocks * status.f_frsize,
            free_inodes=status.f_favail,
            total_inodes=status.f_files,
        )

    @property
    def free_fraction(self) -> float:
        """The free fraction of the bytes or of the inodes, whichever is smaller, from 0 to 1."""
        return min(
            _compute_free_fraction(self.free_bytes, self.total_bytes),
            _compute_free_fraction(self.free_inodes, self.total_inodes),
        )

    @property
    def is_fuller_in_inodes(self) -> bool:
        free_inode_fraction = _compute_free_fraction(self.free_inodes, self.total_inodes)
        return free_inode_fraction < _compute_free_fraction(self.free_bytes, self.total_bytes)

    @property
    def is_full(self) -> bool:
        """Whether less than about one percent of the bytes or of the inodes is free."""
        lacks_bytes = self.free_bytes < self._minimum_free_bytes
        lacks_inodes = self.free_inodes < _clamp_one_percent(self.total_inodes, least=256, most=5000)
        return lacks_bytes or lacks_inodes

    @property
    def _minimum_free_bytes(self) -> int:
        return _clamp_one_percent(self.total_bytes, least=16 * 2**20, most=2**30)

    def pressure(self, headroom: float) -> Pressure:
        """Return the level of pressure on the disk. With a headroom of 0, the level is either NONE or FULL."""
        if self.is_full:
            return Pressure.FULL
        if self.free_fraction < headroom:
            return Pressure.SHORT
        if headroom and self.free_fraction < headroom + FILLING_MARGIN:
            return Pressure.FILLING
        return Pressure.NONE

    def room_until_short(self, headroom: float) -> int:
        """Return how many bytes can be written before less than the headroom is free."""
        if self.pressure(headroom) >= Pressure.SHORT:
            return 0
        return self.free_bytes - round(headroom * self.total_bytes)

    def room_until_filling(self, headroom: float) -> int:
        """Return how many bytes can be written before the pressure becomes FILLING."""
        return self.room_until_short(headroom + FILLING_MARGIN)

    def room_until_full(self) -> int:
        """Return how many bytes can be written before the disk is full."""
        return 0 if self.is_full else self.free_bytes - self._minimum_free_bytes

    def after_freeing(self, amount: Amount) -> DiskSpace:
        return self._replace(free_bytes=self.free_bytes + amount.bytes, free_inodes=self.free_inodes + amount.inodes)

    def __str__(self) -> str:
        if self.is_fuller_in_inodes:
            return f"{1 - self.free_fraction:.0%} of the inodes used, {self.free_inodes} free"
        return f"{1 - self.free_fraction:.0%} used, {self.free_bytes // 2**20} MB free"


def _compute_free_fraction(free: int, total: int) -> float:
    return free / total if total else 1.0


def _clamp_one_percent(total: int, *, least: int, most: int) -> int:
    """Return one percent of `total`, kept between `least` and `most` to suit both small and large disks.

    The result is at most a quarter of `total`, so that even a tiny disk does not count as full while it is empty.
    """
    return min(max(total // 100, least), most, total // 4)
