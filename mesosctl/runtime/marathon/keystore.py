"""Reads keystores of `--ssl_keystore_path`: PKCS #12, which Java's keytool writes since Java 9, and JKS, its older
format.

A JKS file has 0xFEEDFEED, a version, the number of entries, and each entry with its kind, alias and time. A key (kind
1) has the encrypted key and its chain, a trusted certificate (2) the certificate. The last part is the SHA-1 digest of
the password, a fixed text and everything before. Numbers are big-endian, passwords UTF-16. The key is XORed with SHA-1
digests: each is that of the password and the previous digest, the first that of the password and a salt, which precedes
the key. The digest of password and key follows it.
"""

from __future__ import annotations

import hashlib
import hmac
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import load_der_private_key, pkcs12
from cryptography.x509 import Certificate, load_der_x509_certificate

_MAGIC = 0xFEEDFEED
_KEY, _TRUSTED = 1, 2
_DIGEST_BYTES = 20
_WHITENER = b"Mighty Aphrodite"
_SEQUENCE, _OCTETS = 0x30, 0x04


@dataclass(frozen=True)
class Keystore:
    """A key, its certificate followed by the chain that signs it, and the trusted certificates."""

    key: PrivateKeyTypes | None
    chain: tuple[Certificate, ...]
    trusted: tuple[Certificate, ...] = ()


def read_keystore(path: str, password: str | None) -> Keystore:
    """Read a keystore. Raises OSError, and ValueError if the file is not a keystore or the password is wrong."""
    data = Path(path).read_bytes()
    if data[:4] == struct.pack(">I", _MAGIC):
        try:
            return _read_jks(data, (password or "").encode("utf-16-be"))
        except (struct.error, IndexError, UnicodeDecodeError):
            raise ValueError(f"{path} is a damaged keystore") from None
    key, certificate, others = pkcs12.load_key_and_certificates(data, (password or "").encode() or None)
    return Keystore(key, tuple(link for link in (certificate, *others) if link is not None))


def _read_jks(data: bytes, password: bytes) -> Keystore:
    whole, digest = data[:-_DIGEST_BYTES], data[-_DIGEST_BYTES:]
    if not hmac.compare_digest(hashlib.sha1(password + _WHITENER + whole).digest(), digest):
        raise ValueError("Invalid password or damaged keystore")
    reader = _KeystoreReader(whole)
    _, version, entries = reader.numbers(">III")
    if version not in (1, 2):
        raise ValueError(f"JKS version {version} is not supported")
    key: PrivateKeyTypes | None = None
    chain: tuple[Certificate, ...] = ()
    trusted = []
    for _ in range(entries):
        (kind,) = reader.numbers(">I")
        reader.text()  # the alias
        reader.numbers(">Q")  # when it was made
        if kind == _KEY:
            encrypted = reader.block(">I")
            (length,) = reader.numbers(">I")
            certificates = tuple(reader.certificate(version) for _ in range(length))
            if key is None:
                key, chain = _key(encrypted, password), certificates
        elif kind == _TRUSTED:
            trusted.append(reader.certificate(version))
        else:
            raise ValueError(f"JKS entries of type {kind} are not supported")
    return Keystore(key, chain, tuple(trusted))


class _KeystoreReader:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    def numbers(self, form: str) -> tuple[int, ...]:
        unpacked = struct.unpack_from(form, self._data, self._at)
        self._at += struct.calcsize(form)
        return unpacked

    def block(self, form: str) -> bytes:
        """As many bytes as the number in front of them says; `form` is the number's."""
        (length,) = self.numbers(form)
        content = self._data[self._at : self._at + length]
        if len(content) < length:
            raise IndexError(length)
        self._at += length
        return content

    def text(self) -> str:
        return self.block(">H").decode()

    def certificate(self, version: int) -> Certificate:
        if version > 1:
            self.text()  # X.509
        return load_der_x509_certificate(self.block(">I"))


def _key(encrypted: bytes, password: bytes) -> PrivateKeyTypes:
    """`encrypted` is an EncryptedPrivateKeyInfo."""
    _, secret = _elements(_value(encrypted, _SEQUENCE))
    data = _value(secret, _OCTETS)
    salt, body, check = data[:_DIGEST_BYTES], data[_DIGEST_BYTES:-_DIGEST_BYTES], data[-_DIGEST_BYTES:]
    stream, block = b"", salt
    while len(stream) < len(body):
        block = hashlib.sha1(password + block).digest()
        stream += block
    plain = bytes(a ^ b for a, b in zip(body, stream, strict=False))
    if not hmac.compare_digest(hashlib.sha1(password + plain).digest(), check):
        raise ValueError("The key's password differs from the keystore's")
    return load_der_private_key(plain, None)


def _value(element: bytes, tag: int) -> bytes:
    """The content of a DER element with this tag. Raises ValueError."""
    if element[0] != tag:
        raise ValueError("The keystore's key is in an unknown format")
    start, length = _extent(element)
    return element[start : start + length]


def _elements(value: bytes) -> Iterator[bytes]:
    while value:
        start, length = _extent(value)
        yield value[: start + length]
        value = value[start + length :]


def _extent(element: bytes) -> tuple[int, int]:
    """Start and length of a DER element's content."""
    first = element[1]
    if first < 0x80:
        return 2, first
    size = first & 0x7F
    return 2 + size, int.from_bytes(element[2 : 2 + size])
