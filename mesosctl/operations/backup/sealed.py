"""Encrypts and decrypts backup files with a passphrase. A file that was truncated or changed is refused as a whole.

A file is a header line, followed by the encrypted content:

    mesosctl-backup {"format": 1, "release": "0.3.0", "size": 4711, "salt": "…", "check": "…"}
    4711 bytes

scrypt (RFC 7914) derives two keys from the passphrase and the salt. The first key encrypts the content with
AES-256-GCM, which also authenticates the header line. `check` is an HMAC of the salt with the second key, and
distinguishes a wrong passphrase from a damaged file. Each file has its own salt and therefore its own keys, so nonces
need to be unique only within a file.

In format 2, the content is followed by streams, which hold the data of persistent volumes. A stream is a series of
frames of at most one megabyte, and ends with an empty frame. A frame consists of a four-byte size and the encrypted
bytes. Its nonce contains the numbers of the stream and of the frame, so no frame can be dropped or moved unnoticed.
A file without streams is written in format 1, so that older versions of mesosctl can read it.
"""

import hmac
import itertools
import os
import stat
import struct
from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, BinaryIO

import msgspec
lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM
lazy from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from mesosctl import __version__
from mesosctl.errors import RefusedError
from mesosctl.model import Secret
from mesosctl.support.user_files import BACKUP

FORMAT_WITHOUT_STREAMS = 1
"""The format of a file without streams."""
FORMAT_WITH_STREAMS = 2
"""The format of a file with streams."""
MAGIC = b"mesosctl-backup "
MAX_HEAD_BYTES = 4096
SCRYPT_COST = 2**17
"""Cost factor of scrypt: each guess at a passphrase takes about half a second and 128 MB."""
CONTENT_NONCE = bytes(12)
"""The nonce of the content. The nonces of frames are never all zeros."""
MAX_FRAME_BYTES = 2**20
FRAME_SIZE = struct.Struct(">I")
"""The prefix of a frame, which holds its size."""
TAG_BYTES = 16
"""The number of bytes that encryption adds: the size of the GCM tag."""
DAMAGE_ADVICE = "use another copy of it"


class Head(msgspec.Struct, frozen=True):
    """The JSON in a file's header line."""

    format: int
    release: str
    """The version of mesosctl that wrote the file."""
    size: Annotated[int, msgspec.Meta(ge=0)]
    """The number of bytes of the encrypted content."""
    salt: bytes
    check: bytes


class Version(msgspec.Struct, frozen=True):
    """The fields that the header line has in every format. They are read first, to recognize an unknown format."""

    format: int
    release: str = ""


class Writer:
    """Writes an encrypted file. The constructor writes the header and the content, and `add_stream` appends a stream.

    All methods may raise OSError.
    """

    def __init__(self, file: BinaryIO, content: bytes, passphrase: Secret, *, has_streams: bool = False) -> None:
        salt = os.urandom(16)
        key, check = _derive_keys(passphrase, salt)
        self._file = file
        self._cipher = AESGCM(key)
        self._passphrase = passphrase
        self._stream_count = 0

        format = FORMAT_WITH_STREAMS if has_streams else FORMAT_WITHOUT_STREAMS
        head = Head(format=format, release=__version__, size=len(content) + TAG_BYTES, salt=salt, check=check)
        head_line = MAGIC + msgspec.json.encode(head) + b"\n"
        file.write(head_line + self._cipher.encrypt(CONTENT_NONCE, content, head_line))

    def add_stream(self, chunks: Iterable[bytes]) -> None:
        """Append a stream, split into encrypted frames and ended by an empty frame."""
        stream = self._stream_count
        self._stream_count += 1

        pieces = (
            memoryview(chunk)[at : at + MAX_FRAME_BYTES]
            for chunk in chunks
            for at in range(0, len(chunk), MAX_FRAME_BYTES)
        )
        end_marker = memoryview(b"")
        for number, piece in enumerate(itertools.chain(pieces, [end_marker])):
            self._file.write(FRAME_SIZE.pack(len(piece)))
            self._file.write(self._cipher.encrypt(_make_nonce(stream, number), piece, None))

    def read_back(self) -> Streams:
        """Open the streams that have been added so far. They can be read until the file is closed."""
        self._file.flush()
        return Streams(Path(self._file.name), self._passphrase, self._stream_count)


class Streams:
    """Reads the streams of an encrypted file in constant memory.

    All methods raise RefusedError if the file is damaged.
    """

    def __init__(self, path: Path, passphrase: Secret, count: int) -> None:
        """Read the whole file once, to verify its `count` streams and to find where each begins."""
        self._path = path
        self._starts: list[int] = []
        self._sizes: list[int] = []
        with open_for_reading(path) as file:
            _, head = _parse_head(file.readline(MAX_HEAD_BYTES), path)
            key, _ = _derive_keys(passphrase, head.salt)
            self._cipher = AESGCM(key)
            file.seek(head.size, os.SEEK_CUR)
            for stream in range(count):
                self._starts.append(file.tell())
                self._sizes.append(sum(map(len, self._decrypt_frames(file, stream))))
            if file.read(1):
                raise _make_damage_error(path)

    def size(self, stream: int) -> int:
        return self._sizes[stream]

    def read(self, stream: int) -> Generator[bytes]:
        with open_for_reading(self._path) as file:
            file.seek(self._starts[stream])
            yield from self._decrypt_frames(file, stream)

    def _decrypt_frames(self, file: BinaryIO, stream: int) -> Iterator[bytes]:
        """Yield the decrypted frames of the stream that starts at the file's current position."""
        for number in itertools.count():
            (size,) = FRAME_SIZE.unpack(self._read_exactly(file, FRAME_SIZE.size))
            if size > MAX_FRAME_BYTES:
                raise _make_damage_error(self._path)
            try:
                piece = self._cipher.decrypt(
                    _make_nonce(stream, number), self._read_exactly(file, size + TAG_BYTES), None
                )
            except InvalidTag:
                raise _make_damage_error(self._path) from None
            if not piece:
                return
            yield piece

    def _read_exactly(self, file: BinaryIO, size: int) -> bytes:
        data = file.read(size)
        if len(data) < size:
            raise RefusedError(
                "the file was truncated: it lacks data of volumes", where=str(self._path), fix=DAMAGE_ADVICE
            )
        return data


def read(path: Path) -> bytes:
    """Return a file's header line and its still encrypted content, without the streams.

    This function needs no passphrase, so it can check only the header line and the content's size. Raises RefusedError
    if either is wrong.
    """
    with open_for_reading(path) as file:
        head_line, head = _parse_head(file.readline(MAX_HEAD_BYTES), path)
        # The size in the header may be damaged, so compare it with the file's before reading that much.
        status = os.fstat(file.fileno())
        if stat.S_ISREG(status.st_mode):
            _check_size(head, status.st_size - len(head_line), path)
        BACKUP.check(head.size, str(path))

        # One more byte shows whether a pipe has more than the header says.
        content = file.read(head.size + 1)
    _check_size(head, len(content), path)
    return head_line + memoryview(content)[: head.size]


def _check_size(head: Head, size: int, path: Path) -> None:
    """Raise RefusedError unless a file with this header can have `size` bytes after it."""
    has_excess = size > head.size and head.format == FORMAT_WITHOUT_STREAMS
    if size < head.size or has_excess:
        what = f"the file was {'changed' if has_excess else 'truncated'}: it has {size} of {head.size} bytes"
        raise RefusedError(what, where=str(path), fix=DAMAGE_ADVICE)


def unseal(data: bytes, passphrase: Secret, path: Path) -> bytes:
    """Decrypt the bytes that `read` returned, and return the content.

    Raises RefusedError if the passphrase is wrong or the file was changed. `path` is used only in the message.
    """
    head_line, head = _parse_head(data, path)
    key, check = _derive_keys(passphrase, head.salt)
    if not hmac.compare_digest(check, head.check):
        raise RefusedError(
            "the passphrase is wrong",
            where=str(path),
            fix="if you are sure that it is right, the file was altered: " + DAMAGE_ADVICE,
        )

    try:
        return AESGCM(key).decrypt(CONTENT_NONCE, memoryview(data)[len(head_line) :], head_line)
    except InvalidTag:
        raise _make_damage_error(path) from None


@contextmanager
def open_for_reading(path: Path) -> Iterator[BinaryIO]:
    try:
        with path.open("rb") as file:
            yield file
    except OSError as error:
        raise RefusedError(f"cannot be read: {error.strerror}", where=str(path)) from None


def _make_damage_error(path: Path) -> RefusedError:
    return RefusedError("the file was changed or damaged after it was written", where=str(path), fix=DAMAGE_ADVICE)


def _make_nonce(stream: int, frame: int) -> bytes:
    # Streams count from 1 here, so that no frame gets the all-zero nonce of the content.
    return struct.pack(">IQ", stream + 1, frame)


def _parse_head(data: bytes, path: Path) -> tuple[bytes, Head]:
    """Return the header line at the start of `data` in two forms: as raw bytes including the newline, and decoded.

    Raises RefusedError if the line is missing or invalid, or if the format is unknown.
    """
    line, newline, _ = data[:MAX_HEAD_BYTES].partition(b"\n")
    text = line.removeprefix(MAGIC)
    if not data or (not newline and data.startswith(MAGIC)):
        raise RefusedError("the file is empty or truncated", where=str(path), fix=DAMAGE_ADVICE)

    try:
        if not line.startswith(MAGIC):
            raise ValueError
        version = msgspec.json.decode(text, type=Version)
        if version.format not in (FORMAT_WITHOUT_STREAMS, FORMAT_WITH_STREAMS):
            raise RefusedError(
                f"the file is in format {version.format}; "
                f"this mesosctl knows formats {FORMAT_WITHOUT_STREAMS} and {FORMAT_WITH_STREAMS}",
                where=str(path),
                fix=f"install mesosctl {version.release or 'of the release that wrote it'}, or a newer one; "
                f"if you have that already, the file is damaged, so {DAMAGE_ADVICE}",
            )
        head = msgspec.json.decode(text, type=Head)
    # msgspec's errors are ValueErrors too.
    except ValueError, RecursionError:
        raise RefusedError(
            "this file was not written by `mesosctl backup` or `state export`, or its first line was changed",
            where=str(path),
            fix=f"check that it is the right file; if it is, {DAMAGE_ADVICE}",
        ) from None
    return line + newline, head


def _derive_keys(passphrase: Secret, salt: bytes) -> tuple[bytes, bytes]:
    """Return the encryption key, and the HMAC that tells whether the passphrase is right."""
    derived = Scrypt(salt=salt, length=64, n=SCRYPT_COST, r=8, p=1).derive(passphrase.reveal().encode())
    encryption_key, check_key = derived[:32], derived[32:]
    return encryption_key, hmac.digest(check_key, salt, "sha256")
