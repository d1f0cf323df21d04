"""Verifies an SSH host certificate against the CAs in the `@cert-authority` lines of known_hosts files.

`host_keys.py` uses it for a server that has no stored key. The format is described in OpenSSH's PROTOCOL.certkeys.
"""

import base64
import time
from collections.abc import Collection

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from paramiko import Message

from mesosctl.model.known_hosts import matches_patterns


def find_certificate_flaw(blob: bytes, name: str, authorities: Collection[bytes], revoked: Collection[bytes]) -> str:
    """Return why the certificate `blob` is not valid for the server `name`, or "" if it is valid.

    The reason completes the sentence "its certificate …". `authorities` are the public keys of the trusted CAs, and
    `revoked` are revoked keys. These keys and `blob` are all in SSH's binary format.
    """
    try:
        # The library expects the text form `type base64`. The type is the blob's first field.
        certificate = serialization.load_ssh_public_identity(Message(blob).get_binary() + b" " + base64.b64encode(blob))
        if not isinstance(certificate, serialization.SSHCertificate):
            return "is a plain key"
        certificate.verify_cert_signature()
        signer_text = serialization.ssh.serialize_ssh_public_key(certificate.signature_key())
    except ValueError, InvalidSignature, UnsupportedAlgorithm:
        return "has no valid signature"

    signer = base64.b64decode(signer_text.split()[1])
    # The signature is the field after the signer's key. It begins with the name of its algorithm.
    signature = Message(blob.rpartition(signer)[2]).get_binary()
    principals = [principal.decode(errors="replace").lower() for principal in certificate.valid_principals]
    now = time.time()

    flaws = (
        (signer in revoked, "is signed by a revoked CA"),
        (signer not in authorities, "is signed by another CA"),
        (Message(signature).get_binary() == b"ssh-rsa", "is signed with SHA-1, which is no longer accepted"),
        (certificate.type is not serialization.SSHCertificateType.HOST, "is a user's certificate"),
        (bool(certificate.critical_options), "has critical options"),
        (now < certificate.valid_after, "is not valid yet"),
        (now >= certificate.valid_before, "has expired"),
        (
            bool(principals) and not matches_patterns(name.lower(), principals),
            f"is for {', '.join(principals)}, not {name}",
        ),
    )
    return next((reason for applies, reason in flaws if applies), "")
