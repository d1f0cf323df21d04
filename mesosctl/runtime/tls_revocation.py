"""Makes TLS clients refuse revoked certificates, which a file lists by their SHA-256 fingerprints, one per line.

The file is read at every handshake, so revoking a certificate needs no restart. A standard revocation list (CRL) would
not do: OpenSSL cannot replace one in a context that is in use, and issuing one needs the key of the CA.
"""

from __future__ import annotations

import hashlib
import ssl
from pathlib import Path


def refuse_revoked(context: ssl.SSLContext, path: str) -> None:
    """Make every handshake of a client's context fail if the file at `path` lists the server's certificate.

    A missing file counts as empty.
    """

    def check(certificate: bytes | None) -> None:
        try:
            revoked = Path(path).read_text(errors="replace").split()
        except FileNotFoundError:
            return
        if certificate and hashlib.sha256(certificate).hexdigest() in revoked:
            raise ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, f"certificate verify failed: it is revoked in {path}")

    class CheckedObject(ssl.SSLObject):
        def do_handshake(self) -> None:
            super().do_handshake()
            check(self.getpeercert(binary_form=True))

    class CheckedSocket(ssl.SSLSocket):
        def do_handshake(self, block: bool = False) -> None:
            super().do_handshake(block)
            check(self.getpeercert(binary_form=True))

    context.sslobject_class, context.sslsocket_class = CheckedObject, CheckedSocket
