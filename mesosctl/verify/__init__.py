"""Acceptance checks of a cluster: a testinfra suite that examines the hosts over SSH.

`suite/` has a test for each check, in modules by chapter of the guide, and `run.run` runs them for the hosts of an
inventory. The expected values come from the inventory, not from the resources in `tasks`, which would otherwise verify
themselves. The one exception is `managed_files`, which finds every file that `plan` would change. `chapters` lists what
a run has left out. Nothing is changed on a host.
"""
