"""Tells the agent's garbage collector about temporary copies of persistent volumes.

`mesosctl backup` and `mesosctl volume export` run a script on the host. That script copies a volume into a folder below
`volumes` on the volume's disk, and keeps the folder locked while the copy is being downloaded.

The script deletes its copy by itself if the disk is about to run short. But another program can fill the disk before
the script reacts. The collector would then delete valuable data, such as destroyed volumes that could still be
restored. This module makes the collector wait for the script instead.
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
from mesosctl.runtime.agent.volumes import disk_root, is_volume, is_whole_disk
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.disk_space import COPY_PREFIX
from mesosctl.shared.trees import delete_tree


class LocalCopies:
    """Lists the copies for the collector. It implements the interface `Owner` of `garbage.py`.

    `checkpointed` is a function that returns the agent's reservations and persistent volumes.
    """

    def __init__(self, work_dir: str, checkpointed: Callable[[], Iterable[Resource]]) -> None:
        self._work_dir = work_dir
        self._checkpointed = checkpointed

    async def list_places(self) -> list[Path]:
        return self._find_copies()

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        """Return the copies that count as garbage of this kind. The collector asks for each kind in turn.

        A copy whose script has died counts as a cached file, a kind that is deleted early. A copy that is still in
        use is returned for every kind, with `remove=None`. That value means "cannot be deleted yet", and makes the
        collector wait instead of deleting something more valuable.
        """
        garbage: list[Garbage] = []
        for folder in self._find_copies():
            remove = _make_remover(folder)
            is_in_use = remove is None
            if is_in_use or kind is Kind.CACHED_FILE:
                garbage.append(Garbage(kind, folder.name, (folder.parent,), remove))
        return garbage

    def _find_copies(self) -> list[Path]:
        """Return the folders of all copies, in the work directory and on the disks of volumes.

        MOUNT disks are skipped. A volume on a MOUNT disk comprises the whole disk, so the volume's task could create a
        folder there that only looks like a copy.
        """
        volumes = (volume for volume in self._checkpointed() if is_volume(volume) and not is_whole_disk(volume))
        folders: list[Path] = []
        for disk in {Path(self._work_dir), *(disk_root(self._work_dir, volume) for volume in volumes)}:
            with suppress(OSError):
                folders += (disk / "volumes").glob(f"{COPY_PREFIX}????????")
        return folders


def _make_remover(folder: Path) -> Callable[[], Awaitable[None]] | None:
    """Return a function that deletes a leftover copy, or None if the copy is still locked by its script."""
    try:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        finally:
            os.close(descriptor)
    except OSError:
        return None
    return partial(asyncio.to_thread, delete_tree, folder)
