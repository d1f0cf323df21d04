"""Starts the programs of the runtime. `--version` is answered without importing them, which takes time."""

from __future__ import annotations

import importlib
import sys

from mesosctl.runtime.version import VERSION

UNSUPPORTED_PLATFORM = 4
"""The exit status, which is also that of `mesosctl` in this case."""


def require_linux() -> None:
    """Exit on any other system. Call this before importing a program, which may already fail there."""
    if sys.platform != "linux":
        sys.stderr.write("This program needs Linux; run it on a Linux machine or in a virtual machine.\n")
        sys.exit(UNSUPPORTED_PLATFORM)


def launch(module: str, version: str = f"mesos {VERSION}") -> None:
    """Print the version if that was requested, otherwise run the `DAEMON` of a module."""
    if "--version" in sys.argv and "--help" not in sys.argv:
        sys.stdout.write(f"{version}\n")
        return
    require_linux()
    from mesosctl.runtime.imports import importing

    with importing():
        program = importlib.import_module(module)
        from mesosctl.runtime.daemon import main
    main(program.DAEMON)
