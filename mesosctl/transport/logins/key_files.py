"""Reads the public half of an SSH key from its files, which needs no passphrase."""

import base64
from pathlib import Path

from paramiko import Message

from mesosctl.support import user_files
from mesosctl.transport.trust.host_keys import parse_key

OPENSSH_FORMAT = b"openssh-key-v1\0"


def read_public_half(path: Path) -> bytes | None:
    """Return the public key for a file that `ssh -i` accepts, or None if it cannot be found.

    A private key in the older PEM format is encrypted as a whole, so it needs its `.pub` file.
    """
    return read_public_key_file(path) or _read_embedded_public_key(path) or read_public_key_file(Path(f"{path}.pub"))


def read_public_key_file(path: Path) -> bytes | None:
    """Return the key in a `.pub` file, or None for any other file."""
    if path.suffix != ".pub":
        return None
    try:
        key = parse_key(user_files.read_text(path, user_files.KEYS), str(path))
    except user_files.UnreadableFile:
        return None
    return key.blob if key else None


def is_hardware_key(path: Path) -> bool:
    """Return whether a file has the handle of a FIDO key."""
    content = _decode_private_key_file(path)
    return b"sk-ssh-ed25519@openssh.com" in content or b"sk-ecdsa-sha2-nistp256@openssh.com" in content


def is_certificate_of(certificate: bytes, public_key: bytes) -> bool:
    """Return whether a certificate was issued for a key. It has the key's fields after its own type and a nonce."""
    certificate_fields, key_fields = Message(certificate), Message(public_key)
    certificate_fields.get_string()  # skip the type
    certificate_fields.get_string()  # skip the nonce
    key_fields.get_string()  # skip the type
    fields: bytes = key_fields.get_remainder()
    return bool(fields) and certificate_fields.get_remainder().startswith(fields)


def _read_embedded_public_key(path: Path) -> bytes | None:
    """Return the public key in the unencrypted header of a private key file (PROTOCOL.key of OpenSSH)."""
    content = _decode_private_key_file(path)
    if not content.startswith(OPENSSH_FORMAT):
        return None

    header = Message(content.removeprefix(OPENSSH_FORMAT))
    for _field in ("cipher", "key derivation", "options of the key derivation"):
        header.get_binary()
    header.get_int()  # the number of keys, which is always 1
    return header.get_binary() or None


def _decode_private_key_file(path: Path) -> bytes:
    try:
        lines = user_files.read_text(path, user_files.KEYS).splitlines()
        return base64.b64decode("".join(line for line in lines if not line.startswith("-----")))
    except user_files.UnreadableFile, ValueError:
        return b""
