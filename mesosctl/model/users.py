"""The list of users (people and CI jobs) that may log in to a cluster with `secure: true`, and its JSON format.

Every host has a copy of the list, and so does every machine that runs mesosctl. Two rules make it safe to merge copies
of different ages. Each change to a user increases that user's revision number. And a removed user stays in the list,
without a password hash. So an old copy can neither drop a new user nor bring back a removed user.
"""

import functools
import re
from collections.abc import Iterable
from dataclasses import asdict, field
from typing import Literal
lazy import json

from mesosctl.support.frozen import frozen

Level = Literal["admin", "deploy", "read"]
LEVELS: tuple[Level, ...] = ("admin", "deploy", "read")
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._@-]{0,63}")
_HASH = re.compile(r"[a-z0-9$-]*")


@frozen(kw_only=True)
class UserRecord:
    """One user, at one revision."""

    name: str
    level: Level
    groups: tuple[str, ...] = ()
    """For the level "deploy", the Marathon groups whose apps the user may change, such as `/shop`."""
    hash: str = field(repr=False)
    """The hash of the password. It is "" once the user has been removed."""
    revision: int
    changed: str
    """The time of the last change, in ISO 8601."""

    @property
    def is_active(self) -> bool:
        return bool(self.hash)


Users = tuple[UserRecord, ...]


def merge_users(*copies: Iterable[UserRecord]) -> Users:
    """Return the latest revision of each user in these copies, sorted by name.

    Two machines may have made different changes with the same revision number. Then a removal wins, and otherwise the
    later change wins.
    """
    ranked = sorted(
        {user for copy in copies for user in copy},
        key=lambda user: (user.name, user.revision, not user.is_active, user.changed, user.hash),
    )
    # In this order, the winning revision of each user comes last, and so overwrites the others in the dictionary.
    return tuple({user.name: user for user in ranked}.values())


def format_users(users: Users) -> str:
    """Return the users as a single line of JSON."""
    return json.dumps({"users": [asdict(user) for user in users]}) + "\n"


# Cached, because all hosts usually send the same text.
@functools.lru_cache(maxsize=16)
def parse_users(text: str | bytes) -> Users:
    """Parse the JSON that `format_users` writes. Raise ValueError if the text is damaged or a user is invalid."""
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
