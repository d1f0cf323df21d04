"""Starts the ingress controller: `python -m mesosctl.runtime.ingress SETTINGS_FILE`."""

from mesosctl.runtime.imports import importing

with importing():
    from mesosctl.runtime.ingress.controller import main

raise SystemExit(main())
