"""Examines a cluster for the commands `check`, `status`, `doctor` and `logs`, and tests its proxy.

`explain/` has the look-ups of `mesosctl explain`. Nothing here changes a setting on a host, but some probes launch
short-lived tasks or send test alerts.
"""
