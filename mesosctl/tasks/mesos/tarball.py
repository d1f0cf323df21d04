"""Tells whether a tarball of Mesos holds the bundled runtime or Apache's programs."""

from __future__ import annotations

import functools
import tarfile
from pathlib import Path

from mesosctl.model import Cluster
from mesosctl.model.distribution import MesosTarball
from mesosctl.tasks.zookeeper.package import archive_file

BUNDLED, APACHE = "bundled", "apache"


def runtime_of(cluster: Cluster, source: MesosTarball) -> str:
    """The runtime in a tarball; Apache's if the file is not on this machine."""
    path = archive_file(cluster, source.file)
    return _read(path, path.stat().st_mtime) if path.is_file() else APACHE


@functools.lru_cache(maxsize=8)
def _read(path: Path, changed: float) -> str:
    try:
        with tarfile.open(path) as archive:
            for member in archive:
                if member.name.endswith(("/sbin/mesos-master", "/bin/mesos-master")) and member.isfile():
                    program = archive.extractfile(member)
                    return BUNDLED if program and b"mesosctl.runtime" in program.read(400) else APACHE
    except (tarfile.TarError, OSError, EOFError):
        pass
    return APACHE
