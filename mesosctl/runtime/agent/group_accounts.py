"""Creates the accounts of Marathon's groups when their first task arrives (`--group_users`).

Groups come and go through the API, so no inventory can list them. Tasks need real accounts: many programs, such as
PostgreSQL, refuse to run under a number without a name.
"""

from __future__ import annotations

import asyncio
import logging
import re
import shutil
import subprocess
import threading
from collections.abc import Collection, Sequence
from pathlib import Path

from mesosctl.runtime.agent.volumes import close_volume
from mesosctl.runtime.process.user import has_account, ids_of

log = logging.getLogger(__name__)

COMMENT = "mesosctl group account"
"""`mesosctl reset` recognizes the accounts by it."""
_IDS = {"MIN": 60578, "MAX": 65519}
"""Above the ids of people, and within those of a container. The few of system accounts are left to packages."""
_SECONDS = 120.0
_one_at_a_time = threading.Lock()


def is_host_user(shared: str | None, user: str) -> bool:
    """Check whether the host has this account, or gets it with its first task."""
    return has_account(user) or bool(shared and _is_group_account(shared, user))


def _is_group_account(shared: str, user: str) -> bool:
    return re.fullmatch(rf"{re.escape(shared)}-[a-z0-9_-]+", user) is not None


async def prepare_accounts(shared: str, users: Collection[str | None], volumes: Sequence[Path]) -> None:
    """Create the missing users of a container whose names begin with `SHARED-`, and close its volumes to others.

    Raises OSError.
    """
    accounts = sorted(user for user in users if user and _is_group_account(shared, user))
    for user in accounts:
        if not has_account(user):
            await asyncio.to_thread(_create, user)
    if accounts and shared not in users:
        for volume in filter(Path.is_dir, volumes):
            _close_if_unclaimed(volume, shared)


def _close_if_unclaimed(volume: Path, shared: str) -> None:
    """Close a volume to other groups if it is new, or from before groups had accounts."""
    owner = volume.stat().st_uid
    was_shared = has_account(shared) and owner == ids_of(shared).uid != 0
    if was_shared or (owner == 0 and not any(volume.iterdir())):
        close_volume(volume)


def _create(user: str) -> None:
    command = [
        shutil.which("useradd") or "/usr/sbin/useradd",
        *("--system", "--user-group", "--no-create-home", "--home-dir=/nonexistent", "--shell=/usr/sbin/nologin"),
        *(f"--key=SYS_{kind}_{end}={number}" for kind in ("UID", "GID") for end, number in _IDS.items()),
        *(f"--comment={COMMENT}", "--", user),
    ]
    with _one_at_a_time:
        if has_account(user):
            return
        try:
            ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_SECONDS)
        except subprocess.TimeoutExpired:
            raise OSError(f"Cannot create the account '{user}': useradd timed out") from None
    if ended.returncode and not has_account(user):
        raise OSError(f"Cannot create the account '{user}': {ended.stderr.strip()}")
    log.info("Created the account %s", user)
