"""Keeps the files of a persistent volume writable for the user that its task runs as, also when that user changes."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.trash import is_trash
from mesosctl.runtime.agent.trees import walk_tree
from mesosctl.runtime.agent.volumes import existing_path, is_volume, share_volume
from mesosctl.runtime.process.user import ROOT, Ids
from mesosctl.runtime.protocol.resources import Resource, Volume

log = logging.getLogger(__name__)

_RAN_AS_ROOT = "trusted.mesosctl.ran-as-root"
"""An extended attribute that tasks cannot set. The directory's owner does not show that root has left files in it."""


def give_volumes(work_dir: str, resources: Iterable[Resource], users: Sequence[Ids]) -> None:
    """Make the volumes of a container writable for its users, before it starts. Raises OSError and ValueError."""
    for resource in filter(is_volume, resources):
        volume = existing_path(work_dir, resource)
        mount = resource.disk.volume if resource.disk else None
        if resource.shared is not None or (mount and mount.mode is Volume.Mode.RO):
            for user in users:
                share_volume(volume, user)
        else:
            give_volume(volume, users)


def give_volume(volume: Path, users: Sequence[Ids]) -> None:
    """Give a volume to the first user of a task that is about to start, unless it belongs to one of its users.

    Nothing changes for root, who can write anyway. Raises OSError.
    """
    others = [user for user in users if user.uid != ROOT.uid]
    if not others:
        with suppress(OSError):  # the file system may lack extended attributes
            os.setxattr(volume, _RAN_AS_ROOT, b"")
        return
    previous = ROOT.uid if _ran_as_root(volume) else volume.stat().st_uid
    if all(user.uid != previous for user in others):
        _transfer(volume, previous, others[0])


def _ran_as_root(volume: Path) -> bool:
    try:
        os.getxattr(volume, _RAN_AS_ROOT)
    except OSError:
        return False
    return True


def _transfer(volume: Path, previous: int, user: Ids) -> None:
    """The directory itself comes last, so that the next launch completes a transfer that was interrupted."""
    log.info("Giving the volume %s of uid %d to uid %d", volume, previous, user.uid)
    trash = [child.name for child in volume.iterdir() if is_trash(child)]  # a MOUNT disk holds its own
    for entry in walk_tree(volume.resolve(), _raise, skip=trash):
        _transfer_entry(entry.parent, entry.name, previous, user)
    os.chown(volume, *user)
    with suppress(OSError):
        os.removexattr(volume, _RAN_AS_ROOT)


def _transfer_entry(folder: int, name: str, previous: int, user: Ids) -> None:
    """A program that ran as root may have given files to its workers, so all change hands. Any other user passes on
    only its own: the rest could be hard links to files of the host."""
    entry = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=folder)
    try:
        owner = os.fstat(entry).st_uid
        if owner != user.uid and previous in (owner, ROOT.uid):
            os.chown(f"/proc/self/fd/{entry}", *user)  # the very file that was checked, even if it is a link
    finally:
        os.close(entry)


def _raise(error: OSError) -> None:
    raise error
