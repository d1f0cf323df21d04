"""Starts the Mesos master when this package is run with `python -m mesosctl.runtime.master`."""

from mesosctl.runtime.launch import launch

launch("mesosctl.runtime.master.program")
