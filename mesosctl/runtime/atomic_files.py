"""Replaces files in one step, so that a reader sees the old content or the new, never a part.

Unlike `mesosctl.support.atomic_files`, this expects one writer for each file, and uses a fixed temporary name.
"""

from __future__ import annotations

import os
from pathlib import Path

from mesosctl.shared.durable_folders import make_folder, sync_folder


def write_atomically(
    path: Path, content: bytes, *, mode: int | None = None, sync: bool = True, temporary: Path | None = None
) -> None:
    """Replace the file at `path` by writing a temporary file and renaming it. Raises OSError.

    `mode`: the exact permissions of the file. By default the umask decides.
    `sync`: flush the file and its folder to disk. Otherwise a crash of the host may leave an empty file or the old one.
    `temporary`: the path of the temporary file, by default `.NAME.new`. A crash can leave that file behind. When
    mesosctl searches a data directory for foreign files, it recognizes such a leftover by this name.
    """
    temporary = temporary or path.with_name(f".{path.name}.new")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666 if mode is None else mode)
    try:
        if mode is not None:
            os.fchmod(descriptor, mode)
        write_fully(descriptor, content)
        if sync:
            os.fsync(descriptor)
    finally:
        os.close(descriptor)

    os.replace(temporary, path)
    if sync:
        sync_folder(path.parent)


def write_durably(path: Path, content: bytes) -> None:
    """Replace a file so that the change survives a crash of the host. Creates its folder. Raises OSError."""
    make_folder(path.parent)
    write_atomically(path, content)


def write_fully(descriptor: int, content: bytes) -> None:
    """Write all of `content`, even if a single write(2) accepts only a part of it. Raises OSError."""
    while content:
        content = content[os.write(descriptor, content) :]
