"""Starts the ingress controller: `python -m mesosctl.runtime.ingress SETTINGS_FILE`."""

from mesosctl.runtime.imports import speed_up_imports

with speed_up_imports():
    from mesosctl.runtime.ingress.controller import main

raise SystemExit(main())
