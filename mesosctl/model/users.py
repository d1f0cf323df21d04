"""The people and CI jobs that may log in to a secured cluster.

Every control machine and every host has a copy of the list. A removed user stays in it, without a hash, and each change
raises the user's revision. So any copies can be merged, and an old one neither drops a user nor brings one back.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable
from dataclasses import asdict, field
from typing import Literal

from mesosctl.support.frozen import frozen

Level = Literal["admin", "deploy", "read"]
LEVELS: tuple[Level, ...] = ("admin", "deploy", "read")
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._@-]{0,63}")
_HASH = re.compile(r"[a-z0-9$-]*")


@frozen(kw_only=True)
class UserRecord:
    name: str
    level: Level
    groups: tuple[str, ...] = ()
    hash: str = field(repr=False)
    """Of the password; "" once the user is removed."""
    revision: int
    changed: str
    """When, in ISO 8601."""

    @property
    def is_active(self) -> bool:
        return bool(self.hash)


Users = tuple[UserRecord, ...]


def merge_users(*copies: Iterable[UserRecord]) -> Users:
    """The latest revision of each user, sorted by name. If two machines made the same revision, a removal wins."""
    ranked = sorted(
        {user for copy in copies for user in copy},
        key=lambda user: (user.name, user.revision, not user.is_active, user.changed, user.hash),
    )
    return tuple({user.name: user for user in ranked}.values())


def format_users(users: Users) -> str:
    """A single line of JSON."""
    import json  # only here: `validate` does not need it

    return json.dumps({"users": [asdict(user) for user in users]}) + "\n"


@functools.lru_cache(maxsize=16)  # all hosts have the same
def parse_users(text: str | bytes) -> Users:
    """Raises ValueError if the text is damaged."""
    import json

    try:
        users = tuple(
            UserRecord(
                name=user["name"],
                level=user["level"],
                groups=tuple(user["groups"]),
                hash=user["hash"],
                revision=int(user["revision"]),
                changed=str(user["changed"]),
            )
            for user in json.loads(text)["users"]
        )
        if all(NAME.fullmatch(user.name) and user.level in LEVELS and _HASH.fullmatch(user.hash) for user in users):
            return users
    except (TypeError, LookupError) as error:
        raise ValueError(error) from None
    raise ValueError("a user is not valid")
