"""Decides which Docker apps get the mark `neverRoot`. The agents do not run a marked app's tasks as root.

A container that runs as root and has a volume could be used to become root on the host. So Marathon marks an app with a
volume if a user who is not an admin deploys it. An app can also ask for the mark with the label `MESOSCTL_NEVER_ROOT`.

The mark is stored in the app's `versionInfo`. `mesosctl.runtime.container_rights` describes how the agents enforce the
mark.
"""

from __future__ import annotations

from msgspec.structs import replace

from mesosctl.runtime.marathon.api.rights import find_forbidden_privileges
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
            is_never_root = after.can_be_kept_from_root and _needs_mark(before, after, login, users)
            if is_never_root != after.is_never_root:
                marked.append(_with_mark(after, is_never_root=is_never_root))
    return put_all(new, marked) if marked else new


def _needs_mark(before: RunSpec | None, after: App, login: LoginEntry | None, users: TaskUsers) -> bool:
    """Return whether an app must have the mark after it changes from `before` (None if it is new) to `after`.

    A "resident" app has persistent volumes. The files in those volumes belong to the Unix account under which the app
    has run so far. Setting or clearing the mark could change that account, and lock the app out of its own data. So a
    resident app normally keeps its marked or unmarked state as long as its field `user` stays the same.
    """
    if NEVER_ROOT in after.labels:
        return True

    # While `user` stays the same, two kinds of marked apps keep the mark: resident apps, and apps that had the label.
    if isinstance(before, App) and before.is_never_root:
        has_lasting_mark = before.resident or NEVER_ROOT in before.labels
        if has_lasting_mark and before.user == after.user:
            return True

    # An admin's change never adds the mark. But `after` may have inherited the mark from the stored definition, and
    # then keeps it unless `user` changes.
    if login is None:
        return after.is_never_root and before is not None and before.user == after.user

    # Only an admin can have defined a resident app that has neither the mark nor a `user`. Such an app may need root to
    # read its data, so it stays unmarked.
    was_resident_without_user = before is not None and before.resident and before.user is None
    if was_resident_without_user and after.user is None:
        return False

    # This user may use some fields, such as volumes, only in a marked app. To find out whether the app has such a
    # field, compare what would be forbidden with and without the mark.
    unmarked, marked = _with_mark(after, is_never_root=False), _with_mark(after, is_never_root=True)
    return find_forbidden_privileges(login, unmarked, users) != find_forbidden_privileges(login, marked, users)


def _with_mark(app: App, *, is_never_root: bool) -> App:
    info = app.versionInfo or AppVersionInfo(app.version, app.version)
    return replace(app, versionInfo=replace(info, neverRoot=is_never_root))
