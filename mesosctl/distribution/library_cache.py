"""Keeps the libraries that pip has downloaded for the hosts' Python, for all clusters of this user.

The libraries of one platform are one zip file, so that a cleaner of caches cannot delete some of them unnoticed.
"""

import hashlib
import io
import os
import tempfile
import zipfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path, PurePosixPath

from mesosctl.distribution import dependencies
from mesosctl.model import Cluster
from mesosctl.model.distribution import Platform
from mesosctl.support.atomic_files import write_atomically

MAX_CACHED_PLATFORMS = 4


def ensure_libraries(platform: Platform, cluster: Cluster | None = None) -> Mapping[PurePosixPath, zipfile.Path]:
    """Return the files of the runtime's dependencies for a platform, by their path below site-packages.

    They are downloaded unless the cache has them intact. Raises MesosctlError if the download fails.
    """
    path = locate_libraries(platform)
    archive = _read_intact(path)
    if not archive:
        data = _download(platform, cluster)
        archive = zipfile.ZipFile(io.BytesIO(data))
        # An account without a writable home works without the cache.
        with suppress(OSError):
            _store(path, data)
    return {PurePosixPath(name): zipfile.Path(archive, name) for name in archive.namelist()}


def locate_libraries(platform: Platform) -> Path:
    """Return the cache's file for a platform and for the versions that are installed beside mesosctl."""
    inputs = (platform.python, platform.architecture, platform.libc, dependencies.list_requirements(platform))
    cache_home = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"))
    return cache_home / "mesosctl" / f"libraries-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:32]}.zip"


def _read_intact(path: Path) -> zipfile.ZipFile | None:
    try:
        archive = zipfile.ZipFile(io.BytesIO(path.read_bytes()))
        if archive.testzip():  # the name of a damaged member
            return None
    except OSError, EOFError, ValueError, NotImplementedError, zipfile.BadZipFile:
        return None

    with suppress(OSError):
        os.utime(path)  # `_store` keeps the most recently used files
    return archive


def _download(platform: Platform, cluster: Cluster | None) -> bytes:
    data = io.BytesIO()
    with tempfile.TemporaryDirectory(prefix="mesosctl-") as folder, zipfile.ZipFile(data, "w") as archive:
        packages = dependencies.fetch(platform, Path(folder), cluster)
        for name, file in dependencies.list_package_files(packages).items():
            archive.writestr(str(name), file.read_bytes())
    return data.getvalue()


def _store(path: Path, data: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    write_atomically(path, data)

    by_last_use = sorted(path.parent.glob("libraries-*.zip"), key=os.path.getmtime)
    for unused in by_last_use[:-MAX_CACHED_PLATFORMS]:
        unused.unlink()
