"""mesosctl installs and operates clusters of ZooKeeper, Mesos and Marathon over SSH.

It automates the steps of the Mesos install guide. `mesosctl.cli` is the command line, and `mesosctl.runtime` is the
Mesos-compatible runtime that it installs on the hosts. ARCHITECTURE.md describes the other packages.
"""

__version__ = "0.13.0"
