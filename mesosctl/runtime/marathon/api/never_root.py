"""Marks the Docker apps whose tasks the agents must keep from being root (see `container_rights`)."""

from __future__ import annotations

from msgspec.structs import replace

from mesosctl.runtime.marathon.api.rights import privileges_for
from mesosctl.runtime.marathon.api.unprivileged import can_be_kept_from_root
from mesosctl.runtime.marathon.task_users import TaskUsers
from mesosctl.shared.logins import LoginEntry
from mesosctl.shared.marathon_model import App, Group, RunSpec, same_config
from mesosctl.shared.marathon_model.app import AppVersionInfo
from mesosctl.shared.marathon_model.group import put_all, touched
from mesosctl.shared.marathon_model.own_labels import NEVER_ROOT


def with_never_root(old: Group, new: Group, login: LoginEntry | None, users: TaskUsers) -> Group:
    """The new tree with the right mark on each app that changes. `login` is the caller, unless that is an admin."""
    marked = []
    for before, after in touched(old, new).values():
        if isinstance(after, App) and not (before and same_config(before, after)):
            is_never_root = can_be_kept_from_root(after) and _needs_mark(before, after, login, users)
            if is_never_root != after.is_never_root:
                marked.append(_with_mark(after, is_never_root=is_never_root))
    return put_all(new, marked) if marked else new


def _needs_mark(before: RunSpec | None, after: App, login: LoginEntry | None, users: TaskUsers) -> bool:
    """An app with data keeps its user until somebody sets another, whoever changes it otherwise."""
    if NEVER_ROOT in after.labels:
        return True
    was_marked = isinstance(before, App) and before.is_never_root and before.user == after.user
    if before and was_marked and (before.resident or NEVER_ROOT in before.labels):
        return True
    if login is None:
        return after.is_never_root and before is not None and before.user == after.user
    if before is not None and before.resident and before.user is None and after.user is None:
        return False  # an admin's app that may need root
    unmarked, marked = _with_mark(after, is_never_root=False), _with_mark(after, is_never_root=True)
    return privileges_for(login, unmarked, users) != privileges_for(login, marked, users)


def _with_mark(app: App, *, is_never_root: bool) -> App:
    info = app.versionInfo or AppVersionInfo(app.version, app.version)
    return replace(app, versionInfo=replace(info, neverRoot=is_never_root))
