"""Creates the accounts of Marathon's groups when their first task arrives (`--group_users`).

Groups come and go through the API, so no inventory can list them. Tasks need real accounts: many programs, such as
PostgreSQL, refuse to run under a number without a name.
"""

from __future__ import annotations

import asyncio
import logging
import pwd
import re
import shutil
import subprocess
import threading
from collections.abc import Collection, Sequence
from pathlib import Path

from mesosctl.runtime.agent.volumes import close_volume

log = logging.getLogger(__name__)

COMMENT = "mesosctl group account"
"""`mesosctl reset` recognizes the accounts by it."""
_IDS = {"MIN": 60578, "MAX": 65519}
"""Above the ids of people, and within those of a container. The few of system accounts are left to packages."""
_SECONDS = 120.0
_one_at_a_time = threading.Lock()


async def prepare_accounts(shared: str, users: Collection[str | None], volumes: Sequence[Path]) -> None:
    """Create the missing users of a container whose names begin with `SHARED-`, and give them its volumes.

    Raises OSError.
    """
    accounts = sorted(user for user in users if user and re.fullmatch(rf"{re.escape(shared)}-[a-z0-9_-]+", user))
    for user in accounts:
        if not _exists(user):
            await asyncio.to_thread(_create, user)
    if accounts and shared not in users:
        for volume in filter(Path.is_dir, volumes):
            await asyncio.to_thread(_take_over, volume, shared, accounts[0])


def _take_over(volume: Path, shared: str, user: str) -> None:
    """Close a new volume to other groups. One from before groups had accounts changes its owner, with its files."""
    status = volume.stat()
    was_shared = _exists(shared) and status.st_uid == pwd.getpwnam(shared).pw_uid != 0
    if was_shared or (status.st_uid == 0 and not any(volume.iterdir())):
        close_volume(volume)
    if was_shared:
        # It follows no links, and changes the directory itself last, so an interrupted run is repeated.
        command = ["chown", "-R", "-P", "-h", f"--from={status.st_uid}", "--", f"{user}:", str(volume)]
        ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if ended.returncode:
            raise OSError(f"Cannot give the volume {volume} to '{user}': {ended.stderr.strip()[:500]}")


def _exists(user: str) -> bool:
    try:
        pwd.getpwnam(user)
    except KeyError:
        return False
    return True


def _create(user: str) -> None:
    command = [
        shutil.which("useradd") or "/usr/sbin/useradd",
        *("--system", "--user-group", "--no-create-home", "--home-dir=/nonexistent", "--shell=/usr/sbin/nologin"),
        *(f"--key=SYS_{kind}_{end}={number}" for kind in ("UID", "GID") for end, number in _IDS.items()),
        *(f"--comment={COMMENT}", "--", user),
    ]
    with _one_at_a_time:
        if _exists(user):
            return
        try:
            ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_SECONDS)
        except subprocess.TimeoutExpired:
            raise OSError(f"Cannot create the account '{user}': useradd timed out") from None
    if ended.returncode and not _exists(user):
        raise OSError(f"Cannot create the account '{user}': {ended.stderr.strip()}")
    log.info("Created the account %s", user)
