"""The file of a bundle: an uncompressed tar archive whose first member, `manifest.json`, says what the others are.

    manifest.json                        SHA-256 and size of every other member, and what it is for
    packages/debian-12-x86_64/Packages   index of a flat apt repository
    packages/debian-12-x86_64/*.deb
    packages/rocky-9-x86_64/index.tar    the folder repodata of a dnf repository, with the signing keys
    packages/rocky-9-x86_64/*.rpm
    runtime/*.tar.gz                     the bundled Mesos for the Python of an operating system
    tarballs/SHA256                      tarballs that the inventory names by an address
    images/*.tar.gz                      Docker images

New fields need defaults; a change that older releases would misread needs a new format.
"""

from __future__ import annotations

import hashlib
import io
import os
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import msgspec

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.support.atomic_files import replacing

FORMATS = {"apt": 1, "dnf": 2}
"""The first format that can hold the packages of each manager. A bundle gets the lowest format that it can have."""
MANIFEST = "manifest.json"
INDICES = {"apt": "Packages", "dnf": "index.tar"}
CHUNK = 1 << 20


class BundledFile(msgspec.Struct, frozen=True):
    size: int
    sha256: str


class TargetSystem(msgspec.Struct, frozen=True):
    """An operating system, as a bundle has packages for it."""

    os: str
    """`debian:12`, or `rocky:9` for all of its minor releases."""
    codename: str
    architecture: str
    """As in `uname -m`."""
    libc: str
    """The oldest C library of its hosts: `glibc 2.36`."""
    components: dict[str, tuple[str, ...]] = {}
    """The packages that components ask for, by the component's title. Their dependencies are in the bundle, too."""
    manager: str = "apt"

    @property
    def index(self) -> str:
        """The name of the packages' index in `folder`."""
        return INDICES[self.manager]

    @property
    def name(self) -> str:
        return f"{self.os} {self.architecture}"

    @property
    def folder(self) -> str:
        return f"packages/{self.os.replace(':', '-')}-{self.architecture}"


class BundledRuntime(msgspec.Struct, frozen=True):
    """The bundled Mesos for the Python of a system; the fields are those of `Platform`."""

    file: str
    version: str
    """Version of mesosctl."""
    interpreter: str
    python: tuple[int, int]
    architecture: str
    libc: str


class BundledImage(msgspec.Struct, frozen=True):
    name: str
    """As apps name it: `nginx:1.27`."""
    file: str
    layers: str
    """Its time of creation and its layers, which tell whether a host has the same image."""


class BundleManifest(msgspec.Struct, frozen=True):
    created: str
    """`2026-05-04 10:30 UTC`"""
    version: str
    """Version of mesosctl that made it."""
    cluster: str
    systems: tuple[TargetSystem, ...] = ()
    runtimes: tuple[BundledRuntime, ...] = ()
    images: tuple[BundledImage, ...] = ()
    files: dict[str, BundledFile] = {}
    """By their path in the bundle."""
    format: int = 1


class FormatOnly(msgspec.Struct, frozen=True):
    """What can be read of a manifest of any format."""

    format: int


class Pieces(io.RawIOBase):
    """Some ranges of a file, as one file."""

    def __init__(self, path: Path, ranges: Sequence[tuple[int, int]]) -> None:
        """A range is an offset and a size."""
        self._file = path.open("rb")
        self._ranges, self._at = ranges, 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        size = sum(size for _, size in self._ranges)
        self._at = offset + {os.SEEK_SET: 0, os.SEEK_CUR: self._at, os.SEEK_END: size}[whence]
        return self._at

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        before = 0
        for offset, size in self._ranges:
            if self._at < before + size:
                self._file.seek(offset + self._at - before)
                data = self._file.read(min(len(buffer), before + size - self._at))
                buffer[: len(data)] = data
                self._at += len(data)
                return len(data)
            before += size
        return 0

    def close(self) -> None:
        self._file.close()
        super().close()


@dataclass(frozen=True, slots=True)
class OfflineBundle:
    """An opened bundle."""

    path: Path
    manifest: BundleManifest
    places: Mapping[str, tuple[int, int]]
    """Where each member begins, and where its content does."""

    @property
    def size(self) -> int:
        return self.path.stat().st_size

    def open(self, name: str) -> io.BufferedReader:
        """The content of a member."""
        return io.BufferedReader(Pieces(self.path, [(self.places[name][1], self.manifest.files[name].size)]))

    def archive(self, names: Sequence[str]) -> io.BufferedReader:
        """A tar archive of some members."""
        ranges = []
        for name in names:
            begin, content = self.places[name]
            blocks = -(-self.manifest.files[name].size // tarfile.BLOCKSIZE)
            ranges.append((begin, content - begin + blocks * tarfile.BLOCKSIZE))
        return io.BufferedReader(Pieces(self.path, ranges))

    def system(self, os: str, architecture: str) -> TargetSystem | None:
        matching = (
            system for system in self.manifest.systems if (system.os, system.architecture) == (os, architecture)
        )
        return next(matching, None)

    def verify(self, names: Iterable[str] | None = None) -> None:
        """Compare members with the manifest, by default all. Raises RefusedError."""
        for name in self.manifest.files if names is None else names:
            file = self.manifest.files[name]
            with _readable(self.path), self.open(name) as content:
                digest = hashlib.file_digest(content, "sha256").hexdigest()
            if digest != file.sha256:
                raise _damaged(self.path, f"the SHA-256 of {name} is {digest}, not {file.sha256}")


def read(path: Path) -> OfflineBundle:
    """Open a bundle, its members not yet verified. Raises RefusedError and MesosctlError."""
    try:
        with _readable(path), tarfile.open(path, "r:") as archive:
            first = archive.next()
            content = archive.extractfile(first) if first and first.name == MANIFEST else None
            if content is None:
                raise RefusedError("is not a bundle", where=str(path), fix="create one with: mesosctl bundle create")
            manifest = _manifest(content.read(), path)
            members = {member.name: member for member in archive}
    except tarfile.ReadError as error:
        what = f"it is truncated or is not a bundle ({error})"
        raise _damaged(path, what) from None
    for name, file in manifest.files.items():
        if name not in members or members[name].size != file.size:
            raise _damaged(path, f"{name} is not complete")
    return OfflineBundle(path, manifest, {name: (info.offset, info.offset_data) for name, info in members.items()})


def _manifest(data: bytes, path: Path) -> BundleManifest:
    try:
        number = msgspec.json.decode(data, type=FormatOnly).format
        if number not in FORMATS.values():
            raise RefusedError(
                f"is a bundle of format {number}, and this release of mesosctl reads up to {max(FORMATS.values())}",
                where=str(path),
                fix="use the release of mesosctl that made it, or make another one",
            )
        return msgspec.json.decode(data, type=BundleManifest)
    except msgspec.MsgspecError as error:
        raise _damaged(path, f"its manifest cannot be read ({error})") from None


def _damaged(path: Path, what: str) -> RefusedError:
    return RefusedError(f"the bundle is damaged: {what}", where=str(path), fix="copy it again, or make another one")


@contextmanager
def _readable(path: Path) -> Iterator[None]:
    try:
        yield
    except tarfile.TarError:
        raise
    except OSError as error:
        fix = "copy the bundle there, or create one with: mesosctl bundle create"
        raise MesosctlError(f"cannot be read: {error.strerror}", where=str(path), fix=fix) from None


def write(path: Path, manifest: BundleManifest, files: Mapping[str, Path]) -> OfflineBundle:
    """Write a bundle of some files, by their path in it: whole or not at all. Raises MesosctlError."""
    try:
        with (
            replacing(path) as target,
            tarfile.open(fileobj=target, mode="w", format=tarfile.PAX_FORMAT) as archive,
        ):
            summed = {name: _file(source) for name, source in sorted(files.items())}
            text = msgspec.json.format(msgspec.json.encode(msgspec.structs.replace(manifest, files=summed)))
            archive.addfile(_member(MANIFEST, len(text)), io.BytesIO(text))
            for name, file in summed.items():
                with files[name].open("rb") as content:
                    archive.addfile(_member(name, file.size), content)
    except OSError as error:
        raise MesosctlError(
            f"cannot be written: {error.strerror}", where=str(path), fix="choose another location with enough space"
        ) from None
    return read(path)


def _file(path: Path) -> BundledFile:
    with path.open("rb") as content:
        return BundledFile(path.stat().st_size, hashlib.file_digest(content, "sha256").hexdigest())


def _member(name: str, size: int) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.size = size
    return member
