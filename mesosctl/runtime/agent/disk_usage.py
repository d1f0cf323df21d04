"""How much of the disk a sandbox or a volume takes."""

from __future__ import annotations

import os
from contextlib import suppress

from mesosctl.shared.disk_space import Amount

_BLOCK = 512


def used(directory: str) -> Amount:
    """Return the disk usage of a directory. Each file counts once; mounted file systems do not count."""
    total = subfolders = 0
    seen: set[int] = set()
    device = os.lstat(directory).st_dev
    for folder, folders, names in os.walk(directory):
        folders[:] = [name for name in folders if _device(os.path.join(folder, name)) == device]
        subfolders += len(folders)
        for name in names:
            with suppress(FileNotFoundError):
                file_status = os.lstat(os.path.join(folder, name))
                if file_status.st_ino not in seen:
                    seen.add(file_status.st_ino)
                    total += file_status.st_blocks * _BLOCK
    return Amount(total, len(seen) + subfolders)


def used_bytes(directory: str) -> int:
    return used(directory).bytes


def _device(path: str) -> int | None:
    try:
        return os.lstat(path).st_dev
    except FileNotFoundError:
        return None
