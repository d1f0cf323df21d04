"""Runs the checks and health checks of a task, like Apache Mesos' checker library (docs/health-checks.md).

`targets` describes what is checked: a command, an HTTP request or a TCP connection. `machine` decides, without I/O,
when to check and what the results mean. `probes` runs the commands and makes the connections. All executors share these
modules, and differ only in how they run a command inside the task.
"""
