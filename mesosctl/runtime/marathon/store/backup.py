"""Writes and reads backups of Marathon's key-value store.

A backup is a tar file with one member for each stored value. The member's name is the URL-quoted key. The backup's
checksum is not a member, but a comment in the tar's pax header.

A future release may change the format. Such a backup will contain a member called `format`, which is not a valid key.
This release refuses any backup with that member.
"""

from __future__ import annotations

import hashlib
import io
import os
import tarfile
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import quote, unquote

from mesosctl.runtime.marathon.store.records import is_backup_key
from mesosctl.runtime.stored_data import UnknownFormatError
from mesosctl.shared.durable_folders import sync_folder

_LATER_FORMAT_MEMBER = "format"
_CHECKSUM_KEYWORD = "comment"
"""The keyword under which the pax header has the checksum."""
_TAR_END = bytes(2 * tarfile.BLOCKSIZE)
"""The end mark, which follows the last member of every tar file."""


def write_backup(path: str, values: Mapping[str, bytes]) -> None:
    """Write a backup file that only its owner may read. Raise OSError if writing fails.

    The file is written under another name and then renamed, so it is either complete or absent.
    """
    unfinished = Path(f"{path}.{os.getpid()}")
    try:
        with open(os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            with tarfile.open(
                fileobj=file, mode="w", pax_headers={_CHECKSUM_KEYWORD: _compute_checksum(values)}
            ) as tar:
                for key, value in sorted(values.items()):
                    member = tarfile.TarInfo(quote(key, safe=""))
                    member.size = len(value)
                    tar.addfile(member, io.BytesIO(value))
            file.flush()
            os.fsync(file.fileno())
        unfinished.rename(path)
        sync_folder(Path(path).parent)
    finally:
        unfinished.unlink(missing_ok=True)


def read_backup(path: str) -> dict[str, bytes]:
    """Read a backup, verify that it is complete, and return its values by key.

    Raise OSError if the file cannot be read, UnknownFormatError if a future release has written it in a new format, and
    tarfile.TarError if the file is damaged or not a backup.
    """
    values = {}
    with open(path, "rb") as file, tarfile.open(fileobj=file, mode="r:") as tar:
        for member in tar:
            content = tar.extractfile(member)
            if content is not None and member.name == _LATER_FORMAT_MEMBER:
                raise UnknownFormatError(path, content.read())
            if content is not None:
                values[unquote(member.name)] = content.read()

        # tarfile does not notice if a file is cut off between two members, so check that the end mark is there.
        file.seek(tar.offset)
        if file.read(len(_TAR_END)) != _TAR_END:
            raise tarfile.ReadError(f"{path} is truncated or damaged")
        checksum = tar.pax_headers.get(_CHECKSUM_KEYWORD, "")

    # Backups from earlier releases of mesosctl have no checksum. Such a file could be any tar file, so accept it only
    # if every member's name is a key of the store.
    if checksum.startswith("sha256:"):
        if checksum != _compute_checksum(values):
            raise tarfile.ReadError(f"{path} is damaged: its checksum does not match")
    elif not values or not all(map(is_backup_key, values)):
        raise tarfile.ReadError(f"{path} is not a backup of Marathon")
    return values


def _compute_checksum(values: Mapping[str, bytes]) -> str:
    digest = hashlib.sha256()
    for key, value in sorted(values.items()):
        digest.update(f"{quote(key, safe='')} {len(value)}\n".encode())
        digest.update(value)
    return f"sha256:{digest.hexdigest()}"
