"""Lets a server find out whether clients refuse its certificate because it has expired or is not valid yet.

It performs a TLS handshake in memory, between the server's own client context and its server context.
"""

from __future__ import annotations

import ssl
from contextlib import suppress

from mesosctl.runtime.tls import Tls

_OUT_OF_DATE = (9, 10)
"""OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED."""


def is_out_of_date(tls: Tls, name: str) -> bool:
    """Check whether the server's certificate, or that of its CA, has expired or is not valid yet.

    `name` is the host name or address that clients expect in the certificate. The result is always False if clients are
    not configured to verify certificates.
    """
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = tls.client.context.wrap_bio(to_client, to_server, server_hostname=name)
    server = tls.server.wrap_bio(to_server, to_client, server_side=True)

    try:
        # The certificate is in the server's first answer, or in its second if it asks for another key exchange.
        for side in (client, server, client, server, client):
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
    except ssl.SSLError as error:
        return getattr(error, "verify_code", None) in _OUT_OF_DATE
    return False
