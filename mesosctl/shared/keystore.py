"""Reads the Java keystore that Marathon's `--ssl_keystore_path` names, without Java.

Two formats are supported. PKCS #12, which keytool writes since Java 9, is read by the cryptography library. The older
JKS is parsed here. In JKS, numbers are big-endian and passwords are UTF-16. A file has three parts:

1. A header, with the magic number 0xFEEDFEED, a version, and the number of entries.
2. The entries. Each begins with its kind, an alias and a time. An entry of kind 1 continues with an encrypted key and
   the key's certificate chain. An entry of kind 2 continues with a trusted certificate.
3. A checksum: SHA-1(password + a fixed text + parts 1 and 2).

`_decrypt_key` describes how a key is encrypted.
"""

from __future__ import annotations

import hashlib
import hmac
import os
import ssl
import struct
import tempfile
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
    load_der_private_key,
    pkcs12,
)
from cryptography.x509 import Certificate, load_der_x509_certificate

_MAGIC = 0xFEEDFEED
_KEY, _TRUSTED = 1, 2
"""The kinds of entries in a JKS file."""
_DIGEST_BYTES = 20
_WHITENER = b"Mighty Aphrodite"
"""The fixed text that goes into a JKS file's digest."""
_SEQUENCE, _OCTETS = 0x30, 0x04
"""The DER tags of a SEQUENCE and an OCTET STRING."""


@dataclass(frozen=True)
class Keystore:
    """The content of a keystore."""

    key: PrivateKeyTypes | None
    chain: tuple[Certificate, ...]
    """The key's certificate, followed by the certificates of its issuers."""
    trusted: tuple[Certificate, ...] = ()

    def create_context(self) -> ssl.SSLContext:
        """Return the context of a server with this key and chain. Raises OSError or ValueError."""
        if self.key is None or not self.chain:
            raise ValueError("the keystore contains no private key with a certificate")
        return create_server_context(self.key, format_chain(self.chain).encode())


def format_chain(chain: Iterable[Certificate]) -> str:
    return "".join(certificate.public_bytes(Encoding.PEM).decode() for certificate in chain)


def create_server_context(key: PrivateKeyTypes, chain: bytes) -> ssl.SSLContext:
    """Return the context of a server with this key and PEM chain. Raises OSError."""
    # OpenSSL reads keys only from files. Encrypt the key with a throwaway passphrase, so that it is never written to
    # disk in clear text.
    passphrase = os.urandom(16).hex()
    encoded = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(passphrase.encode()))

    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    with tempfile.NamedTemporaryFile() as file:
        file.write(encoded + chain)
        file.flush()
        context.load_cert_chain(file.name, password=passphrase)
    return context


def read_keystore(path: str, password: str | None) -> Keystore:
    """Read a keystore. Raises OSError, and ValueError if the file is not a keystore or the password is wrong."""
    return parse_keystore(Path(path).read_bytes(), password, path)


def parse_keystore(data: bytes, password: str | None, path: str) -> Keystore:
    """Parse the content of the keystore at `path`. Raises ValueError."""
    if data[:4] == struct.pack(">I", _MAGIC):
        try:
            return _read_jks(data, (password or "").encode("utf-16-be"))
        except (struct.error, IndexError, UnicodeDecodeError):
            raise ValueError(f"{path} is a damaged keystore") from None
    key, certificate, others = pkcs12.load_key_and_certificates(data, (password or "").encode() or None)
    return Keystore(key, tuple(link for link in (certificate, *others) if link is not None))


def _read_jks(data: bytes, password: bytes) -> Keystore:
    """Verify the digest of a JKS file and parse its entries. If it has several keys, the first is used."""
    content, digest = data[:-_DIGEST_BYTES], data[-_DIGEST_BYTES:]
    if not hmac.compare_digest(hashlib.sha1(password + _WHITENER + content).digest(), digest):
        raise ValueError("Invalid password or damaged keystore")

    reader = _KeystoreReader(content)
    _, version, entry_count = reader.read_numbers(">III")
    if version not in (1, 2):
        raise ValueError(f"JKS version {version} is not supported")

    key: PrivateKeyTypes | None = None
    chain: tuple[Certificate, ...] = ()
    trusted = []
    for _ in range(entry_count):
        (kind,) = reader.read_numbers(">I")
        # Skip the alias.
        reader.read_text()
        # Skip the creation time.
        reader.read_numbers(">Q")
        if kind == _KEY:
            encrypted = reader.read_block(">I")
            (chain_length,) = reader.read_numbers(">I")
            certificates = tuple(reader.read_certificate(version) for _ in range(chain_length))
            if key is None:
                key, chain = _decrypt_key(encrypted, password), certificates
        elif kind == _TRUSTED:
            trusted.append(reader.read_certificate(version))
        else:
            raise ValueError(f"JKS entries of type {kind} are not supported")
    return Keystore(key, chain, tuple(trusted))


class _KeystoreReader:
    """Reads the fields of a JKS file one after another."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._offset = 0

    def read_numbers(self, form: str) -> tuple[int, ...]:
        """Read numbers in the `struct` format `form`."""
        unpacked = struct.unpack_from(form, self._data, self._offset)
        self._offset += struct.calcsize(form)
        return unpacked

    def read_block(self, form: str) -> bytes:
        """Read a length in the `struct` format `form`, and then that many bytes."""
        (length,) = self.read_numbers(form)
        content = self._data[self._offset : self._offset + length]
        if len(content) < length:
            raise IndexError(length)
        self._offset += length
        return content

    def read_text(self) -> str:
        return self.read_block(">H").decode()

    def read_certificate(self, version: int) -> Certificate:
        if version > 1:
            # Skip the certificate's type, which is "X.509".
            self.read_text()
        return load_der_x509_certificate(self.read_block(">I"))


def _decrypt_key(encrypted: bytes, password: bytes) -> PrivateKeyTypes:
    """Decrypt the private key of a JKS entry, given as a DER EncryptedPrivateKeyInfo.

    That structure holds three things: a salt, the encrypted key, and a checksum. The checksum is the SHA-1 digest of
    the password and the plain key.

    The key is XORed with a stream of SHA-1 digests. The first digest is computed from the password and the salt. Each
    further digest is computed from the password and the previous digest.
    """
    _algorithm, secret = _split_der_elements(_read_der_content(encrypted, _SEQUENCE))
    data = _read_der_content(secret, _OCTETS)
    salt = data[:_DIGEST_BYTES]
    body = data[_DIGEST_BYTES:-_DIGEST_BYTES]
    expected_digest = data[-_DIGEST_BYTES:]

    stream, block = b"", salt
    while len(stream) < len(body):
        block = hashlib.sha1(password + block).digest()
        stream += block
    plain = bytes(a ^ b for a, b in zip(body, stream, strict=False))

    if not hmac.compare_digest(hashlib.sha1(password + plain).digest(), expected_digest):
        raise ValueError("The key's password differs from the keystore's")
    return load_der_private_key(plain, None)


def _read_der_content(element: bytes, tag: int) -> bytes:
    """Return the content of a DER element. Raises ValueError unless the element has this tag."""
    if element[0] != tag:
        raise ValueError("The keystore's key is in an unknown format")
    start, length = _locate_der_content(element)
    return element[start : start + length]


def _split_der_elements(value: bytes) -> Iterator[bytes]:
    while value:
        start, length = _locate_der_content(value)
        yield value[: start + length]
        value = value[start + length :]


def _locate_der_content(element: bytes) -> tuple[int, int]:
    """Return the offset and the length of a DER element's content."""
    # The byte after the tag is the length, if it is below 0x80. Otherwise its lower seven bits give the number of
    # further bytes that hold the length.
    first = element[1]
    if first < 0x80:
        return 2, first
    size = first & 0x7F
    return 2 + size, int.from_bytes(element[2 : 2 + size])
