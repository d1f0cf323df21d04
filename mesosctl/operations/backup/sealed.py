"""Encrypted files: a passphrase opens them, and one that was truncated or changed is refused whole.

    mesosctl-backup {"format": 1, "release": "0.3.0", "size": 4711, "salt": "…", "check": "…"}
    4711 bytes

scrypt (RFC 7914) makes two keys from the passphrase and the salt: `check` is an HMAC of the salt with one of them,
which tells a wrong passphrase from a damaged file; the bytes are encrypted with the other by AES-256-GCM, which covers
the first line, too. Each file has its own salt and so its own key, so nonces need only differ within a file.

In format 2, streams of any length follow, each as frames of at most a megabyte. A frame is its size in four bytes,
and its encrypted bytes. An empty frame ends a stream. The nonce counts streams and frames, so none can be left out or
moved. A file without streams has format 1, which every release reads.
"""

from __future__ import annotations

import hmac
import itertools
import os
import struct
from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

import msgspec

from mesosctl import __version__
from mesosctl.errors import RefusedError
from mesosctl.model import Secret

FORMAT, WITH_STREAMS = 1, 2
MAGIC = b"mesosctl-backup "
MAX_HEAD = 4096
COST = 2**17
"""Cost factor of scrypt: each guess at a passphrase takes about half a second and 128 MB."""
NONCE = bytes(12)
"""That of the content."""
FRAME = 2**20
FRAME_SIZE = struct.Struct(">I")
TAG = 16
"""Bytes that encryption adds to the content."""
COPY = "use another copy of it"


class Head(msgspec.Struct, frozen=True):
    format: int
    release: str
    """Of mesosctl: the one that wrote the file."""
    size: int
    salt: bytes
    check: bytes


class Version(msgspec.Struct, frozen=True):
    """The fields that the first line has in every format."""

    format: int
    release: str = ""


class Writer:
    """Writes a file: the content at once, and then the streams, one at a time. Methods raise OSError."""

    def __init__(self, file: BinaryIO, content: bytes, passphrase: Secret, *, has_streams: bool = False) -> None:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        salt = os.urandom(16)
        key, check = _keys(passphrase, salt)
        self._file = file
        self._cipher = AESGCM(key)
        self._passphrase = passphrase
        self._streams = 0
        format = WITH_STREAMS if has_streams else FORMAT
        head = Head(format=format, release=__version__, size=len(content) + TAG, salt=salt, check=check)
        first = MAGIC + msgspec.json.encode(head) + b"\n"
        file.write(first + self._cipher.encrypt(NONCE, content, first))

    def add_stream(self, chunks: Iterable[bytes]) -> None:
        stream, self._streams = self._streams, self._streams + 1
        pieces = (memoryview(chunk)[at : at + FRAME] for chunk in chunks for at in range(0, len(chunk), FRAME))
        for number, piece in enumerate(itertools.chain(pieces, [memoryview(b"")])):
            self._file.write(FRAME_SIZE.pack(len(piece)))
            self._file.write(self._cipher.encrypt(_nonce(stream, number), piece, None))

    def read_back(self) -> Streams:
        """Open the streams that have been added so far. They can be read until the file is closed."""
        self._file.flush()
        return Streams(Path(self._file.name), self._passphrase, self._streams)


class Streams:
    """The streams of a file, read in constant memory. Methods raise RefusedError."""

    def __init__(self, path: Path, passphrase: Secret, count: int) -> None:
        """Reads the whole file once, to check it."""
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        self._path = path
        self._starts: list[int] = []
        self._sizes: list[int] = []
        with _opened(path) as file:
            _, head = _head(file.readline(MAX_HEAD), path)
            self._cipher = AESGCM(_keys(passphrase, head.salt)[0])
            file.seek(head.size, os.SEEK_CUR)
            for stream in range(count):
                self._starts.append(file.tell())
                self._sizes.append(sum(map(len, self._frames(file, stream))))
            if file.read(1):
                raise _changed(path)

    def size(self, stream: int) -> int:
        return self._sizes[stream]

    def read(self, stream: int) -> Generator[bytes, None, None]:
        with _opened(self._path) as file:
            file.seek(self._starts[stream])
            yield from self._frames(file, stream)

    def _frames(self, file: BinaryIO, stream: int) -> Iterator[bytes]:
        from cryptography.exceptions import InvalidTag

        for number in itertools.count():
            (size,) = FRAME_SIZE.unpack(self._exactly(file, FRAME_SIZE.size))
            if size > FRAME:
                raise _changed(self._path)
            try:
                piece = self._cipher.decrypt(_nonce(stream, number), self._exactly(file, size + TAG), None)
            except InvalidTag:
                raise _changed(self._path) from None
            if not piece:
                return
            yield piece

    def _exactly(self, file: BinaryIO, size: int) -> bytes:
        data = file.read(size)
        if len(data) < size:
            raise RefusedError("the file was truncated: it lacks data of volumes", where=str(self._path), fix=COPY)
        return data


def read(path: Path) -> bytes:
    """A file without its streams, checked as far as that is possible without the passphrase. Raises RefusedError."""
    with _opened(path) as file:
        first, head = _head(file.readline(MAX_HEAD), path)
        content = bytearray()
        # The size may be damaged, so no more is allocated than the file has.
        while len(content) < head.size and (piece := file.read(min(FRAME, head.size - len(content)))):
            content += piece
        if head.format == FORMAT:
            content += file.read()
    if len(content) != head.size:
        what = "was truncated" if len(content) < head.size else "was changed"
        raise RefusedError(f"the file {what}: it has {len(content)} of {head.size} bytes", where=str(path), fix=COPY)
    return first + content


def unseal(data: bytes, passphrase: Secret, path: Path) -> bytes:
    """The content of a file. Raises RefusedError; `path` is named there."""
    from cryptography.exceptions import InvalidTag
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    first, head = _head(data, path)
    key, check = _keys(passphrase, head.salt)
    if not hmac.compare_digest(check, head.check):
        raise RefusedError(
            "the passphrase is wrong",
            where=str(path),
            fix="if you are sure that it is right, the file was altered: " + COPY,
        )
    try:
        return AESGCM(key).decrypt(NONCE, memoryview(data)[len(first) :], first)
    except InvalidTag:
        raise _changed(path) from None


@contextmanager
def _opened(path: Path) -> Iterator[BinaryIO]:
    try:
        with path.open("rb") as file:
            yield file
    except OSError as error:
        raise RefusedError(f"cannot be read: {error.strerror}", where=str(path)) from None


def _changed(path: Path) -> RefusedError:
    return RefusedError("the file was changed or damaged after it was written", where=str(path), fix=COPY)


def _nonce(stream: int, frame: int) -> bytes:
    return struct.pack(">IQ", stream + 1, frame)


def _head(data: bytes, path: Path) -> tuple[bytes, Head]:
    """The first line, as it is and decoded."""
    first, newline, _ = data[:MAX_HEAD].partition(b"\n")
    text = first.removeprefix(MAGIC)
    if not data or (not newline and data.startswith(MAGIC)):
        raise RefusedError("the file is empty or truncated", where=str(path), fix=COPY)
    try:
        if text == first:
            raise ValueError
        version = msgspec.json.decode(text, type=Version)
        if version.format not in (FORMAT, WITH_STREAMS):
            raise RefusedError(
                f"the file is in format {version.format}; this mesosctl knows formats {FORMAT} and {WITH_STREAMS}",
                where=str(path),
                fix=f"install mesosctl {version.release or 'of the release that wrote it'}, or a newer one",
            )
        head = msgspec.json.decode(text, type=Head)
    except ValueError:  # also msgspec's errors
        raise RefusedError(
            "this file was not written by `mesosctl backup` or `state export`, or its first line was changed",
            where=str(path),
        ) from None
    return first + newline, head


def _keys(passphrase: Secret, salt: bytes) -> tuple[bytes, bytes]:
    """Derive the encryption key, and the HMAC that tells whether the passphrase is right."""
    from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

    both = Scrypt(salt=salt, length=64, n=COST, r=8, p=1).derive(passphrase.reveal().encode())
    return both[:32], hmac.digest(both[32:], salt, "sha256")
