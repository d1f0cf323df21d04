"""Changes the owner of a persistent volume's files to the user of the task that is about to use it.

This keeps the volume writable when an app is changed to run as another user.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.trash import is_trash
from mesosctl.runtime.agent.volumes import is_volume, require_volume_path, share_volume
from mesosctl.runtime.process.user import ROOT, Ids
from mesosctl.runtime.protocol.resources import Resource, Volume
from mesosctl.shared.trees import walk_tree

log = logging.getLogger(__name__)

_RAN_AS_ROOT = "trusted.mesosctl.ran-as-root"
"""An extended attribute that marks a volume whose last task ran as root. Tasks cannot set this attribute.

Normally the owner of the volume's directory shows who used the volume last. But a task that runs as root creates files
that belong to root, while the directory keeps its old owner. If that old owner then used the volume again, only this
mark would show that the files need a new owner.
"""


def give_volumes(work_dir: str, resources: Iterable[Resource], users: Sequence[Ids]) -> None:
    """Make the volumes of a container writable for its users, before the container starts.

    Each of `users` is a uid and a gid. A shared or read-only volume keeps its owner, and the users are only granted
    access. Raises OSError and ValueError.
    """
    for resource in filter(is_volume, resources):
        volume = require_volume_path(work_dir, resource)
        mount = resource.disk.volume if resource.disk else None
        if resource.shared is not None or (mount and mount.mode is Volume.Mode.RO):
            for user in users:
                share_volume(volume, user)
        else:
            give_volume(volume, users)


def give_volume(volume: Path, users: Sequence[Ids]) -> None:
    """Make one of a task's users the owner of a volume and of its files. Raises OSError.

    The new owner is the first user who is not root. Nothing changes if one of the unprivileged users already owns the
    volume. If the task runs only as root, it can write anyway, so the volume is merely marked with `_RAN_AS_ROOT`.
    """
    unprivileged = [user for user in users if user.uid != ROOT.uid]
    if not unprivileged:
        with suppress(OSError):  # the file system may lack extended attributes
            os.setxattr(volume, _RAN_AS_ROOT, b"")
        return

    previous_uid = ROOT.uid if _ran_as_root(volume) else volume.stat().st_uid
    if all(user.uid != previous_uid for user in unprivileged):
        _transfer_ownership(volume, previous_uid, unprivileged[0])


def _ran_as_root(volume: Path) -> bool:
    try:
        os.getxattr(volume, _RAN_AS_ROOT)
    except OSError:
        return False
    return True


def _transfer_ownership(volume: Path, previous_uid: int, user: Ids) -> None:
    """Change the owner of a volume's files from `previous_uid` to `user`.

    The volume's own directory is changed last. If the transfer is interrupted, the next launch therefore still sees the
    old owner, and completes the transfer.
    """
    log.info("Giving the volume %s of uid %d to uid %d", volume, previous_uid, user.uid)
    # A volume that is a whole disk may contain the agent's trash, which is the data of destroyed volumes. The trash
    # must keep its owner.
    trash = [child.name for child in volume.iterdir() if is_trash(child)]
    for entry in walk_tree(volume.resolve(), _raise, skip=trash):
        _transfer_entry(entry.parent, entry.name, previous_uid, user)
    os.chown(volume, *user)
    with suppress(OSError):
        os.removexattr(volume, _RAN_AS_ROOT)


def _transfer_entry(folder: int, name: str, previous_uid: int, user: Ids) -> None:
    """Make `user` the owner of one file, if the file belongs to the volume's previous user.

    Files of other owners are left alone, because they could be hard links to files of the host. But if the previous
    user was root, every file gets the new owner. A program that ran as root may have created files under its worker
    accounts.
    """
    descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=folder)
    try:
        owner = os.fstat(descriptor).st_uid
        if owner != user.uid and previous_uid in (owner, ROOT.uid):
            # Going through the descriptor changes the very file that was checked, even if it is a symbolic link.
            os.chown(f"/proc/self/fd/{descriptor}", *user)
    finally:
        os.close(descriptor)


def _raise(error: OSError) -> None:
    raise error
