"""The algorithms that mesosctl offers to an SSH server, and what each side lacks if they have none in common."""

from __future__ import annotations

from paramiko import Message, Transport
from paramiko.ssh_exception import IncompatiblePeer

from mesosctl.support.frozen import frozen

CURVE = "curve25519-sha256"
"""The name in RFC 8731. Paramiko has this key exchange only under its older name, which hardened servers leave out."""
OLDER_CURVE = f"{CURVE}@libssh.org"
CERTIFICATE = "-cert-v01@openssh.com"
"""The ending of the algorithms and key types of certificates."""


@frozen()
class Mismatch:
    """A kind of algorithm of which the two sides share none."""

    keyword: str
    """The directive of sshd_config that lists them."""
    server: tuple[str, ...]
    client: tuple[str, ...]
    advised: str
    """The client's algorithm that a hardened server can add at the least cost."""


class NoCommonAlgorithm(IncompatiblePeer):
    def __init__(self, mismatches: list[Mismatch]) -> None:
        super().__init__(", ".join(mismatch.keyword for mismatch in mismatches))
        self.mismatches = mismatches


class NegotiatingTransport(Transport):
    """Adds to Paramiko the standard name of Curve25519, host certificates, and the details of a failure."""

    _kex_info = Transport._kex_info | {CURVE: Transport._kex_info[OLDER_CURVE]}  # type: ignore[attr-defined]
    _preferred_kex = tuple(
        name
        for known in Transport._preferred_kex  # type: ignore[attr-defined]
        for name in ((CURVE, known) if known == OLDER_CURVE else (known,))
    )
    certificates_first = False
    """Ask for the host's certificate rather than its plain key."""

    @property
    def preferred_keys(self) -> tuple[str, ...]:
        names = super().preferred_keys
        return tuple(sorted(names, key=lambda name: name.endswith(CERTIFICATE) != self.certificates_first))

    def _parse_kex_init(self, message: Message) -> None:
        try:
            super()._parse_kex_init(message)  # type: ignore[misc]
        except IncompatiblePeer:
            if mismatches := self._mismatches(Message(message.asbytes())):
                raise NoCommonAlgorithm(mismatches) from None
            raise

    def _mismatches(self, offer: Message) -> list[Mismatch]:
        """Compare the server's SSH_MSG_KEXINIT (RFC 4253, 7.1) with ours. Paramiko stops at the first mismatch."""
        offer.get_bytes(16)
        exchanges, host_keys, ciphers, _, macs = (offer.get_list() for _ in range(5))
        exchanges = [name for name in exchanges if not name.startswith(("ext-info-", "kex-strict-"))]
        kinds = (
            ("KexAlgorithms", exchanges, self.preferred_kex, CURVE),
            ("HostKeyAlgorithms", host_keys, self.preferred_keys, "ssh-ed25519"),
            ("Ciphers", ciphers, self.preferred_ciphers, "aes256-gcm@openssh.com"),
            ("MACs", macs, self.preferred_macs, "hmac-sha2-512-etm@openssh.com"),
        )
        return [
            Mismatch(keyword, tuple(server), tuple(client), advised)
            for keyword, server, client, advised in kinds
            if set(server).isdisjoint(client)
        ]
