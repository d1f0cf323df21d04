"""Examines a cluster for the commands `check`, `status`, `doctor` and `logs`, and tests its proxy.

Nothing here changes a setting on a host. Some probes do have effects, though: they launch short-lived tasks and send
test alerts.
"""
