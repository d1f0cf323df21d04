"""Tells whether a Mesos tarball contains Apache Mesos or the bundled runtime."""

import functools
import re
import tarfile
from contextlib import suppress
from pathlib import Path

from mesosctl.model import Cluster
from mesosctl.model.distribution import MesosTarball
from mesosctl.tasks.zookeeper.package import locate_tarball

BUNDLED, APACHE = "bundled", "apache"


def detect_runtime(cluster: Cluster, source: MesosTarball) -> str:
    """Return `BUNDLED` or `APACHE` for a tarball. If the file is not on this machine, assume `APACHE`."""
    path = locate_tarball(cluster, source.file)
    return _inspect_tarball(path, path.stat().st_mtime) if path.is_file() else APACHE


def read_bundled_version(cluster: Cluster, source: MesosTarball) -> str:
    """Return the version of the bundled runtime in a tarball, or "" if it has none or is not on this machine."""
    if detect_runtime(cluster, source) != BUNDLED:
        return ""
    with suppress(tarfile.TarError, OSError, EOFError), tarfile.open(locate_tarball(cluster, source.file)) as archive:
        for member in archive:
            if member.name.endswith("/mesosctl/__init__.py") and (file := archive.extractfile(member)):
                match = re.search(rb'__version__ = "(.*)"', file.read())
                return match[1].decode() if match else ""
    return ""


@functools.lru_cache(maxsize=8)
def _inspect_tarball(path: Path, modified_at: float) -> str:
    """Return `BUNDLED` if the tarball's mesos-master is a script that starts mesosctl's runtime, or else `APACHE`.

    `modified_at` is only part of the cache key, so that a replaced file is read again.
    """
    try:
        with tarfile.open(path) as archive:
            for member in archive:
                if member.name.endswith(("/sbin/mesos-master", "/bin/mesos-master")) and member.isfile():
                    program = archive.extractfile(member)
                    return BUNDLED if program and b"mesosctl.runtime" in program.read(400) else APACHE
    except tarfile.TarError, OSError, EOFError:
        pass
    return APACHE
