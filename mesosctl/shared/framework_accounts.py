"""The names of the Unix accounts that mesosctl creates for the inventory's `frameworks`, and that agents confine."""

ACCOUNT_PREFIX = "mesos-fw-"
"""With a framework's name, this gives the name of its own account."""
