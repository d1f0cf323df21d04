"""Release tarballs on the controller, ready to be sent to the hosts.

One with an http(s) address is fetched into the cluster's state folder under its checksum; the controller's own proxy
variables count. Nothing is used whose SHA-256 is not the one of the inventory.
"""

from __future__ import annotations

import hashlib
import shutil
import urllib.error
import urllib.request
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path
from typing import NamedTuple

from mesosctl.errors import MesosctlError
from mesosctl.inventory.spec import OWN
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import MesosTarball, Tarball
from mesosctl.tasks.zookeeper.package import archive_file

TIMEOUT = 60
"""Seconds without an answer of the server."""


class DeclaredTarball(NamedTuple):
    """A tarball of the inventory, and the keys that name it."""

    tarball: Tarball
    location: str
    checksum: str


def declared(cluster: Cluster) -> Iterator[DeclaredTarball]:
    """The tarballs of the inventory."""
    roles = {section.model: role for role, section in OWN.items()}
    own = {roles[type(section)]: section for section in cluster.own.values()}
    for name, section in {Role.ZOOKEEPER: cluster.zookeeper, **own}.items():
        for key in fields(section):
            if isinstance(tarball := getattr(section, key.name), Tarball):
                path = f"{name}.{key.name}"
                yield DeclaredTarball(tarball, f"{path}.location", f"{path}.sha256")
    if isinstance(cluster.distribution, MesosTarball):
        yield DeclaredTarball(cluster.distribution.file, "distribution.tarball", "distribution.sha256")


def ensure(cluster: Cluster) -> None:
    """Download the inventory's tarballs if necessary, and verify them. Raises MesosctlError."""
    for each in declared(cluster):
        ensure_one(cluster, each)


def ensure_one(cluster: Cluster, wanted: DeclaredTarball) -> Path:
    """The file of a tarball, downloaded if necessary, and verified. Raises MesosctlError."""
    tarball = wanted.tarball
    path = archive_file(cluster, tarball)
    if not path.exists() and tarball.is_remote:
        _fetch(tarball, path, wanted.location)
    try:
        with path.open("rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        fix = f"correct {wanted.location}"
        raise MesosctlError(f"cannot be read: {error.strerror}", where=str(path), fix=fix) from None
    if digest != tarball.sha256:
        raise MesosctlError(
            f"its SHA-256 is {digest}, the inventory says {tarball.sha256}",
            where=str(path),
            fix=f"download the right file, or correct {wanted.checksum} after comparing it with the publisher's",
        )
    return path


def _fetch(tarball: Tarball, path: Path, key: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    partial = path.with_suffix(".partial")
    try:
        with urllib.request.urlopen(tarball.location, timeout=TIMEOUT) as answer, partial.open("wb") as file:
            shutil.copyfileobj(answer, file)
    except (OSError, ValueError) as error:
        reason = error.reason if isinstance(error, urllib.error.URLError) else error
        raise MesosctlError(
            f"cannot be downloaded: {reason}",
            where=tarball.location,
            fix=f"download it by hand and set its path in {key}",
        ) from None
    partial.replace(path)
