"""Runs the command line when the package is started as `python -m mesosctl`."""

from mesosctl.cli import main

main()
