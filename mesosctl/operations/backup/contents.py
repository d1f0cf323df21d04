"""The contents of a backup file. New fields need defaults; a change that older releases would misread needs a new
format."""

from __future__ import annotations

import time
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import msgspec

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Secret
from mesosctl.model.private_files import PRIVATE
from mesosctl.operations.backup import sealed
from mesosctl.support.atomic_files import replacing_large


class BackupFile(msgspec.Struct, frozen=True):
    content: bytes
    modified: float
    """Seconds since the epoch."""


class Znode(msgspec.Struct, frozen=True, omit_defaults=True):
    data: bytes = b""
    acl: tuple[tuple[int, str, str], ...] = ()
    """Permissions, scheme and id of each entry; only of nodes that belong neither to Mesos nor to Marathon."""


Nodes = dict[str, Znode]
"""Nodes by path, without ephemeral ones."""


class Data(msgspec.Struct, frozen=True):
    """The cluster's data in ZooKeeper."""

    mesos: Nodes
    """Paths begin at the masters' own node, which is ""."""
    marathon: Nodes
    """Likewise."""
    others: Nodes = {}
    """All other nodes."""
    foreign: tuple[str, ...] = ()
    """Names of trees that are left out, because they belong to another login of ZooKeeper."""


class SavedVolume(msgspec.Struct, frozen=True, kw_only=True):
    """A persistent volume whose data follow the contents, as a tar stream."""

    app: str
    instance: str
    path: str
    """Its name among the volumes of its instance."""
    id: str
    host: str
    used_bytes: int | None = None
    is_live: bool = False
    """Its task was running, so the copy may be inconsistent."""


class UnsavedInstance(msgspec.Struct, frozen=True, kw_only=True):
    """An instance whose volumes a backup was asked to include, and lacks."""

    app: str
    instance: str
    host: str
    """The hostname of its agent; "" if it had none."""
    reason: str
    """A `partial.Gap`, or one of a later release."""


class Contents(msgspec.Struct, frozen=True):
    cluster: str
    made: float
    """Seconds since the epoch."""
    by: str
    """user@machine"""
    inventory: BackupFile
    files: Mapping[str, BackupFile]
    """Files that the inventory names, by their path from its folder."""
    state: Mapping[str, BackupFile]
    """What the control machine keeps of the cluster, by file name."""
    data: Data | None = None
    """None: this is an export of a control machine."""
    volumes: tuple[SavedVolume, ...] = ()
    """In the order of the file's streams."""
    unsaved: tuple[UnsavedInstance, ...] = ()
    """Not empty in a partial backup."""

    @property
    def when(self) -> str:
        return time.strftime("%Y-%m-%d %H:%M", time.localtime(self.made))


@contextmanager
def writing(path: Path, contents: Contents, passphrase: Secret) -> Iterator[sealed.Writer]:
    """Write a file for its owner alone, whole or not at all. The block adds its volumes. Raises MesosctlError."""
    content = zlib.compress(msgspec.msgpack.encode(contents))
    try:
        with replacing_large(path, mode=PRIVATE) as file:
            yield sealed.Writer(file, content, passphrase, has_streams=bool(contents.volumes))
    except OSError as error:
        raise MesosctlError(
            f"cannot be written: {error.strerror}", where=str(path), fix="no file was written; try another location"
        ) from None


def read(data: bytes, passphrase: Secret, path: Path) -> Contents:
    """Parse the bytes that `sealed.read` returned. Raises RefusedError."""
    content = sealed.unseal(data, passphrase, path)
    try:
        return msgspec.msgpack.decode(zlib.decompress(content), type=Contents)
    except (zlib.error, msgspec.MsgspecError) as error:
        raise RefusedError(f"the file has unexpected content: {error}", where=str(path)) from None
