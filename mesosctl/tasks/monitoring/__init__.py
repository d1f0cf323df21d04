"""Prometheus, Alertmanager and the node exporters.

Begin with `service`, which installs and starts them. `configuration` has Prometheus' targets and alert rules, and
`component` describes it to `status` and `doctor`.
"""
