"""Looks up the Unix user that a task should run as, and switches a process to that user."""

from __future__ import annotations

import os
import pwd
from typing import Any, NamedTuple


class Ids(NamedTuple):
    uid: int
    gid: int

    def __str__(self) -> str:
        return f"{self.uid}:{self.gid}"


ROOT = Ids(0, 0)


def look_up_account(user: str) -> pwd.struct_passwd:
    """Look up a user. Raises LookupError."""
    try:
        return pwd.getpwnam(user)
    except (KeyError, ValueError):
        raise LookupError(f"No such user '{user}' on this agent") from None


def ids_of(user: str) -> Ids:
    """Return a user's uid and gid. Raises LookupError."""
    entry = look_up_account(user)
    return Ids(entry.pw_uid, entry.pw_gid)


def has_account(user: str) -> bool:
    try:
        look_up_account(user)
    except LookupError:
        return False
    return True


def user_variables(user: str | None, sandbox: str) -> dict[str, str]:
    """Return the variables HOME, USER and LOGNAME for a user, or for this process's user if `user` is None.

    If the user's home directory does not exist, HOME is the task's `sandbox` directory. Raises LookupError if the named
    user does not exist.
    """
    try:
        entry = pwd.getpwuid(os.geteuid()) if user is None else look_up_account(user)
    except KeyError:  # the agent's own uid has no entry in /etc/passwd
        return {"HOME": sandbox}
    home = entry.pw_dir if os.path.isdir(entry.pw_dir) else sandbox
    return {"HOME": home, "USER": entry.pw_name, "LOGNAME": entry.pw_name}


def build_user_arguments(user: str | None) -> dict[str, Any]:
    """Return the keyword arguments that make Popen switch to a user. Raises LookupError.

    The result is empty if `user` is None or is already this process's user.
    """
    if user is None:
        return {}
    entry = look_up_account(user)
    if entry.pw_uid == os.geteuid():
        return {}
    return {"user": entry.pw_uid, "group": entry.pw_gid, "extra_groups": os.getgrouplist(user, entry.pw_gid)}


def become_user(user: str | None) -> None:
    """Switch this process permanently to a user. Raises OSError and LookupError."""
    if arguments := build_user_arguments(user):
        os.setgroups(arguments["extra_groups"])
        os.setgid(arguments["group"])
        os.setuid(arguments["user"])


def is_root(user: str | None) -> bool:
    """Return whether a user is root, or might be root.

    To be safe, two uncertain cases count as root: an unknown user, and None, which stands for the agent's own user.
    """
    try:
        return user is None or pwd.getpwnam(user).pw_uid == 0
    except KeyError:
        return True
