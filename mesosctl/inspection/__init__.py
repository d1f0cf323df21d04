"""Examines a cluster: `check`, `status`, `doctor`, `logs` and the proxy tests.

It changes no setting, but its probes launch tasks and send test alerts.
"""
