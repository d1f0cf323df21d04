"""The base class for downloading the packages of an offline bundle with apt (`apt.py`) or dnf (`dnf.py`).

To download the packages, the package manager runs with a private root directory in which nothing is installed. The
package manager therefore downloads every dependency, and can do so for any release of the target distribution. The
packages and package lists of the machine that runs mesosctl stay untouched.
"""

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
"""Maps an architecture as `uname -m` prints it to the name that Debian and Docker use."""

Progress = Callable[[int], None]
"""A progress callback. Its argument is the total size of the files that have been downloaded so far, in bytes."""


class Download(NamedTuple):
    """A package that is still to be fetched."""

    file: str
    size: int


class SignedRepository(NamedTuple):
    """A repository that the cluster needs in addition to the distribution's repositories."""

    name: str
    """The section of the cluster's inventory file that configures the repository: `docker` or `distribution`."""
    address: str
    """The repository's URL. For apt, the URL is followed by the suite and the components, as in a sources.list."""
    key: str
    """The URL of its signing key."""


class PackageRoot(ABC):
    """A package manager in a private root directory, set up with the repositories of one target system.

    Callers use `update`, then `find_missing_downloads` and `fetch` for each group of packages, and finally
    `build_repository`. Downloads stay in the directory until the caller removes it. All methods raise MesosctlError on
    failure.
    """

    def __init__(self, folder: Path, system: TargetSystem) -> None:
        if system.architecture not in ARCHITECTURES:
            raise RefusedError(
                f"there are no bundles for {system.architecture}", fix=f"use {' or '.join(ARCHITECTURES)}"
            )
        self._root = folder.absolute()
        self._system = system
        self._environment = {**os.environ, "LC_ALL": "C"}

    def list_package_groups(self) -> list[Sequence[str]]:
        """Return the system's package names in groups. The dependencies of each group are resolved together.

        By default, there is a group for each component, such as ZooKeeper or Docker.
        """
        return list(self._system.components.values())

    @abstractmethod
    def update(self) -> None:
        """Fetch the package lists."""

    @abstractmethod
    def find_missing_downloads(self, packages: Sequence[str]) -> set[Download]:
        """Return the files of these packages and their dependencies that have not been downloaded yet."""

    @abstractmethod
    def fetch(self, packages: Sequence[str], progress: Progress) -> None:
        """Download packages with all dependencies."""

    @abstractmethod
    def build_repository(self) -> dict[str, Path]:
        """Verify the downloads, and write a package index, so that the files can serve as a repository in one folder.

        Return the local path of the index and of each package, by the file's name in that repository.
        """

    def count_downloaded_bytes(self) -> int:
        """Return the total size of the downloaded packages, including partial downloads."""
        size = 0
        for path in self._list_download_files():
            # The package manager may just have moved a finished download.
            with suppress(FileNotFoundError):
                size += path.stat().st_size
        return size

    @abstractmethod
    def _list_download_files(self) -> Iterable[Path]:
        """Return the paths of all downloaded packages, including partial downloads."""

    @abstractmethod
    def _extract_error_lines(self, output: str) -> Iterable[str]:
        """Return the lines of the package manager's output that explain a failure."""

    def _run(self, command: Sequence[str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command, cwd=self._root, env=self._environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )

    def _run_checked(self, command: Sequence[str], *, fix: str) -> str:
        """Run a command and return its standard output. If it fails, raise an error that has `fix` as its advice."""
        result = self._run(command)
        if result.returncode:
            raise self._make_error(result.stderr + result.stdout, fix)
        return result.stdout

    def _download(self, command: Sequence[str], progress: Progress) -> None:
        """Run a download command, and report the downloaded bytes to `progress` until it exits.

        The command is terminated if the wait is interrupted, for example by Ctrl-C.
        """
        log = self._root / "download.log"
        with log.open("w") as output:
            process = subprocess.Popen(
                command, cwd=self._root, env=self._environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )
            try:
                while process.poll() is None:
                    progress(self.count_downloaded_bytes())
                    time.sleep(0.2)
            except BaseException:
                process.terminate()
                process.wait()
                raise

        progress(self.count_downloaded_bytes())
        if process.returncode:
            raise self._make_download_error(log.read_text())

    def _make_download_error(self, output: str) -> MesosctlError:
        return self._make_error(output, "run this again: it continues where it stopped")

    def _make_error(self, output: str, fix: str) -> MesosctlError:
        """Return an error that quotes the package manager's explanation of a failure, in at most five lines.

        If no explanation is recognized, the error quotes the end of the output instead.
        """
        reasons = dict.fromkeys(line.strip() for line in self._extract_error_lines(output))
        text = "\n  ".join(list(reasons)[:5]) or output.strip()[-500:]
        return MesosctlError(
            f"{self._system.manager} cannot get the packages:\n  {text}", where=self._system.name, fix=fix
        )
