"""Implements `mesosctl verify`, the acceptance checks of a cluster: a testinfra suite that examines hosts over SSH.

`suite/` has one test for each check, in modules that follow the chapters of the install guide. `run.py` runs them for
the hosts of an inventory, and `chapters.py` lists what a run has left unchecked. Nothing is changed on a host.

The expected values come from the inventory. They are not taken from the code in `tasks/` that configures the hosts,
because that code would then verify itself. The one exception is `managed_files.py`, which finds every file that
`mesosctl plan` would change.
"""
