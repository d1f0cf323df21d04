"""Examines a cluster for the commands `check`, `status`, `doctor` and `logs`, and tests its proxy.

`apps/` reads the state of apps and jobs, and the look-ups of `mesosctl explain` are here too. Nothing here changes a
setting on a host, but some probes launch short-lived tasks or send test alerts.
"""
