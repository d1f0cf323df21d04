"""TLS of Marathon's own ports: with the key and certificates of `--ssl_keystore_path`, or else with those that Marathon
shows to masters (`LIBPROCESS_SSL_CERT_FILE`).
"""

from __future__ import annotations

import os
import ssl
import tempfile
from collections.abc import Mapping

from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

from mesosctl.runtime import tls
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.marathon.keystore import read_keystore
from mesosctl.shared import client_tls


def own_tls(flags: MarathonFlags, environment: Mapping[str, str]) -> tls.Tls | None:
    """The settings of the ports and of requests to the leading Marathon. None: Marathon speaks plain HTTP alone.

    Raises OSError and ValueError.
    """
    given = tls.client(environment)
    plain_too = given is not None and given.downgrades
    path, password = flags.ssl_keystore_path, flags.ssl_keystore_password
    if path is not None:
        context = client_context(path, password, ignore_hostname=flags.leader_proxy_ssl_ignore_hostname)
        tls.trust_named(context, environment)
        return tls.Tls(server_context(path, password), tls.Client(context, False, plain_too), plain_too)
    if given is None or not tls.has_certificate(environment) or (flags.http and not plain_too):
        return None
    made = tls.tls(environment)
    if made and flags.leader_proxy_ssl_ignore_hostname:
        made.client.context.check_hostname = False
    return made


def server_context(path: str, password: str | None) -> ssl.SSLContext:
    """The context of the server. Raises OSError, and ValueError if the password is wrong."""
    keystore = read_keystore(path, password)
    if keystore.key is None or not keystore.chain:
        raise ValueError(f"{path} contains no private key with a certificate")
    passphrase = os.urandom(16).hex()  # OpenSSL reads files only; the key is never written in clear
    encoded = keystore.key.private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(passphrase.encode())
    )
    chain = b"".join(certificate.public_bytes(Encoding.PEM) for certificate in keystore.chain)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    with tempfile.NamedTemporaryFile() as file:
        file.write(encoded + chain)
        file.flush()
        context.load_cert_chain(file.name, password=passphrase)
    return context


def client_context(path: str | None, password: str | None, *, ignore_hostname: bool) -> ssl.SSLContext:
    """The context for requests to the leader, whose certificate must be signed by a trusted one of ours or of the
    system's."""
    context = client_tls.create_context()
    if path is not None:
        keystore = read_keystore(path, password)
        for certificate in (*keystore.chain, *keystore.trusted):
            context.load_verify_locations(cadata=certificate.public_bytes(Encoding.PEM).decode())
    context.check_hostname = not ignore_hostname
    return context
