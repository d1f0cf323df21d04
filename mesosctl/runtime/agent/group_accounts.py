"""Creates a Linux account for each Marathon group when the group's first task arrives on this host.

The flag `--group_users` names an account that all groups share. In this file, the parameter `shared` holds that name.
If the shared account is `mesos-task`, the group `/shop` gets the account `mesos-task-shop`.

The accounts cannot be created when the host is installed, because groups come and go through Marathon's API. Tasks need
real accounts, since many programs, such as PostgreSQL, refuse to run under a uid without a name.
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

from mesosctl.runtime.agent.volumes import remove_public_access
from mesosctl.runtime.process.user import has_account, ids_of

log = logging.getLogger(__name__)

COMMENT = "mesosctl group account"
"""The comment (GECOS) field by which `mesosctl reset` recognizes these accounts."""
_ID_RANGE = {"MIN": 60578, "MAX": 65519}
"""The range of uids and gids for the accounts.

The range lies above the uids of regular users. It ends below 65536, because a host that is itself a container may have
no higher ids. The usual range for system accounts is small, and is left to packages.
"""
_USERADD_TIMEOUT_SECONDS = 120.0
_one_at_a_time = threading.Lock()


def is_host_user(shared: str | None, user: str) -> bool:
    """Check whether the host has this account, or will create it when a task needs it."""
    return has_account(user) or bool(shared and _is_group_account(shared, user))


def _is_group_account(shared: str, user: str) -> bool:
    return re.fullmatch(rf"{re.escape(shared)}-[a-z0-9_-]+", user) is not None


async def prepare_accounts(shared: str, users: Collection[str | None], volumes: Sequence[Path]) -> None:
    """Create any missing group accounts among `users`, the Unix users of one container. Raises OSError.

    `volumes` are the container's persistent volumes. If the container uses group accounts and not the shared account,
    the volumes are also closed to the accounts of other groups.
    """
    accounts = sorted(user for user in users if user and _is_group_account(shared, user))
    for user in accounts:
        if not has_account(user):
            await asyncio.to_thread(_create_account, user)

    if accounts and shared not in users:
        for volume in filter(Path.is_dir, volumes):
            _restrict_if_unclaimed(volume, shared)


def _restrict_if_unclaimed(volume: Path, shared: str) -> None:
    """Remove the permissions of "others" from a volume that is new, or that still belongs to the shared account.

    A volume belongs to the shared account if it was created before its group had an account of its own.
    """
    owner = volume.stat().st_uid
    belongs_to_shared_account = has_account(shared) and owner == ids_of(shared).uid and owner != 0
    # A new volume belongs to root, and is empty.
    if belongs_to_shared_account or (owner == 0 and not any(volume.iterdir())):
        remove_public_access(volume)


def _create_account(user: str) -> None:
    """Create a system account, without a home directory or a shell, unless it exists by now. Raises OSError."""
    command = [
        shutil.which("useradd") or "/usr/sbin/useradd",
        *("--system", "--user-group", "--no-create-home", "--home-dir=/nonexistent", "--shell=/usr/sbin/nologin"),
        # Override SYS_UID_MIN, SYS_UID_MAX, SYS_GID_MIN and SYS_GID_MAX of login.defs(5).
        *(f"--key=SYS_{kind}_{end}={number}" for kind in ("UID", "GID") for end, number in _ID_RANGE.items()),
        *(f"--comment={COMMENT}", "--", user),
    ]

    with _one_at_a_time:
        if has_account(user):
            return
        try:
            result = subprocess.run(
                command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_USERADD_TIMEOUT_SECONDS
            )
        except subprocess.TimeoutExpired:
            raise OSError(f"Cannot create the account '{user}': useradd timed out") from None

    if result.returncode and not has_account(user):
        raise OSError(f"Cannot create the account '{user}': {result.stderr.strip()}")
    log.info("Created the account %s", user)
