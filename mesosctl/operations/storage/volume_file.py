"""Writes the file that `mesosctl volume export` produces, and reads and verifies the input of `volume import`.

The exported file is a tar file that carries its own checksum. Any tar program can unpack it. It has three parts:

1. A pax global header, which announces that a checksum will follow. Without the announcement, a truncated export would
   look like a tar file that never had a checksum.
2. The volume's tar stream.
3. One block with `mesosctl-volume sha256=…`, the checksum of everything before it. tar stops before this block.

Ordinary tar files without a checksum can be imported too.
"""

import hashlib
import os
import stat
import tarfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model.private_files import PRIVATE_MODE
from mesosctl.support.atomic_files import replacing_large

BLOCK_SIZE = tarfile.BLOCKSIZE
CHUNK_SIZE = 2**20
ANNOUNCEMENT = "mesosctl-volume with a checksum in its last block"
HEADER = tarfile.TarInfo.create_pax_global_header({"comment": ANNOUNCEMENT})
CHECKSUM_PREFIX = b"mesosctl-volume sha256="
END_OF_ARCHIVE = bytes(2 * BLOCK_SIZE)
USTAR = slice(257, 262)
"""The bytes of a tar file's first header that contain the magic word `ustar`."""


@dataclass(frozen=True, slots=True)
class FileSummary:
    size: int
    sha256: str
    """The checksum of the whole file, as sha256sum prints it."""
    has_checksum: bool = True
    """Whether the file carries its own checksum in its last block, as an export does."""


@dataclass(frozen=True, slots=True)
class TarTarget:
    """Where an export goes: a file, or a stream that is already open."""

    name: str
    stream: BinaryIO | None = None

    def check_overwrites(self) -> bool:
        """Return True if the export would overwrite an existing tar file or an empty file.

        Raises RefusedError if the export would overwrite any other regular file, or if the file cannot be created.
        """
        path = Path(self.name)
        if self.stream:
            return False
        if not os.access(path.parent, os.W_OK) and not path.exists():
            what = "is not writable" if path.parent.is_dir() else "does not exist"
            raise RefusedError(f"the folder {what}", where=str(path.parent), fix="choose another file")
        if not path.is_file():
            return False

        with _refuse_on_read_error(self.name), path.open("rb") as present:
            start = present.read(BLOCK_SIZE)
        if start and start[USTAR] != b"ustar":
            raise RefusedError("exists and is not a tar file", where=self.name, fix="choose another file")
        return True

    @property
    def is_file(self) -> bool:
        """Whether the target is or will be a regular file.

        Unlike a pipe, a file can be written again from the start.
        """
        path = Path(self.name)
        return not self.stream and (path.is_file() or not path.exists())

    @contextmanager
    def open_for_writing(self) -> Iterator[BinaryIO]:
        """Yield a stream to write the export to. A regular file is created or replaced only if the block succeeds.

        Raises MesosctlError if writing fails, which includes a pipe whose reader has exited.
        """
        path = Path(self.name)
        try:
            if self.stream:
                yield self.stream
                self.stream.flush()
            elif not self.is_file:
                with path.open("wb") as stream:
                    yield stream
            else:
                with replacing_large(path.resolve(), mode=PRIVATE_MODE) as stream:
                    yield stream
        except OSError as error:
            what = f"cannot be written: {error.strerror}"
            raise MesosctlError(
                what, where=self.name, fix="the export is incomplete; the volume is unchanged"
            ) from None


def write(stream: BinaryIO, tar: Iterable[bytes]) -> FileSummary:
    """Write the header, a tar stream and the checksum. Return the size and hash of the whole file. Raises OSError."""
    digest = hashlib.sha256(HEADER)
    size = len(HEADER)
    # The writing lags one chunk behind, so that the last chunk can be written together with the checksum.
    unwritten = HEADER
    for chunk in tar:
        stream.write(unwritten)
        digest.update(chunk)
        size += len(chunk)
        unwritten = chunk

    checksum = _make_checksum_block(digest.hexdigest())
    digest.update(checksum)
    # If `stream` is a pipe to tar, that tar exits as soon as it has read the end of the archive. A separate write of
    # the checksum could then fail with a broken pipe.
    stream.write(unwritten + checksum)
    return FileSummary(size + BLOCK_SIZE, digest.hexdigest())


class TarSource:
    """A tar file or stream to import, which need not come from `volume export`. Its methods raise RefusedError."""

    def __init__(self, name: str, stream: BinaryIO) -> None:
        self.name = name
        self._stream = stream
        self.summary: FileSummary | None = None
        """The size and the checksum. It is set once the source has been read to its end and found intact."""

    def verify(self) -> None:
        """Read and check a regular file in advance, so that no app is stopped for the import of a damaged file.

        Does nothing for a pipe, which can be read only once.
        """
        with _refuse_on_read_error(self.name):
            if stat.S_ISREG(os.fstat(self._stream.fileno()).st_mode):
                start = self._stream.tell()
                for _ in self.chunks():
                    pass
                self._stream.seek(start)

    def chunks(self) -> Iterator[bytes]:
        """Yield the contents in chunks, and set `summary` at the end.

        Raises RefusedError if the source is not a tar file. If the source is truncated or has a wrong checksum, the
        error is raised in place of the last chunk.
        """
        digest, size = hashlib.sha256(), 0
        start = held_back = self._read(len(HEADER))
        if start[USTAR] != b"ustar" and start != END_OF_ARCHIVE:
            fix = (
                "if it is compressed, unpack it into a pipe: zcat FILE | mesosctl volume import APP - --yes\n"
                "  if it is a backup of the cluster: mesosctl restore FILE --app APP --replace-volume"
            )
            raise RefusedError("this is not a tar file", where=self.name, fix=fix)

        # Always hold back the last two blocks. In an ordinary archive, they are tar's end marker. In an export, the
        # last block is the checksum, which must not be hashed before it is compared.
        while more := self._read(CHUNK_SIZE):
            held_back += more
            chunk, held_back = held_back[: -len(END_OF_ARCHIVE)], held_back[-len(END_OF_ARCHIVE) :]
            digest.update(chunk)
            size += len(chunk)
            yield chunk

        digest.update(held_back[:-BLOCK_SIZE])
        last_block = held_back[-BLOCK_SIZE:]
        has_checksum = last_block.startswith(CHECKSUM_PREFIX)
        if has_checksum and last_block != _make_checksum_block(digest.hexdigest()):
            raise RefusedError("the file is damaged: its checksum is wrong", where=self.name, fix="use another copy")
        # A file without a checksum is incomplete if its header announces a checksum, or if it lacks tar's end marker.
        if not has_checksum and (ANNOUNCEMENT.encode() in start or held_back != END_OF_ARCHIVE):
            raise RefusedError("the file is truncated, or its end was changed", where=self.name, fix="use another copy")

        digest.update(last_block)
        self.summary = FileSummary(size + len(held_back), digest.hexdigest(), has_checksum)
        yield held_back

    def _read(self, size: int) -> bytes:
        with _refuse_on_read_error(self.name):
            return self._stream.read(size)


def _make_checksum_block(sha256: str) -> bytes:
    return (CHECKSUM_PREFIX + sha256.encode() + b"\n").ljust(BLOCK_SIZE, b"\0")


@contextmanager
def _refuse_on_read_error(name: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise RefusedError(f"cannot be read: {error.strerror}", where=name) from None
