"""Reads the state, history and output of Marathon's apps, pods and jobs, for the `app` and `job` commands.

Nothing in this package changes them. The commands that do are in `apps/operations`, and use this package to find an
app, compare definitions and wait for deployments.
"""
