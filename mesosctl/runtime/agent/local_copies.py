"""Tells the collector about the copies of volumes that `mesosctl backup` and `volume export` keep for a transfer.

Each is a folder in DISK/volumes, locked by the script that owns it. That script deletes it before the disk is short.
But another writer can take the remaining room in an instant, and then the trash must not go first.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path

from mesosctl.runtime.agent.garbage import Garbage, Kind
from mesosctl.runtime.agent.trees import delete_tree
from mesosctl.runtime.agent.volumes import disk_root, is_volume, is_whole_disk
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.disk_space import COPY_PREFIX


class LocalCopies:
    def __init__(self, work_dir: str, checkpointed: Callable[[], Iterable[Resource]]) -> None:
        self._work_dir = work_dir
        self._checkpointed = checkpointed

    async def places(self) -> list[Path]:
        return self._folders()

    async def garbage(self, kind: Kind) -> list[Garbage]:
        """A leftover is as cheap as a cached file. A copy in use is undecided whatever is about to be removed."""
        copies = [Garbage(kind, folder.name, (folder.parent,), _removal(folder)) for folder in self._folders()]
        return [copy for copy in copies if kind is Kind.CACHED_FILE or copy.remove is None]

    def _folders(self) -> list[Path]:
        """The root of a MOUNT disk is a volume, whose task may create any name."""
        volumes = (volume for volume in self._checkpointed() if is_volume(volume) and not is_whole_disk(volume))
        folders: list[Path] = []
        for disk in {Path(self._work_dir), *(disk_root(self._work_dir, volume) for volume in volumes)}:
            with suppress(OSError):
                folders += (disk / "volumes").glob(f"{COPY_PREFIX}????????")
        return folders


def _removal(folder: Path) -> Callable[[], Awaitable[None]] | None:
    """None while its script is alive, which makes the collector wait. Otherwise it is a leftover."""
    try:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        finally:
            os.close(descriptor)
    except OSError:
        return None
    return partial(asyncio.to_thread, delete_tree, folder)
