"""Labels that mesosctl's commands set for Marathon to read."""

NEVER_ROOT = "MESOSCTL_NEVER_ROOT"
"""Asks for the mark that a `deploy` login's containers get. An admin who restores such an app would otherwise make it
root. The mark outlasts the change that removes the label."""

SUSPENDED = "MESOSCTL_SUSPENDED_BY"
"""Tells an app that a failed first release or a restore has left without instances from one that was scaled to 0."""
BY_RESTORE = "restore"
"""Its value while an app waits for the data of a backup."""
