"""Decides which Docker apps get the mark `neverRoot`. The agents do not run a marked app's tasks as root.

A container that runs as root and has a volume could be used to become root on the host. So when a user who is not an
admin deploys such an app, Marathon marks it. An app can also ask for the mark with the label `MESOSCTL_NEVER_ROOT`.

The mark is stored in the app's `versionInfo`. `mesosctl.runtime.container_rights` describes how the agents enforce it.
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

    `login` is the API user who makes the change, or None for an admin. `users` says which Unix account a task gets if
    its definition has no `user`.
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

    A "resident" app has persistent volumes. Their files belong to the Unix account under which the app has run so far.
    Setting or clearing the mark could change that account, and lock the app out of its own data. So these rules avoid
    changing the mark of a resident app while the field `user` stays the same.
    """
    if NEVER_ROOT in after.labels:
        return True

    # A resident app keeps its mark, and so does an app that got the mark through the label, unless `user` changes.
    if isinstance(before, App) and before.is_never_root:
        has_lasting_mark = before.resident or NEVER_ROOT in before.labels
        if has_lasting_mark and before.user == after.user:
            return True

    # An admin's change adds no mark. If the new definition already has the mark, it stays unless `user` changes.
    if login is None:
        return after.is_never_root and before is not None and before.user == after.user

    # An unmarked resident app without a `user` was defined by an admin. It may need root to read its data.
    was_resident_without_user = before is not None and before.resident and before.user is None
    if was_resident_without_user and after.user is None:
        return False

    # Some fields, such as volumes, are allowed to this user only if the app is marked. Mark the app if it has any of
    # those.
    unmarked, marked = _with_mark(after, is_never_root=False), _with_mark(after, is_never_root=True)
    return find_forbidden_privileges(login, unmarked, users) != find_forbidden_privileges(login, marked, users)


def _with_mark(app: App, *, is_never_root: bool) -> App:
    info = app.versionInfo or AppVersionInfo(app.version, app.version)
    return replace(app, versionInfo=replace(info, neverRoot=is_never_root))
