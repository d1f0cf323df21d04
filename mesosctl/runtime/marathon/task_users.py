"""The account of a command or a pod that names no `user`."""

from __future__ import annotations

import hashlib
from typing import NamedTuple

NOBODY = "nobody"
"""Every host has this account."""
_LONGEST_NAME = 32
_DIGEST_CHARACTERS = 8


class TaskUsers(NamedTuple):
    """`--task_user` and `--group_users`."""

    shared: str | None = None
    by_group: bool = False

    def default(self, id: str) -> str | None:
        """Apps outside any group share an account: there may be thousands of them."""
        return (self.of_group(id) if id.count("/") > 1 else None) or self.shared

    def of_group(self, id: str) -> str | None:
        """The account of the top-level group that an id is, or is in; None if groups have none."""
        if not (self.by_group and self.shared):
            return None
        group = id.split("/")[1]
        name = f"{self.shared}-{group}"
        if len(name) <= _LONGEST_NAME and "." not in group:
            return name
        # No group has an underscore, so this is never the plain name of another.
        start = f"{self.shared}-{group.replace('.', '-')}"[: _LONGEST_NAME - _DIGEST_CHARACTERS - 1]
        return f"{start}_{hashlib.sha256(group.encode()).hexdigest()[:_DIGEST_CHARACTERS]}"
