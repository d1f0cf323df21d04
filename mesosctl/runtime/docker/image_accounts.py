"""Lets the accounts of an image into the closed volumes of its container (`--close_volumes`).

Many images start as root, create a directory in their volume, and switch to an account of their own, which then has to
pass through the volume's top directory. An account of the host with the same id gets in as well.
"""

from __future__ import annotations

import io
import tarfile
from collections.abc import Sequence
from pathlib import Path

from mesosctl.runtime.docker.engine import Engine
from mesosctl.runtime.posix_acl import let_read

_LARGEST_BYTES = 2**18
_MOST_ACCOUNTS = 100
"""An access control list has to fit into one block."""
_FIRST_OF_TASKS = 60_000
"""From here on, ids are those of `nobody` and of the groups' accounts."""


async def admit_image_accounts(engine: Engine, container: str, volumes: Sequence[str]) -> None:
    """Call this after the container is created. Raises EngineError and OSError."""
    uids = _uids(await engine.archive(container, "/etc/passwd", _LARGEST_BYTES))
    for volume in map(Path, volumes):
        if uids and volume.stat().st_uid == 0:  # otherwise the volume has its user
            let_read(volume, uids)


def _uids(archive: bytes) -> list[int]:
    try:
        with tarfile.TarFile(fileobj=io.BytesIO(archive)) as tar:
            member = tar.next()
            passwd = tar.extractfile(member) if member and member.isfile() else None
            lines = passwd.read(_LARGEST_BYTES).splitlines() if passwd else []
    except tarfile.TarError:
        return []
    numbers = (fields[2] for line in lines if len(fields := line.split(b":")) > 2)
    uids = {int(number) for number in numbers if number.isdigit() and len(number) <= 5}
    return sorted(uid for uid in uids if 0 < uid < _FIRST_OF_TASKS)[-_MOST_ACCOUNTS:]
