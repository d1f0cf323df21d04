"""Starts Marathon: `python -m mesosctl.runtime.marathon`."""

from mesosctl.runtime.launch import launch
from mesosctl.runtime.marathon.version import VERSION

launch("mesosctl.runtime.marathon.program", VERSION)
