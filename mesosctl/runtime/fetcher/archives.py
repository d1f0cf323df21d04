"""Unpacks archives. As in Apache Mesos, the file's name tells the format: tar (plain or compressed with gzip, bzip2,
xz), zip, gz. Owners, and the setuid and setgid bits, are not restored.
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

_TAR = (".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tbz2", ".tar.xz", ".txz")
_BROKEN = (tarfile.TarError, zipfile.BadZipFile, zlib.error, lzma.LZMAError, EOFError, RuntimeError, OverflowError)
_ZIP_UTF8 = 0x800
_ZIP_TIMESTAMP = 0x5455
_ZIP_FROM_DOS = 0


def is_archive(name: str) -> bool:
    return name.endswith((*_TAR, ".zip", ".gz"))


def extract(archive: IO[bytes], name: str, tree: SandboxTree) -> None:
    """Unpack a file; `name` is its original name. Raises FetchError for a broken archive, and for one with paths
    outside the sandbox."""
    try:
        if name.endswith(_TAR):
            _extract_tar(archive, tree)
        elif name.endswith(".zip"):
            _extract_zip(archive, tree)
        else:
            with gzip.GzipFile(fileobj=archive, mode="rb") as packed, tree.file(name.removesuffix(".gz")) as file:
                shutil.copyfileobj(packed, file)
    except (FetchError, OSError, ValueError, *_BROKEN) as error:
        raise FetchError(f"Failed to extract '{name}': {error}") from None


def _extract_tar(archive: IO[bytes], tree: SandboxTree) -> None:
    with tarfile.open(fileobj=archive) as tar:
        for member in tar:
            if member.isdir():
                tree.directory(member.name, member.mode, member.mtime)
            elif member.issym():
                tree.symbolic_link(member.name, member.linkname)
            elif member.islnk():
                tree.hard_link(member.name, member.linkname)
            elif member.isfile() and (content := tar.extractfile(member)):
                with tree.file(member.name, member.mode, member.mtime) as file:
                    shutil.copyfileobj(content, file)
            else:
                raise FetchError(f"'{member.name}' is not a file, directory or link")


def _extract_zip(archive: IO[bytes], tree: SandboxTree) -> None:
    with zipfile.ZipFile(archive) as packed:
        for member in packed.infolist():
            name, mode = _zip_name(member), member.external_attr >> 16
            if name.endswith("/"):
                tree.directory(name, mode & 0o777 or 0o755, _zip_time(member))
            elif stat.S_ISLNK(mode):
                tree.symbolic_link(name, os.fsdecode(packed.read(member)))
            else:
                with packed.open(member) as content, tree.file(name, mode & 0o777 or 0o644, _zip_time(member)) as file:
                    shutil.copyfileobj(content, file)


def _zip_name(member: zipfile.ZipInfo) -> str:
    """A name that is not marked as UTF-8 should be in code page 437, but many programs write UTF-8 without the mark."""
    name = member.filename
    if not member.flag_bits & _ZIP_UTF8:
        with suppress(UnicodeError):
            name = name.encode("cp437").decode()
    return name.replace("\\", "/") if member.create_system == _ZIP_FROM_DOS else name


def _zip_time(member: zipfile.ZipInfo) -> float:
    """Prefer the extended timestamp: the format's own is a local time."""
    extra = member.extra
    while len(extra) >= 4:
        kind, size = struct.unpack_from("<HH", extra)
        data, extra = extra[4 : 4 + size], extra[4 + size :]
        # A byte of flags, whose lowest bit says that the time of modification follows.
        if kind == _ZIP_TIMESTAMP and len(data) >= 5 and data[0] & 1:
            return int.from_bytes(data[1:5], "little")
    return time.mktime((*member.date_time, 0, 0, -1))
