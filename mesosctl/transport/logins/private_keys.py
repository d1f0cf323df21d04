"""Reads a private key file for Paramiko, in any of the formats that OpenSSH reads: its own, PEM and PKCS #8."""

import io
from pathlib import Path

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from paramiko import ECDSAKey, Ed25519Key, PKey, RSAKey

from mesosctl.support import user_files
from mesosctl.transport.logins.key_files import is_hardware_key

_CERTIFICATE_SUFFIX = "-cert.pub"
_FOREIGN_FORMATS = {
    b"PuTTY-User-Key-File": "is in PuTTY's format; convert it with `puttygen {path} -O private-openssh -o NEW_FILE`",
    b"---- BEGIN SSH2 ENCRYPTED": "is in the format of SSH.com; convert it with `ssh-keygen -i -f {path} >NEW_FILE`",
}
"""The texts that mark the formats which OpenSSH cannot read either, and what to say about such a file."""


class UnusableKey(Exception):
    """A key file cannot be read, parsed or decrypted."""


class EncryptedKey(UnusableKey):
    """A key file whose passphrase is missing or wrong."""


def read_private_key(path: Path, passphrase: str) -> PKey | None:
    """Return the private key in a file, with the certificate next to it. Return None if there is no such file.

    As with `ssh -i`, the path may also be that of the certificate. Raise EncryptedKey if the passphrase is missing or
    wrong, and UnusableKey if the file cannot be used for another reason.
    """
    if is_hardware_key(path):
        raise UnusableKey(f"key {path} is on a FIDO token, so it needs `ssh` or the SSH agent (`ssh-add {path}`)")

    path = Path(str(path).removesuffix(_CERTIFICATE_SUFFIX)).expanduser()
    certificate = Path(f"{path}{_CERTIFICATE_SUFFIX}")
    try:
        with path.open("rb") as file:
            content = user_files.read_stream(file, str(path), user_files.KEYS)
        key = _convert_for_paramiko(_parse_key(path, content, passphrase))
        if certificate.exists():
            key.load_certificate(str(certificate))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UnusableKey(f"key {path} cannot be read ({error.strerror})") from None
    except user_files.LimitExceeded as error:
        raise UnusableKey(f"key {path} cannot be read ({error.reason})") from None
    except UnsupportedAlgorithm as error:
        raise UnusableKey(f"key {path} needs `ssh.client: openssh` in the inventory ({error})") from None
    except ValueError as error:
        raise UnusableKey(f"key {path} cannot be used ({error})") from None
    return key


def _parse_key(path: Path, content: bytes, passphrase: str) -> object:
    """Return the key in a file's content. The passphrase is used only if the key is encrypted."""
    for mark, remark in _FOREIGN_FORMATS.items():
        if mark in content:
            raise UnusableKey(f"key {path} {remark.format(path=path)}")

    is_openssh = b"BEGIN OPENSSH PRIVATE KEY" in content
    load = serialization.load_ssh_private_key if is_openssh else serialization.load_pem_private_key
    try:
        return load(content, None)
    except ValueError:
        raise UnusableKey(f"key {path} is not a private key in OpenSSH's format, PEM or PKCS #8") from None
    except TypeError:  # the key is encrypted
        if not passphrase:
            raise EncryptedKey(f"key {path} is encrypted and no passphrase is given") from None

    try:
        return load(content, passphrase.encode())
    except ValueError:
        raise EncryptedKey(f"key {path}: the passphrase is wrong") from None


def _convert_for_paramiko(key: object) -> PKey:
    """Raises UnsupportedAlgorithm for a type or curve that Paramiko lacks."""
    match key:
        case rsa.RSAPrivateKey():
            return RSAKey(key=key)
        case ec.EllipticCurvePrivateKey(curve=ec.SECP256R1() | ec.SECP384R1() | ec.SECP521R1()):
            return ECDSAKey(vals=(key, key.public_key()))
        case ed25519.Ed25519PrivateKey():
            text = key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.OpenSSH, serialization.NoEncryption()
            )
            return Ed25519Key(file_obj=io.StringIO(text.decode()))
    raise UnsupportedAlgorithm(f"Paramiko lacks the type {type(key).__name__}")
