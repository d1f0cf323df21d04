"""Archives for the fetcher."""

from __future__ import annotations

import io
import tarfile
from pathlib import Path


def tar(path: Path, mode: str, *members: tarfile.TarInfo | tuple[str, bytes]) -> Path:
    with tarfile.open(path, mode) as archive:  # type: ignore[call-overload]
        for member in members:
            if isinstance(member, tarfile.TarInfo):
                archive.addfile(member)
            else:
                entry = tarfile.TarInfo(member[0])
                entry.size, entry.mode, entry.uid = len(member[1]), 0o4755, 12345
                archive.addfile(entry, io.BytesIO(member[1]))
    return path
