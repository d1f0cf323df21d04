"""Adjusts how Paramiko negotiates algorithms with an SSH server.

The adjustments let mesosctl connect to hardened servers, and ask for host certificates. They also improve the error for
a failed negotiation, such as when client and server share no cipher. The error then lists what each side offers, so
that the user can be told what to add to sshd_config.
"""

from paramiko import Message, Transport
from paramiko.ssh_exception import IncompatiblePeer

from mesosctl.support.frozen import frozen

CURVE25519_KEX = "curve25519-sha256"
"""The name of the Curve25519 key exchange in RFC 8731.

Paramiko knows this exchange only by its older name, which hardened servers do not offer.
"""
OLDER_CURVE25519_KEX = f"{CURVE25519_KEX}@libssh.org"
CERTIFICATE_SUFFIX = "-cert-v01@openssh.com"
"""The suffix of the algorithm names and key types that stand for certificates."""
RSA = "ssh-rsa"
RSA_SIGNATURES = ("rsa-sha2-512", "rsa-sha2-256")
"""Signature algorithms of ssh-rsa keys, without SHA-1."""


@frozen()
class Mismatch:
    """A kind of algorithm, such as ciphers, where the client's and the server's lists do not overlap."""

    keyword: str
    """The directive of sshd_config that lists the algorithms of this kind."""
    server: tuple[str, ...]
    client: tuple[str, ...]
    advised: str
    """The client's algorithm that the user should add to the server. It is chosen to weaken a hardened server least."""


class NoCommonAlgorithm(IncompatiblePeer):
    """The negotiation failed. `mismatches` lists every kind of algorithm that client and server do not share."""

    def __init__(self, mismatches: list[Mismatch]) -> None:
        super().__init__(", ".join(mismatch.keyword for mismatch in mismatches))
        self.mismatches = mismatches

    @property
    def has_only_sha1_host_keys(self) -> bool:
        """Whether the server can prove its identity only with SHA-1, which mesosctl accepts with neither client."""
        return any(set(mismatch.server) <= {RSA, "ssh-dss"} for mismatch in self.mismatches)


class NegotiatingTransport(Transport):
    """A Paramiko transport with a more capable negotiation.

    It knows Curve25519's standard name, can prefer host certificates, and explains why a negotiation has failed.
    """

    _kex_info = Transport._kex_info | {CURVE25519_KEX: Transport._kex_info[OLDER_CURVE25519_KEX]}  # type: ignore[attr-defined]
    # Paramiko's order of preference, with the standard name inserted before the older name.
    _preferred_kex = tuple(
        name
        for known in Transport._preferred_kex  # type: ignore[attr-defined]
        for name in ((CURVE25519_KEX, known) if known == OLDER_CURVE25519_KEX else (known,))
    )
    certificates_first = False
    """Whether to ask for the host's certificate rather than its plain key."""

    @property
    def preferred_keys(self) -> tuple[str, ...]:
        """The host key algorithms in order of preference.

        Certificates come first if `certificates_first` is true, and otherwise last.
        """
        names = super().preferred_keys
        # The sort key is False for the preferred kind of algorithm, and False sorts before True.
        return tuple(sorted(names, key=lambda name: name.endswith(CERTIFICATE_SUFFIX) != self.certificates_first))

    def _parse_kex_init(self, message: Message) -> None:
        try:
            super()._parse_kex_init(message)  # type: ignore[misc]
        except IncompatiblePeer:
            if mismatches := self._find_mismatches(Message(message.asbytes())):
                raise NoCommonAlgorithm(mismatches) from None
            raise

    def _find_mismatches(self, offer: Message) -> list[Mismatch]:
        """Return a `Mismatch` for each kind of algorithm where the server offers nothing that we support.

        `offer` is the server's SSH_MSG_KEXINIT (RFC 4253, 7.1). Paramiko's own check stops at the first mismatch.
        """
        # Skip the random cookie.
        offer.get_bytes(16)
        # The message has a list of ciphers for each direction. The list for server to client is skipped.
        exchanges, host_keys, ciphers, _, macs = (offer.get_list() for _ in range(5))
        # These pseudo-algorithms only announce protocol extensions.
        exchanges = [name for name in exchanges if not name.startswith(("ext-info-", "kex-strict-"))]

        kinds = (
            ("KexAlgorithms", exchanges, self.preferred_kex, CURVE25519_KEX),
            ("HostKeyAlgorithms", host_keys, self.preferred_keys, "ssh-ed25519"),
            ("Ciphers", ciphers, self.preferred_ciphers, "aes256-gcm@openssh.com"),
            ("MACs", macs, self.preferred_macs, "hmac-sha2-512-etm@openssh.com"),
        )
        return [
            Mismatch(keyword, tuple(server), tuple(client), advised)
            for keyword, server, client, advised in kinds
            if set(server).isdisjoint(client)
        ]
