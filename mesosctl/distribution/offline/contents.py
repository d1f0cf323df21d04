"""Reads and writes offline bundles.

A bundle is an uncompressed tar archive. Its first member, `manifest.json`, describes all the other members:

    manifest.json                        the SHA-256, the size and the purpose of every other member
    packages/debian-12-x86_64/Packages   index of a flat apt repository
    packages/debian-12-x86_64/*.deb
    packages/rocky-9-x86_64/index.tar    the `repodata` folder of a dnf repository, with the signing keys
    packages/rocky-9-x86_64/*.rpm
    runtime/*.tar.gz                     mesosctl's own Mesos, packed for the Python of an operating system
    tarballs/SHA256                      tarballs that the inventory refers to by URL
    images/*.tar.gz                      Docker images

If you add a field to the manifest, give it a default, so that old bundles stay readable. If older releases of mesosctl
would misread a change, add a new format number to `FORMATS`.
"""

import hashlib
import io
import os
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, cast

import msgspec

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.support.atomic_files import replacing
from mesosctl.support.file_structure import check_json_limits
from mesosctl.support.user_files import BUNDLE_INDEX, LimitedReader

FORMATS = {"apt": 1, "dnf": 2}
"""For each package manager, the first format number of bundles that supports it.

A bundle is written in the lowest format that supports its packages, so that older releases of mesosctl can read the
bundle if possible.
"""
MANIFEST = "manifest.json"
INDICES = {"apt": "Packages", "dnf": "index.tar"}
"""The file name of the package index, for each package manager."""


class BundledFile(msgspec.Struct, frozen=True):
    size: int
    sha256: str


class TargetSystem(msgspec.Struct, frozen=True):
    """An operating system release on one architecture, for which a bundle contains packages."""

    os: str
    """The distribution and its major release, such as `debian:12` or `rocky:9`."""
    codename: str
    architecture: str
    """As in `uname -m`."""
    libc: str
    """The oldest C library that hosts of this system have, such as `glibc 2.36`."""
    components: dict[str, tuple[str, ...]] = {}
    """The package names that each component (ZooKeeper, Docker …) needs, by the component's title.

    The bundle also contains the dependencies of these packages.
    """
    manager: str = "apt"
    """The package manager: `apt` or `dnf`."""

    @property
    def index(self) -> str:
        """The file name of the package index inside `folder`."""
        return INDICES[self.manager]

    @property
    def name(self) -> str:
        return f"{self.os} {self.architecture}"

    @property
    def folder(self) -> str:
        """The folder of this system's packages in the bundle, such as `packages/debian-12-x86_64`."""
        return f"packages/{self.os.replace(':', '-')}-{self.architecture}"


class BundledRuntime(msgspec.Struct, frozen=True):
    """Describes a member that contains the "runtime", mesosctl's own implementation of Mesos in Python.

    The runtime is packed for one combination of Python version, architecture and C library.
    """

    file: str
    version: str
    """Version of mesosctl."""
    interpreter: str
    """The path of the Python interpreter on the hosts."""
    python: tuple[int, int]
    architecture: str
    libc: str


class BundledImage(msgspec.Struct, frozen=True):
    """Describes a member that contains a Docker image."""

    name: str
    """The name by which apps refer to the image, such as `nginx:1.27`."""
    file: str
    layers: str
    """The image's creation time and layer digests. Comparing them shows whether a host already has the same image."""


class BundleManifest(msgspec.Struct, frozen=True):
    """The content of `manifest.json`."""

    created: str
    """The time of creation, such as `2026-05-04 10:30 UTC`."""
    version: str
    """The version of mesosctl that made the bundle."""
    cluster: str
    """The name of the cluster that the bundle was made for."""
    systems: tuple[TargetSystem, ...] = ()
    runtimes: tuple[BundledRuntime, ...] = ()
    images: tuple[BundledImage, ...] = ()
    files: dict[str, BundledFile] = {}
    """The size and checksum of each member, by its path in the bundle."""
    format: int = 1


class FormatOnly(msgspec.Struct, frozen=True):
    """A manifest's format number alone.

    The number is decoded before the rest of the manifest, because the other fields may differ in a newer format.
    """

    format: int


class FileRanges(io.RawIOBase):
    """A read-only file whose content is several byte ranges of another file, joined together."""

    def __init__(self, path: Path, ranges: Sequence[tuple[int, int]]) -> None:
        """Open `path`. Each range is a pair of an offset and a size in bytes."""
        self._file = path.open("rb")
        self._ranges = ranges
        self._at = 0  # the read position in the joined content

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        size = sum(size for _, size in self._ranges)
        origin = {os.SEEK_SET: 0, os.SEEK_CUR: self._at, os.SEEK_END: size}[whence]
        self._at = origin + offset
        return self._at

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        """Fill `buffer` from the range that contains the current position, and return the number of bytes read."""
        joined_start = 0
        for file_offset, size in self._ranges:
            if self._at < joined_start + size:
                self._file.seek(file_offset + self._at - joined_start)
                data = self._file.read(min(len(buffer), joined_start + size - self._at))
                buffer[: len(data)] = data
                self._at += len(data)
                return len(data)
            joined_start += size
        return 0

    def close(self) -> None:
        self._file.close()
        super().close()


@dataclass(frozen=True, slots=True)
class OfflineBundle:
    """A bundle whose manifest has been read, and whose members can be read without unpacking it."""

    path: Path
    manifest: BundleManifest
    places: Mapping[str, tuple[int, int]]
    """For each member, two byte offsets in the bundle's file: where its tar header begins, and where its content
    begins.
    """

    @property
    def size(self) -> int:
        return self.path.stat().st_size

    def open(self, name: str) -> io.BufferedReader:
        """Open the content of a member for reading."""
        _, content_offset = self.places[name]
        return io.BufferedReader(FileRanges(self.path, [(content_offset, self.manifest.files[name].size)]))

    def archive(self, names: Sequence[str]) -> io.BufferedReader:
        """Open a tar stream that contains only the named members.

        Nothing is copied: the stream reads each member's header and content directly from the bundle's file.
        """
        ranges = []
        for name in names:
            header_offset, content_offset = self.places[name]
            # tar pads each member to whole blocks, so round up.
            blocks = -(-self.manifest.files[name].size // tarfile.BLOCKSIZE)
            ranges.append((header_offset, content_offset - header_offset + blocks * tarfile.BLOCKSIZE))
        return io.BufferedReader(FileRanges(self.path, ranges))

    def system(self, os: str, architecture: str) -> TargetSystem | None:
        """Return the manifest's entry for this operating system and architecture, or None if there is no such entry."""
        matching = (
            system for system in self.manifest.systems if (system.os, system.architecture) == (os, architecture)
        )
        return next(matching, None)

    def verify(self, names: Iterable[str] | None = None) -> None:
        """Check each named member against its SHA-256 in the manifest. Raises RefusedError on a mismatch.

        If `names` is None, all members are checked.
        """
        for name in self.manifest.files if names is None else names:
            file = self.manifest.files[name]
            with _translate_read_errors(self.path), self.open(name) as content:
                digest = hashlib.file_digest(content, "sha256").hexdigest()
            if digest != file.sha256:
                raise _make_damage_error(self.path, f"the SHA-256 of {name} is {digest}, not {file.sha256}")


def read(path: Path) -> OfflineBundle:
    """Open a bundle, and check that every member is present and has the right size. Checksums are not verified.

    Raises RefusedError if the file is not a bundle, is damaged or has an unknown format. Raises MesosctlError if the
    file cannot be read.
    """
    try:
        with (
            _translate_read_errors(path),
            path.open("rb") as whole,
            tarfile.open(fileobj=cast("BinaryIO", LimitedReader(whole, str(path), BUNDLE_INDEX)), mode="r:") as archive,
        ):
            first = archive.next()
            content = archive.extractfile(first) if first and first.name == MANIFEST else None
            if content is None:
                raise RefusedError("is not a bundle", where=str(path), fix="create one with: mesosctl bundle create")
            manifest = _decode_manifest(content.read(), path)
            members = {member.name: member for member in archive}
    # tarfile follows a chain of extended headers by recursion, and does not check the numbers in them.
    except (tarfile.ReadError, RecursionError, ValueError, OverflowError) as error:
        what = f"it is truncated or is not a bundle ({error})"
        raise _make_damage_error(path, what) from None

    for name, file in manifest.files.items():
        if name not in members or members[name].size != file.size:
            raise _make_damage_error(path, f"{name} is not complete")

    return OfflineBundle(path, manifest, {name: (info.offset, info.offset_data) for name, info in members.items()})


def _decode_manifest(data: bytes, path: Path) -> BundleManifest:
    """Parse the manifest of the bundle at `path`. Raises RefusedError if it is invalid or its format is unknown."""
    check_json_limits(data.decode(errors="replace"), f"{path}:{MANIFEST}")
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
        raise _make_damage_error(path, f"its manifest cannot be read ({error})") from None


def _make_damage_error(path: Path, what: str) -> RefusedError:
    return RefusedError(f"the bundle is damaged: {what}", where=str(path), fix="copy it again, or make another one")


@contextmanager
def _translate_read_errors(path: Path) -> Iterator[None]:
    """Turn an OSError from reading the bundle at `path` into a MesosctlError with advice."""
    try:
        yield
    except OSError as error:
        fix = "copy the bundle there, or create one with: mesosctl bundle create"
        raise MesosctlError(f"cannot be read: {error.strerror}", where=str(path), fix=fix) from None


def write(path: Path, manifest: BundleManifest, files: Mapping[str, Path]) -> OfflineBundle:
    """Write a bundle atomically, then open and return it. Raises MesosctlError.

    `files` maps each path in the bundle to the local file with its content. The files' sizes and checksums are added to
    the manifest.
    """
    try:
        with (
            replacing(path) as target,
            tarfile.open(fileobj=target, mode="w", format=tarfile.PAX_FORMAT) as archive,
        ):
            entries = {name: _measure_file(source) for name, source in sorted(files.items())}
            text = msgspec.json.format(msgspec.json.encode(msgspec.structs.replace(manifest, files=entries)))
            archive.addfile(_make_tar_header(MANIFEST, len(text)), io.BytesIO(text))
            for name, file in entries.items():
                with files[name].open("rb") as content:
                    archive.addfile(_make_tar_header(name, file.size), content)
    except OSError as error:
        raise MesosctlError(
            f"cannot be written: {error.strerror}", where=str(path), fix="choose another location with enough space"
        ) from None
    return read(path)


def _measure_file(path: Path) -> BundledFile:
    with path.open("rb") as content:
        return BundledFile(path.stat().st_size, hashlib.file_digest(content, "sha256").hexdigest())


def _make_tar_header(name: str, size: int) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.size = size
    return member
