"""Lets several users work in one directory with POSIX access control lists (acl(5)).

Linux stores them as extended attributes: a version, then sorted entries of a tag, permissions and an id
(linux/posix_acl_xattr.h).
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

_ACCESS, _DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
_VERSION = struct.pack("<I", 2)
_ENTRY = struct.Struct("<HHI")
_OWNER, _USER, _GROUP, _MASK, _OTHERS = 0x01, 0x02, 0x04, 0x10, 0x20
_NOBODY = 2**32 - 1
_ALL, _READ = 0o7, 0o5

Entries = dict[tuple[int, int], int]
"""Permissions by tag and id."""


def admit(directory: Path, uid: int) -> None:
    """Let a user and the owner read and change a directory, and everything that is created in it from now on.

    Raises OSError, for example if the file system does not support access control lists.
    """
    owner = directory.stat().st_uid
    for name in (_DEFAULT, _ACCESS):  # the second changes the mode, from which the first starts
        _extend(directory, name, {(_USER, owner): _ALL, (_USER, uid): _ALL, (_MASK, _NOBODY): _ALL})


def let_read(directory: Path, uids: Iterable[int]) -> None:
    """Let users list a directory and pass through it. Those who have rights keep them. Raises OSError."""
    present = _read(directory, _ACCESS)
    readers = {(_USER, uid): present.get((_USER, uid), 0) | _READ for uid in uids}
    mask = directory.stat().st_mode >> 3 & _ALL  # with a list, the group's bits are its mask
    _extend(directory, _ACCESS, readers | {(_MASK, _NOBODY): mask | _READ})


def _extend(directory: Path, name: str, more: Entries) -> None:
    mode = directory.stat().st_mode
    plain = {
        (_OWNER, _NOBODY): mode >> 6 & _ALL,
        (_GROUP, _NOBODY): mode >> 3 & _ALL,
        (_OTHERS, _NOBODY): mode & _ALL,
    }
    entries = (_read(directory, name) or plain) | more
    content = b"".join(_ENTRY.pack(tag, entries[tag, who], who) for tag, who in sorted(entries))
    os.setxattr(directory, name, _VERSION + content)


def _read(directory: Path, name: str) -> Entries:
    with suppress(OSError):  # it has no such list
        content = os.getxattr(directory, name)[len(_VERSION) :]
        return {(tag, who): permissions for tag, permissions, who in _ENTRY.iter_unpack(content)}
    return {}
