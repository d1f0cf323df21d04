"""Defines what a backup file contains, and converts the contents to and from bytes.

`mesosctl backup` writes such a file. `mesosctl state export` writes the same format, but leaves out the cluster's data.
An export thus has only the files of the control machine.

`Contents` is stored as compressed MessagePack, which `sealed.py` encrypts. After the contents, the file has a separate
stream for the data of each persistent volume.

A new field needs a default, so that old backups stay readable. A change that older versions of mesosctl would misread
also needs a new format number, so that those versions refuse the file.
"""

import time
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import msgspec

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Secret
from mesosctl.model.private_files import PRIVATE_MODE
from mesosctl.operations.backup import sealed
from mesosctl.support.atomic_files import replacing_large


class BackupFile(msgspec.Struct, frozen=True):
    """A file of the control machine, as it is stored in a backup."""

    content: bytes
    modified: float
    """The time of the last modification, in seconds since the epoch."""


class Znode(msgspec.Struct, frozen=True, omit_defaults=True):
    """A ZooKeeper node."""

    data: bytes = b""
    acl: tuple[tuple[int, str, str], ...] = ()
    """The permissions, scheme and id of each ACL entry.

    The ACL is saved only for nodes that belong to neither Mesos nor Marathon.
    """


Nodes = dict[str, Znode]
"""ZooKeeper nodes by path. Ephemeral nodes are left out."""


class Data(msgspec.Struct, frozen=True):
    """The cluster's data in ZooKeeper."""

    mesos: Nodes
    """The Mesos masters' nodes. Paths are relative to the masters' root node, which itself has the path ""."""
    marathon: Nodes
    """Marathon's nodes, with paths relative to Marathon's root node."""
    others: Nodes = {}
    """The nodes that belong to neither Mesos nor Marathon."""
    foreign: tuple[str, ...] = ()
    """The names of the ZooKeeper subtrees that were left out, because they belong to another ZooKeeper user."""


class SavedVolume(msgspec.Struct, frozen=True, kw_only=True):
    """A persistent volume that the backup includes. Its data is a tar stream after the `Contents`."""

    app: str
    instance: str
    path: str
    """The path that distinguishes this volume from the other volumes of the same instance."""
    id: str
    """The volume's persistence id in Mesos."""
    host: str
    used_bytes: int | None = None
    is_live: bool = False
    """Whether the volume's task was running during the backup, so that the copy may be inconsistent."""


class UnsavedInstance(msgspec.Struct, frozen=True, kw_only=True):
    """An app's instance whose volumes the backup should have included, but could not."""

    app: str
    instance: str
    host: str
    """The hostname of the instance's agent, or "" if the instance had no agent."""
    reason: str
    """Why the volumes are missing, such as "unavailable".

    The enum `Gap` in `partial.py` lists the values. This field is a plain string, because a newer mesosctl may add
    values.
    """


class SharedFile(msgspec.Struct, frozen=True):
    """A file that the inventory extends. The names are keys of `Contents.files`."""

    name: str
    refers_to: tuple[str, ...] = ()
    """The files in or below its folder that it refers to."""


class Contents(msgspec.Struct, frozen=True):
    """Everything in a backup file except the data of volumes."""

    cluster: str
    made: float
    """When the backup was made, in seconds since the epoch."""
    by: str
    """Who made the backup, as `user@machine`."""
    inventory: BackupFile
    files: Mapping[str, BackupFile]
    """The files that the inventory refers to, by their paths relative to the inventory's folder.

    Only the paths of shared files, and of the files that those refer to, may lead out of that folder.
    """
    state: Mapping[str, BackupFile]
    """The files in the cluster's state folder, where the control machine keeps keys and passwords, by file name."""
    data: Data | None = None
    """The cluster's data, or None in a file from `mesosctl state export`."""
    volumes: tuple[SavedVolume, ...] = ()
    """The saved volumes, in the order of their streams in the file."""
    unsaved: tuple[UnsavedInstance, ...] = ()
    """The instances whose volumes are missing. If there are any, the backup is partial."""
    shared: tuple[SharedFile, ...] = ()
    """The files that the inventory extends, the nearest first."""

    @property
    def when(self) -> str:
        return time.strftime("%Y-%m-%d %H:%M %Z", time.localtime(self.made))


@contextmanager
def open_for_writing(path: Path, contents: Contents, passphrase: Secret) -> Iterator[sealed.Writer]:
    """Write a backup file atomically, readable only by its owner. Raises MesosctlError.

    The body of the `with` statement adds the volumes' streams to the writer. The file appears only when that body has
    ended.
    """
    content = zlib.compress(msgspec.msgpack.encode(contents))
    try:
        with replacing_large(path, mode=PRIVATE_MODE) as file:
            yield sealed.Writer(file, content, passphrase, has_streams=bool(contents.volumes))
    except OSError as error:
        raise MesosctlError(
            f"cannot be written: {error.strerror}", where=str(path), fix="no file was written; try another location"
        ) from None


def read(data: bytes, passphrase: Secret, path: Path) -> Contents:
    """Decrypt and parse the bytes that `sealed.read` returned. Raises RefusedError."""
    content = sealed.unseal(data, passphrase, path)
    try:
        return msgspec.msgpack.decode(zlib.decompress(content), type=Contents)
    except (zlib.error, msgspec.MsgspecError) as error:
        raise RefusedError(f"the file has unexpected content: {error}", where=str(path)) from None


def verify_volumes(path: Path, contents: Contents, passphrase: Secret) -> None:
    """Read the data of all volumes in a file with these contents. Raise RefusedError if they are damaged."""
    if contents.volumes:
        sealed.Streams(path, passphrase, len(contents.volumes))
