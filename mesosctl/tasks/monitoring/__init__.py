"""Sets up monitoring for a cluster: Prometheus, Alertmanager, and a node exporter on every host.

Begin with `service`, which installs and starts them. `configuration` writes Prometheus' targets and alert rules, and
`component` reports the state of monitoring to `mesosctl status` and `mesosctl doctor`.
"""
