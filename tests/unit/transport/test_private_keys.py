"""A private key is read in every format that OpenSSH reads, and any other format is named."""

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, PublicFormat
from paramiko import Message

from mesosctl.transport.logins.private_keys import EncryptedKey, UnusableKey, read_private_key

RSA = rsa.generate_private_key(65537, 2048)
ECDSA = ec.generate_private_key(ec.SECP384R1())
ED25519 = ed25519.Ed25519PrivateKey.generate()


def save(path, key, form, passphrase=b""):
    encryption = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
    path.write_bytes(key.private_bytes(Encoding.PEM, form, encryption))
    return path


@pytest.mark.parametrize(
    ("key", "form"),
    [
        *((key, form) for key in (RSA, ECDSA, ED25519) for form in (PrivateFormat.PKCS8, PrivateFormat.OpenSSH)),
        (RSA, PrivateFormat.TraditionalOpenSSL),
        (ECDSA, PrivateFormat.TraditionalOpenSSL),
    ],
)
def test_every_format_signs_and_ignores_the_passphrase_of_another_key(tmp_path, key, form):
    loaded = read_private_key(save(tmp_path / "key", key, form), "for another key")
    public = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
    assert f"{loaded.get_name()} {loaded.get_base64()}" == public
    signature = loaded.sign_ssh_data(b"text", "rsa-sha2-256" if key is RSA else None)
    assert type(loaded)(data=loaded.asbytes()).verify_ssh_sig(b"text", Message(signature.asbytes()))


@pytest.mark.parametrize("form", [PrivateFormat.PKCS8, PrivateFormat.TraditionalOpenSSL, PrivateFormat.OpenSSH])
def test_only_a_wrong_passphrase_is_called_wrong(tmp_path, form):
    path = save(tmp_path / "key", ECDSA, form, b"right")
    assert read_private_key(path, "right").get_name() == "ecdsa-sha2-nistp384"
    with pytest.raises(EncryptedKey, match="passphrase is wrong"):
        read_private_key(path, "other")
    with pytest.raises(EncryptedKey, match="no passphrase"):
        read_private_key(path, "")


@pytest.mark.parametrize(
    ("content", "advice"),
    [
        ("PuTTY-User-Key-File-3: ssh-ed25519\n", "PuTTY's format; convert it with `puttygen"),
        ("---- BEGIN SSH2 ENCRYPTED PRIVATE KEY ----\n", "ssh-keygen -i -f"),
        ("ssh-ed25519 AAAA\n", "is not a private key"),
    ],
)
def test_another_format_is_named_and_not_taken_for_a_wrong_passphrase(tmp_path, content, advice):
    (tmp_path / "key").write_text(content)
    with pytest.raises(UnusableKey, match=advice) as raised:
        read_private_key(tmp_path / "key", "a passphrase")
    assert not isinstance(raised.value, EncryptedKey)


def test_a_type_that_paramiko_lacks_leads_to_openssh(tmp_path):
    with pytest.raises(UnusableKey, match=r"ssh\.client: openssh.*Ed448"):
        read_private_key(save(tmp_path / "key", ed448.Ed448PrivateKey.generate(), PrivateFormat.PKCS8), "")
