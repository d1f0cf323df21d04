"""The names of labels that mesosctl's commands put on apps, to pass information to Marathon and to later commands."""

NEVER_ROOT = "MESOSCTL_NEVER_ROOT"
"""Asks Marathon to set the app's `neverRoot` mark, which keeps its tasks from running as root.

Marathon sets that mark by itself on Docker apps to which a user with the role `deploy` gives a volume or a `user`.
Without this label, such an app would run as root after an admin has restored it from a backup. The mark survives the
change that removes the label again.

A job has the mark for as long as it has the label. `job run --app` uses that to pass on its app's mark.
"""

DISPOSABLE_VOLUMES = "MESOSCTL_DISPOSABLE_VOLUMES"
"""Users set this label to the `VOLUME` paths of the image whose content need not be kept, separated by commas."""

SUSPENDED = "MESOSCTL_SUSPENDED_BY"
"""Marks an app that has no instances because its first release failed, or because it is being restored.

The label distinguishes such an app from one that a user has scaled to 0.
"""
BY_ROLLBACK = "rollback"
"""The value of the label `SUSPENDED` on a new app that a rollback has kept for the sake of its volumes."""
BY_RESTORE = "restore"
"""The value of the label `SUSPENDED` while an app waits for its data to be restored from a backup."""

RESTARTED = "MESOSCTL_RESTARTED_AT"
"""The time of a pod's last restart. Pods have no restart request, so a change of this label restarts them."""
