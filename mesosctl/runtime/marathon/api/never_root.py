"""Decides which Docker apps get the mark `neverRoot`, which makes the agents keep their tasks from running as root.

A container that runs as root and has a volume could be used to become root on the host. So when a user who is not an
admin deploys such an app, Marathon marks it. An app can also ask for the mark with the label `MESOSCTL_NEVER_ROOT`. The
mark is stored in the app's `versionInfo`, and `mesosctl.runtime.container_rights` describes what the agents do with it.
"""

from __future__ import annotations

from msgspec.structs import replace

from mesosctl.runtime.marathon.api.rights import find_forbidden_privileges
from mesosctl.runtime.marathon.api.unprivileged import can_be_kept_from_root
from mesosctl.runtime.marathon.task_users import TaskUsers
from mesosctl.shared.logins import LoginEntry
from mesosctl.shared.marathon_model import App, Group, RunSpec, same_config
from mesosctl.shared.marathon_model.app import AppVersionInfo
from mesosctl.shared.marathon_model.group import find_touched_specs, put_all
from mesosctl.shared.marathon_model.own_labels import NEVER_ROOT


def apply_never_root_marks(old: Group, new: Group, login: LoginEntry | None, users: TaskUsers) -> Group:
    """Return the new tree of groups, with the mark set or cleared on each app whose configuration changes.

    `login` is the user who makes the change, or None for an admin. `users` has the default Unix users of tasks.
    """
    marked = []
    for before, after in find_touched_specs(old, new).values():
        if isinstance(after, App) and not (before and same_config(before, after)):
            # Only a Docker app without the host's network and without fetched files can get the mark.
            is_never_root = can_be_kept_from_root(after) and _needs_mark(before, after, login, users)
            if is_never_root != after.is_never_root:
                marked.append(_with_mark(after, is_never_root=is_never_root))
    return put_all(new, marked) if marked else new


def _needs_mark(before: RunSpec | None, after: App, login: LoginEntry | None, users: TaskUsers) -> bool:
    """Return whether an app must have the mark after it changes from `before` (None if it is new) to `after`.

    A "resident" app has persistent volumes, whose files belong to the Unix user that it has been running as. So it
    keeps that user, whoever changes the app, until somebody sets another `user`.
    """
    if NEVER_ROOT in after.labels:
        return True

    # While `user` stays the same, the mark stays on a resident app, and on an app that got it through the label.
    was_marked = isinstance(before, App) and before.is_never_root and before.user == after.user
    if before and was_marked and (before.resident or NEVER_ROOT in before.labels):
        return True

    # An admin's change adds no mark. It keeps a mark that the new definition has, unless it changes the user.
    if login is None:
        return after.is_never_root and before is not None and before.user == after.user

    # An unmarked resident app without a `user` was defined by an admin, and its data may need root.
    if before is not None and before.resident and before.user is None and after.user is None:
        return False

    # Mark the app only if the mark matters: if it changes which of the app's privileges are forbidden to this user.
    unmarked, marked = _with_mark(after, is_never_root=False), _with_mark(after, is_never_root=True)
    return find_forbidden_privileges(login, unmarked, users) != find_forbidden_privileges(login, marked, users)


def _with_mark(app: App, *, is_never_root: bool) -> App:
    info = app.versionInfo or AppVersionInfo(app.version, app.version)
    return replace(app, versionInfo=replace(info, neverRoot=is_never_root))
