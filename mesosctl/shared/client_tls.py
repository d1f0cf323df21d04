"""Creates the TLS contexts for all of mesosctl's client connections, on the operator's machine and on the hosts.

Python 3.13 changed which CAs `ssl.create_default_context` accepts. This module applies curl's rules on every Python
version instead. So a CA that works for one connection works for all connections, and keeps working when a host gets a
newer Python.
"""

from __future__ import annotations

import ssl
from collections.abc import Sequence
from pathlib import Path


def create_context(*, ca_file: str | Path = "", ca_folder: str = "", ca_pem: str = "") -> ssl.SSLContext:
    """Return a context that verifies a server's certificate, its dates and its host name.

    It trusts only the given CAs, or the system's if none is given. Raises OSError if they cannot be read.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    set_ca_rules(context)

    if ca_file or ca_folder or ca_pem:
        context.load_verify_locations(cafile=ca_file or None, capath=ca_folder or None, cadata=ca_pem or None)
    else:
        context.load_default_certs()
    return context


def create_system_context(extra_cas: Sequence[str] = ()) -> ssl.SSLContext:
    """Return a verifying context that trusts the system's CAs, and also the PEM certificates in `extra_cas`.

    On a cluster's hosts, the system's CAs include the CA from the inventory's setting `proxy.ca`.
    """
    context = create_context()
    if extra_cas:
        context.load_verify_locations(cadata="".join(extra_cas))
    return context


def create_unverified_context() -> ssl.SSLContext:
    """Return a context that encrypts, but accepts any certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def set_ca_rules(context: ssl.SSLContext) -> None:
    """Make a context accept the same CAs as curl does. Also call this for a server that verifies its clients."""
    # The strict mode refuses a CA without the key usage extension, which `openssl req -x509` and many proxies omit.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT

    # A company's intermediate CA can be trusted without the root that has signed it.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
