"""Lets several users work in one directory by means of POSIX access control lists (ACLs, see acl(5)).

A directory has two ACLs. The access ACL applies to the directory itself, and new files inherit the default ACL. Linux
stores each ACL in an extended attribute, as a version number followed by sorted entries. An entry consists of a tag,
permissions, and a user or group id (linux/posix_acl_xattr.h).
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

_ACCESS, _DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
"""The names of the extended attributes that hold the two ACLs."""
_VERSION = struct.pack("<I", 2)
_ENTRY = struct.Struct("<HHI")
_OWNER, _USER, _GROUP, _MASK, _OTHERS = 0x01, 0x02, 0x04, 0x10, 0x20
"""The tags, which say to whom an entry applies.

`_OWNER`, `_GROUP` and `_OTHERS` correspond to the three parts of a file mode. A `_USER` entry applies to the user whose
id it contains. The `_MASK` entry is an upper limit for the permissions of all `_USER` and `_GROUP` entries.
"""
_NO_ID = 2**32 - 1
"""The id in entries that are not about a named user or group."""
_ALL, _READ = 0o7, 0o5
"""The permissions `rwx` and `r-x`."""

Entries = dict[tuple[int, int], int]
"""Permissions by tag and id."""


def grant_full_access(directory: Path, uid: int) -> None:
    """Let the user `uid` and the owner read and change a directory, and everything that is created in it later.

    Raises OSError, for example if the file system does not support ACLs.
    """
    owner = directory.stat().st_uid
    # Set the default ACL first. `_update_acl` fills a new ACL from the directory's mode, and that should be the
    # original mode. Setting the access ACL changes the mode.
    for name in (_DEFAULT, _ACCESS):
        _update_acl(directory, name, {(_USER, owner): _ALL, (_USER, uid): _ALL, (_MASK, _NO_ID): _ALL})


def grant_read_access(directory: Path, uids: Iterable[int]) -> None:
    """Let users list and enter a directory, in addition to any rights that they already have. Raises OSError."""
    current_entries = _read_acl(directory, _ACCESS)
    readers = {(_USER, uid): current_entries.get((_USER, uid), 0) | _READ for uid in uids}
    # On a directory with an ACL, the group bits of the mode hold the ACL's mask.
    mask = directory.stat().st_mode >> 3 & _ALL
    _update_acl(directory, _ACCESS, readers | {(_MASK, _NO_ID): mask | _READ})


def _update_acl(directory: Path, name: str, new_entries: Entries) -> None:
    """Add or replace entries in the ACL that is stored in the extended attribute `name`.

    If that ACL does not exist yet, it is created. Its entries for owner, group and others then come from the
    directory's mode.
    """
    mode = directory.stat().st_mode
    entries_of_mode = {
        (_OWNER, _NO_ID): mode >> 6 & _ALL,
        (_GROUP, _NO_ID): mode >> 3 & _ALL,
        (_OTHERS, _NO_ID): mode & _ALL,
    }
    entries = (_read_acl(directory, name) or entries_of_mode) | new_entries

    content = b"".join(_ENTRY.pack(tag, entries[tag, entry_id], entry_id) for tag, entry_id in sorted(entries))
    os.setxattr(directory, name, _VERSION + content)


def _read_acl(directory: Path, name: str) -> Entries:
    """Return the entries of the ACL in the extended attribute `name`. The result is empty if there is no such ACL."""
    with suppress(OSError):  # the directory has no such ACL
        content = os.getxattr(directory, name)[len(_VERSION) :]
        return {(tag, entry_id): permissions for tag, permissions, entry_id in _ENTRY.iter_unpack(content)}
    return {}
