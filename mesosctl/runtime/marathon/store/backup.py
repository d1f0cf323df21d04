"""Writes and reads backups of the store: tar files with a member for each value, named after its key.

If the first member is called `format`, which is not a key, the backup has a later format (see `formats`). The
checksum is a comment in the tar file's header, which earlier releases ignore.
"""

from __future__ import annotations

import hashlib
import io
import os
import tarfile
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import quote, unquote

from mesosctl.runtime.marathon.store.records import is_key
from mesosctl.runtime.stored_data import UnknownFormatError
from mesosctl.shared.durable_folders import sync_folder

_MARKER = "format"
_CHECKSUM = "comment"
"""The keyword in the pax header."""
_END = bytes(2 * tarfile.BLOCKSIZE)
"""What follows the last member of every tar file."""


def write_backup(path: str, values: Mapping[str, bytes]) -> None:
    """Write a backup. The file is complete or does not exist; only its owner may read it. Raises OSError."""
    unfinished = Path(f"{path}.{os.getpid()}")
    try:
        with open(os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            with tarfile.open(fileobj=file, mode="w", pax_headers={_CHECKSUM: _checksum(values)}) as tar:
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
    """Read a whole backup. Raises OSError, UnknownFormatError, and tarfile.TarError if the file is anything else."""
    values = {}
    with open(path, "rb") as file, tarfile.open(fileobj=file, mode="r:") as tar:
        for member in tar:
            content = tar.extractfile(member)
            if content is not None and member.name == _MARKER:
                raise UnknownFormatError(path, content.read())
            if content is not None:
                values[unquote(member.name)] = content.read()
        file.seek(tar.offset)
        if file.read(len(_END)) != _END:
            raise tarfile.ReadError(f"{path} is truncated or damaged")
        checksum = tar.pax_headers.get(_CHECKSUM, "")
    if checksum.startswith("sha256:"):
        if checksum != _checksum(values):
            raise tarfile.ReadError(f"{path} is damaged: its checksum does not match")
    elif not values or not all(map(is_key, values)):
        raise tarfile.ReadError(f"{path} is not a backup of Marathon")
    return values


def _checksum(values: Mapping[str, bytes]) -> str:
    digest = hashlib.sha256()
    for key, value in sorted(values.items()):
        digest.update(f"{quote(key, safe='')} {len(value)}\n".encode())
        digest.update(value)
    return f"sha256:{digest.hexdigest()}"
