"""What apt and dnf have in common when they fetch packages for a bundle.

The package manager works in a root of its own, in which nothing is installed: so it finds every dependency, for any
release, and this machine's own packages and lists stay untouched.
"""

from __future__ import annotations

import os
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from mesosctl.distribution.offline.contents import TargetSystem
from mesosctl.errors import MesosctlError, RefusedError

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
"""Debian's and Docker's names of architectures, by those of `uname -m`."""

Progress = Callable[[int], None]
"""Called with the number of bytes that have arrived."""


class Download(NamedTuple):
    """A package that is still to be fetched."""

    file: str
    size: int


class SignedRepository(NamedTuple):
    """A repository that the inventory adds to those of the distribution."""

    name: str
    """Its section of the inventory: `docker` or `distribution`."""
    address: str
    """For apt, followed by suite and components."""
    key: str
    """Address of its signing key."""


class PackageRoot(ABC):
    """A package manager with the repositories of a system. Its downloads stay in its folder, until that is removed.

    All methods raise MesosctlError.
    """

    def __init__(self, folder: Path, system: TargetSystem) -> None:
        if system.architecture not in ARCHITECTURES:
            raise RefusedError(
                f"there are no bundles for {system.architecture}", fix=f"use {' or '.join(ARCHITECTURES)}"
            )
        self._root = folder.absolute()
        self._system = system
        self._environment = {**os.environ, "LC_ALL": "C"}

    def installations(self) -> list[Sequence[str]]:
        """The system's packages, in the groups that are resolved together."""
        return list(self._system.components.values())

    @abstractmethod
    def update(self) -> None:
        """Fetch the package lists."""

    @abstractmethod
    def needed(self, packages: Sequence[str]) -> set[Download]:
        """Packages with all dependencies, as far as they are not here yet."""

    @abstractmethod
    def fetch(self, packages: Sequence[str], progress: Progress) -> None:
        """Download packages with all dependencies."""

    @abstractmethod
    def index(self) -> dict[str, Path]:
        """Verify the downloads, and return the files of a flat repository of them, by their names in it."""

    def arrived(self) -> int:
        """Bytes of packages that are here."""
        size = 0
        for path in self._downloads():
            with suppress(FileNotFoundError):  # it has just been moved
                size += path.stat().st_size
        return size

    @abstractmethod
    def _downloads(self) -> Iterable[Path]:
        """The files of packages, complete or not."""

    @abstractmethod
    def _reasons(self, output: str) -> Iterable[str]:
        """The lines of the package manager's output that explain a failure."""

    def _run(self, command: Sequence[str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command, cwd=self._root, env=self._environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )

    def _output(self, command: Sequence[str], *, fix: str) -> str:
        done = self._run(command)
        if done.returncode:
            raise self._failure(done.stderr + done.stdout, fix)
        return done.stdout

    def _download(self, command: Sequence[str], progress: Progress) -> None:
        log = self._root / "download.log"
        with log.open("w") as output:
            process = subprocess.Popen(
                command, cwd=self._root, env=self._environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
            try:
                while process.poll() is None:
                    progress(self.arrived())
                    time.sleep(0.2)
            except BaseException:
                process.terminate()
                process.wait()
                raise
        progress(self.arrived())
        if process.returncode:
            raise self._download_failure(log.read_text())

    def _download_failure(self, output: str) -> MesosctlError:
        return self._failure(output, "run this again: it continues where it stopped")

    def _failure(self, output: str, fix: str) -> MesosctlError:
        reasons = dict.fromkeys(line.strip() for line in self._reasons(output))
        text = "\n  ".join(list(reasons)[:5]) or output.strip()[-500:]
        return MesosctlError(
            f"{self._system.manager} cannot get the packages:\n  {text}", where=self._system.name, fix=fix
        )
