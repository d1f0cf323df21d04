"""Chooses the Unix account for the tasks of an app or pod whose definition has no `user`.

By default they all run as `--task_user`. With `--group_users`, each top-level group of Marathon has its own account,
named `TASK_USER-GROUP`.
"""

from __future__ import annotations

import hashlib
from typing import NamedTuple

NOBODY = "nobody"
"""Every host has this account."""
_MAX_NAME_CHARACTERS = 32
_DIGEST_CHARACTERS = 8


class TaskUsers(NamedTuple):
    """The values of `--task_user` (`shared`) and `--group_users` (`by_group`)."""

    shared: str | None = None
    by_group: bool = False

    def choose_account(self, id: str) -> str | None:
        """Return the account for the app or pod with this id, or None if `--task_user` is not set.

        Apps outside any group use the shared account. There may be thousands of such apps, too many for an account
        each.
        """
        is_in_group = id.count("/") > 1
        group_account = self.find_group_account(id) if is_in_group else None
        return group_account or self.shared

    def find_group_account(self, id: str) -> str | None:
        """Return the account of the top-level group in `id`, or None if groups have no accounts.

        The account is usually called `TASK_USER-GROUP`. If that name is too long, or if the group's name has a dot, it
        is adjusted: dots become dashes, the name is cut to fit, and a digest of the group's name is appended.
        """
        if not (self.by_group and self.shared):
            return None

        group = id.split("/")[1]  # "shop" for /shop/web
        name = f"{self.shared}-{group}"
        if len(name) <= _MAX_NAME_CHARACTERS and "." not in group:
            return name

        # Group names cannot contain an underscore, so an adjusted name never equals the account of another group.
        prefix = f"{self.shared}-{group.replace('.', '-')}"[: _MAX_NAME_CHARACTERS - _DIGEST_CHARACTERS - 1]
        return f"{prefix}_{hashlib.sha256(group.encode()).hexdigest()[:_DIGEST_CHARACTERS]}"
