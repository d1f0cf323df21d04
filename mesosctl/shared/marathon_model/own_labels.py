"""Labels that mesosctl's commands set for Marathon to read."""

NEVER_ROOT = "MESOSCTL_NEVER_ROOT"
"""Asks for the mark that a `deploy` login's containers get. An admin who restores such an app would otherwise make it
root. The mark outlasts the change that removes the label."""
