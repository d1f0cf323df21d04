"""The entry point of mesos-names, the service for DNS names and VIPs: `python -m mesosctl.runtime.names SETTINGS`."""

from mesosctl.runtime.imports import speed_up_imports

with speed_up_imports():
    from mesosctl.runtime.names.controller import main

main()
