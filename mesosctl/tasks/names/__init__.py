"""Sets up service discovery: the DNS names and virtual IP addresses (VIPs) of apps, served on every agent's host.

`service` installs the service `mesos-names`, and `component` reports its state to `mesosctl status` and `mesosctl
doctor`.
"""
