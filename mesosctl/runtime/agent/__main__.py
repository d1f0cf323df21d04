"""Starts the Mesos agent: `python -m mesosctl.runtime.agent`."""

from mesosctl.runtime.launch import launch

launch("mesosctl.runtime.agent.program")
