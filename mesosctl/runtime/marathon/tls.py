"""Builds the TLS settings for Marathon's own ports, and for the requests that it forwards to the leading Marathon.

The key and certificates come from the Java keystore in `--ssl_keystore_path`. Without a keystore, they come from the
environment variables `LIBPROCESS_SSL_*`, which also configure Marathon's connection to the Mesos masters.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping

from cryptography.hazmat.primitives.serialization import Encoding

from mesosctl.runtime import tls
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.shared import client_tls
from mesosctl.shared.keystore import read_keystore


def load_marathon_tls(flags: MarathonFlags, environment: Mapping[str, str]) -> tls.Tls | None:
    """Return Marathon's TLS settings, or None if it speaks only plain HTTP. Raises OSError or ValueError.

    A keystore is always used. The certificate from the environment is used only if there is no keystore, and only in
    two cases: if HTTP is disabled, or if the environment allows TLS and plain HTTP on the same port.
    """
    environment_client = tls.load_client_tls(environment)
    plain_too = environment_client is not None and environment_client.downgrades

    path, password = flags.ssl_keystore_path, flags.ssl_keystore_password
    if path is not None:
        context = client_context(path, password, ignore_hostname=flags.leader_proxy_ssl_ignore_hostname)
        tls.trust_configured_cas(context, environment)
        client = tls.Client(context, by_address=False, downgrades=plain_too)
        return tls.Tls(server_context(path, password), client, plain_too)

    if environment_client is None or not tls.has_certificate(environment):
        return None
    if flags.http and not plain_too:
        return None
    settings = tls.load_server_tls(environment)
    if settings and flags.leader_proxy_ssl_ignore_hostname:
        settings.client.context.check_hostname = False
    return settings


def server_context(path: str, password: str | None) -> ssl.SSLContext:
    """Return the server's context, with the key from the keystore at `path`.

    Raises OSError, and ValueError if the password is wrong or the keystore has no key.
    """
    return read_keystore(path, password).create_context()


def client_context(path: str | None, password: str | None, *, ignore_hostname: bool) -> ssl.SSLContext:
    """Return the SSL context for requests to the leader.

    The context trusts the system's CAs, and all certificates in the keystore at `path`.
    """
    context = client_tls.create_context()
    if path is not None:
        keystore = read_keystore(path, password)
        for certificate in (*keystore.chain, *keystore.trusted):
            context.load_verify_locations(cadata=certificate.public_bytes(Encoding.PEM).decode())
    context.check_hostname = not ignore_hostname
    return context
