"""Installs a Python from conda-forge into a folder: `python -m tests.helpers.tiers.install_python FOLDER [VERSION]`.

Debian 12 has only Python 3.11, and no conda client. The library py-rattler is one that pip can install.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from pathlib import Path

import rattler


async def install_from_conda_forge(folder: Path, requirement: str) -> None:
    """Install a package, such as `python=3.13.1`, and its dependencies into `folder`."""
    packages = await rattler.solve(["conda-forge"], [requirement], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(packages, folder.absolute(), show_progress=False)


def main(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.helpers.tiers.install_python", description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("version", nargs="?", help="such as 3.13.1 or 3.13; the newest release by default")
    options = parser.parse_args(arguments)

    requirement = f"python={options.version}" if options.version else "python"
    asyncio.run(install_from_conda_forge(options.folder, requirement))


if __name__ == "__main__":
    main(sys.argv[1:])
    # rattler's threads cannot be joined, and crash the process if one still calls Python while that shuts down.
    os._exit(0)
