"""Tests a certificate as its clients will, with a TLS handshake in memory. OpenSSL makes all decisions."""

import functools
import ssl
from contextlib import suppress
from datetime import UTC, datetime

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from mesosctl.security.certificates import read_chain
from mesosctl.shared import client_tls
from mesosctl.shared.keystore import create_server_context


def find_rejection(chain: str, key: str, *, name: str, trusted: str) -> str:
    """Return why a server with this PEM chain and key would not work, or "" if it would. See `try_handshake`."""
    try:
        # Validating an RSA key is slow, and a cluster has hundreds. The handshake proves that the key works.
        private_key = load_pem_private_key(key.encode(), None, unsafe_skip_rsa_key_validation=True)
    except TypeError:
        return "its key has a passphrase"
    except ValueError, UnsupportedAlgorithm:
        return "its key cannot be read"

    try:
        server = create_server_context(private_key, chain.encode())
    except ssl.SSLError as error:
        return _describe_error(error)

    reason = try_handshake(server, name=name, trusted=trusted)
    # OpenSSL does not say which certificate of the chain has expired.
    expired = (link for link in read_chain(chain) if link.not_valid_after_utc < datetime.now(UTC))
    if reason and (link := next(expired, None)):
        reason += f" ({link.subject.rfc4514_string()} was valid until {link.not_valid_after_utc:%Y-%m-%d})"
    return reason


def try_handshake(server_context: ssl.SSLContext, *, name: str, trusted: str) -> str:
    """Return why a client that connects to `name` would reject the server, or "" if it would not.

    `trusted` has the client's CAs as PEM. If it is empty, the client verifies nothing.
    """
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    try:
        client = _get_client_context(trusted).wrap_bio(to_client, to_server, server_hostname=name)
        server = server_context.wrap_bio(to_server, to_client, server_side=True)
        # The certificate is in the server's first answer, or in its second if it asks for another key exchange.
        for side in (client, server, client, server, client):
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
    except ssl.SSLError as error:
        return _describe_error(error)
    return ""


@functools.lru_cache(maxsize=4)
def _get_client_context(trusted: str) -> ssl.SSLContext:
    if not trusted:
        return client_tls.create_unverified_context()
    # Python accepts only ASCII here, but the comments in a bundle of CAs may have other characters.
    return client_tls.create_context(ca_pem=trusted.encode("ascii", "ignore").decode())


def _describe_error(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return error.verify_message.removesuffix(".")
    if error.reason in ("KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return "the key does not belong to the file's first certificate"
    return (error.reason or "OpenSSL cannot read it").replace("_", " ").lower()
