"""Replaces files in one step, so that a reader sees the old content or the new, never a part."""

from __future__ import annotations

import os
from pathlib import Path

from mesosctl.shared.durable_folders import make_folder, sync_folder


def write_atomically(
    path: Path, content: bytes, *, mode: int | None = None, sync: bool = True, temporary: Path | None = None
) -> None:
    """Write a temporary file, and rename it to `path`. Raises OSError.

    `mode`: exactly these permissions; by default the umask decides.
    `sync`: without it, a crash of the host may leave an empty file, or the old one.
    `temporary`: by default `.NAME.new`. A crash can leave it behind, so the toolkit lists this name among the entries
    that belong in a data directory.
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
    """Repeat write(2), which may take only a part. Raises OSError."""
    while content:
        content = content[os.write(descriptor, content) :]
