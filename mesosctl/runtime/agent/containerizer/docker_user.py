"""Chooses the Unix user of a Docker container that must never run as root.

Some clients of Marathon's API may deploy apps, but are not trusted with root on the hosts. Marathon marks the
containers of their apps (see `container_rights.py`). Such a task names two Unix users: an unprivileged account of the
host, and a preferred user for the container. The agent runs the container as the preferred user if that is safe.
"""

from __future__ import annotations

import grp
import pwd
from typing import NamedTuple

from mesosctl.runtime.agent.records import LaunchError
from mesosctl.runtime.docker.image_accounts import ImageAccounts
from mesosctl.runtime.process.user import ROOT, Ids


class ChosenUser(NamedTuple):
    ids: Ids
    remark: str = ""
    """A note for the task's stderr, if the task does not run as the user that its image expects."""


def choose_unprivileged_user(
    preferred_user: str, image_accounts: ImageAccounts, host_account: Ids, *, setuid_works: bool
) -> ChosenUser:
    """Return the uid and gid of `preferred_user`, or of the image's default user if `preferred_user` is empty.

    If the image's default user is unsafe, the container runs as `host_account` instead, which is the task's account on
    the host. The result then has a remark. If an explicitly named user is unsafe, LaunchError is raised.

    Root is always unsafe. If `setuid_works` is True, the app's author can run setuid programs in tasks outside Docker.
    The ids of every other user or group of the host are then unsafe too. The reason is that the container could leave a
    setuid program with those ids in a volume, and the author could run that program on the host.
    """
    ids = image_accounts.resolve(preferred_user)
    problem = _explain_unsafe_user(ids, host_account, setuid_works=setuid_works)
    if ids and not problem:
        return ChosenUser(ids)

    if preferred_user:
        raise LaunchError(f"Cannot run as user '{preferred_user}': {problem}")
    user = image_accounts.default_user or "root"
    return ChosenUser(host_account, f"Running as {host_account} instead of the image's user '{user}': {problem}")


def _explain_unsafe_user(ids: Ids | None, host_account: Ids, *, setuid_works: bool) -> str:
    """Return why a container must not run with these ids, or "" if it may."""
    if ids is None:
        return "the image has no such account or group; set user to UID:GID"
    if ids.uid == ROOT.uid:
        return "root needs an admin; set user to one of the image's accounts, or to UID:GID"
    if setuid_works and ids != host_account and _is_known_on_host(ids):
        return f"the host uses {ids} too; set user to other ids, or ask an admin for hardening.no_new_privileges"
    return ""


def _is_known_on_host(ids: Ids) -> bool:
    """Check whether the host has a user with this uid, or a group with this gid."""
    for look_up, number in ((pwd.getpwuid, ids.uid), (grp.getgrgid, ids.gid)):
        try:
            look_up(number)
        except KeyError:
            continue
        return True
    return False
