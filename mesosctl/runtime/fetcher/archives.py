"""Unpacks the archives that the fetcher has downloaded into a task's sandbox.

As in Apache Mesos, the file's name determines the format: tar (plain, or compressed with gzip, bzip2 or xz), zip or gz.
Owners and the setuid and setgid bits are not restored. Everything is written through a `SandboxTree`, which refuses
paths that lead out of the sandbox.
"""

from __future__ import annotations

import gzip
import lzma
import os
import shutil
import stat
import struct
import tarfile
import time
import zipfile
import zlib
from contextlib import suppress
from typing import IO

from mesosctl.runtime.fetcher.plan import FetchError
from mesosctl.runtime.fetcher.tree import SandboxTree

_TAR_SUFFIXES = (".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tbz2", ".tar.xz", ".txz")
_BROKEN_ARCHIVE_ERRORS = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    EOFError,
    RuntimeError,
    OverflowError,
)
_ZIP_UTF8 = 0x800
"""The bit in a zip member's flags that marks its name as UTF-8."""
_ZIP_TIMESTAMP = 0x5455
"""The id of the extra field that holds a zip member's extended timestamp."""
_ZIP_FROM_DOS = 0
"""The value of `create_system` for a member that was added on DOS or Windows."""


def is_archive(name: str) -> bool:
    return name.endswith((*_TAR_SUFFIXES, ".zip", ".gz"))


def extract(archive: IO[bytes], name: str, tree: SandboxTree) -> None:
    """Unpack an archive into the sandbox. `name` is the archive's file name, which determines the format.

    Raises FetchError if the archive is broken, or contains a path outside the sandbox.
    """
    try:
        if name.endswith(_TAR_SUFFIXES):
            _extract_tar(archive, tree)
        elif name.endswith(".zip"):
            _extract_zip(archive, tree)
        else:
            with (
                gzip.GzipFile(fileobj=archive, mode="rb") as packed,
                tree.create_file(name.removesuffix(".gz")) as file,
            ):
                shutil.copyfileobj(packed, file)
    except (FetchError, OSError, ValueError, *_BROKEN_ARCHIVE_ERRORS) as error:
        raise FetchError(f"Failed to extract '{name}': {error}") from None


def _extract_tar(archive: IO[bytes], tree: SandboxTree) -> None:
    with tarfile.open(fileobj=archive) as tar:
        for member in tar:
            if member.isdir():
                tree.create_directory(member.name, member.mode, member.mtime)
            elif member.issym():
                tree.create_symbolic_link(member.name, member.linkname)
            elif member.islnk():
                tree.create_hard_link(member.name, member.linkname)
            elif member.isfile() and (content := tar.extractfile(member)):
                with tree.create_file(member.name, member.mode, member.mtime) as file:
                    shutil.copyfileobj(content, file)
            else:
                raise FetchError(f"'{member.name}' is not a file, directory or link")


def _extract_zip(archive: IO[bytes], tree: SandboxTree) -> None:
    """Unpack a zip file. Members without Unix permissions get 755 (directories) or 644 (files)."""
    with zipfile.ZipFile(archive) as packed:
        for member in packed.infolist():
            name = _decode_zip_name(member)
            mode = member.external_attr >> 16  # the upper half holds the Unix mode, if there is one
            if name.endswith("/"):
                tree.create_directory(name, mode & 0o777 or 0o755, _read_zip_time(member))
            elif stat.S_ISLNK(mode):
                tree.create_symbolic_link(name, os.fsdecode(packed.read(member)))
            else:
                with (
                    packed.open(member) as content,
                    tree.create_file(name, mode & 0o777 or 0o644, _read_zip_time(member)) as file,
                ):
                    shutil.copyfileobj(content, file)


def _decode_zip_name(member: zipfile.ZipInfo) -> str:
    """Return the path of a zip member, with forward slashes.

    A name that is not marked as UTF-8 should be in code page 437. Many programs write UTF-8 without the mark, however,
    so such a name is read as UTF-8 if possible.
    """
    name = member.filename
    if not member.flag_bits & _ZIP_UTF8:
        with suppress(UnicodeError):
            name = name.encode("cp437").decode()
    return name.replace("\\", "/") if member.create_system == _ZIP_FROM_DOS else name


def _read_zip_time(member: zipfile.ZipInfo) -> float:
    """Return the modification time of a zip member, in seconds since the epoch.

    The extended timestamp is preferred, because the standard field holds a local time without a time zone.
    """
    # The extra data are a series of fields. Each has two bytes for its id, two for its size, and then its content.
    extra = member.extra
    while len(extra) >= 4:
        kind, size = struct.unpack_from("<HH", extra)
        data, extra = extra[4 : 4 + size], extra[4 + size :]
        # The timestamp field begins with a byte of flags. If the lowest bit is set, the next four bytes hold the
        # modification time.
        if kind == _ZIP_TIMESTAMP and len(data) >= 5 and data[0] & 1:
            return int.from_bytes(data[1:5], "little")

    # Fall back on the standard field. `mktime` needs three more values: the weekday and the day of the year, which it
    # ignores, and -1 for "daylight saving time is unknown".
    return time.mktime((*member.date_time, 0, 0, -1))
