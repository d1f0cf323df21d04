"""Tells whether a Mesos tarball contains Apache Mesos or the bundled runtime."""

from __future__ import annotations

import functools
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


def has_feature(cluster: Cluster, source: MesosTarball, feature: str) -> bool:
    """Return whether a tarball of the bundled runtime lists a feature in its `shared/features.txt`."""
    with suppress(tarfile.TarError, OSError, EOFError), tarfile.open(locate_tarball(cluster, source.file)) as archive:
        for member in archive:
            if member.name.endswith("/mesosctl/shared/features.txt") and (file := archive.extractfile(member)):
                return f"\n{feature} ".encode() in file.read()
    return False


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
    except (tarfile.TarError, OSError, EOFError):
        pass
    return APACHE
