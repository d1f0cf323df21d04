"""Starts the master, the agent or Marathon. Their `__main__` modules call `launch`.

A program is imported only when it is about to run. Importing takes time, and `--version` does not need it.
"""

from __future__ import annotations

import importlib
import sys

from mesosctl.runtime.version import VERSION

UNSUPPORTED_PLATFORM = 4
"""The exit status on a system other than Linux. The `mesosctl` command uses the same one."""


def require_linux() -> None:
    """Exit unless the system is Linux. Call this before importing a program, since the import may fail elsewhere."""
    if sys.platform != "linux":
        sys.stderr.write("This program needs Linux; run it on a Linux machine or in a virtual machine.\n")
        sys.exit(UNSUPPORTED_PLATFORM)


def launch(module: str, version: str = f"mesos {VERSION}") -> None:
    """Print the version if that was requested, otherwise run the `DAEMON` of a module."""
    if "--version" in sys.argv and "--help" not in sys.argv:
        sys.stdout.write(f"{version}\n")
        return

    require_linux()
    from mesosctl.runtime.imports import speed_up_imports

    with speed_up_imports():
        program = importlib.import_module(module)
        from mesosctl.runtime.daemon import main

    main(program.DAEMON)
