"""DNS names and VIPs of apps, served on every agent's host.

`service` installs and starts the controller, and `component` describes it to `status` and `doctor`.
"""
