"""The vault: the certificates and passwords of a cluster with `secure: true`, as immutable values.

The package `security/` creates, stores and rotates them. This module holds the data, and answers questions about it.

- An *authority* is a certificate authority (CA) that mesosctl has created for the cluster.
- A *generation* is one CA together with one set of passwords. A *rotation* replaces the generation. While it is in
  progress, the vault holds both the old and the new generation.
- A *principal* is the name under which a person or a program logs in to Mesos or Marathon.
- A *server* runs ZooKeeper, a master or Marathon, and gets secrets that a host with only an agent does not get.
- A *holder* is the name under which a certificate is filed: a host name, an `agent_principal` or an
  `ingress_principal`.
- A *control machine* is a machine on which mesosctl runs. Each has its own copy of the vault.
"""

from __future__ import annotations

import base64
import binascii
import functools
import re
from collections.abc import Iterable, Mapping
from dataclasses import field
from typing import NamedTuple

from mesosctl.support.frozen import frozen

OPERATOR, AGENT, MARATHON = "operator", "agent", "marathon"
"""The principals of people and their tools, of agents, and of Marathon when it registers as a Mesos framework."""
METRICS = "mesosctl-metrics"
"""The principal of Prometheus. A host also uses it to check the health of its own agent."""
NAMES = "mesosctl-names"
"""The principal with which the agents' hosts read the DNS names of apps."""
SEED = "seed"
"""The key in `Generation.passwords` under which a seed is stored (see `Generation.seed`).

Only a generation that was recovered from the hosts stores its seed. The others derive it.
"""

OBTAIN = (
    "run `mesosctl state export FILE` on a machine that has the current ones, and `mesosctl state import FILE` here. "
    "If no machine or backup has them: mesosctl recover secrets"
)
"""The advice in error messages for a control machine that lacks the cluster's secrets."""

OBTAIN_KEY = (
    "run `mesosctl state export FILE` on a machine that has the key, and `mesosctl state import FILE` here; once is "
    "enough until the next rotation. If no machine or backup has it: mesosctl recover secrets"
)
"""The advice in error messages for a control machine that lacks the CA's private key."""

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----([^-]*)-----END")
_CA_NAME_SUFFIX = re.compile(rb" (\d{4}-\d\d-\d\d \d\d:\d\d) [0-9a-f]{8}")
"""Matches the end of the name of a CA that `security/certificates.py` has created. The group is its creation time."""


def agent_principal(host: str) -> str:
    """Return the principal with which a host's agent registers."""
    return f"{AGENT}@{host}"


def ingress_principal(host: str) -> str:
    """Return the principal with which a host's ingress (its HTTP proxy for apps) logs in to Marathon.

    It is also the holder of the ingress' certificate.
    """
    return f"ingress@{host}"


class Authority(NamedTuple):
    """A certificate authority that mesosctl has made."""

    fingerprint: str
    made: str
    """The date and time of its creation, in UTC."""


# Cached, because all hosts usually send the same text.
@functools.lru_cache(maxsize=16)
def parse_authorities(pem: str) -> tuple[Authority, ...]:
    """Return the CAs in a PEM text that mesosctl has created, and skip all other certificates.

    The text may lack its line breaks. If any certificate is not valid base64, the result is empty.
    """
    # Imported late, because it loads OpenSSL, which `mesosctl validate` does not need.
    import hashlib

    try:
        certificates = [base64.b64decode(text) for text in _CERTIFICATE.findall(pem)]
    except (binascii.Error, ValueError):
        return ()

    authorities: list[Authority] = []
    for der in certificates:
        if name_match := _CA_NAME_SUFFIX.search(der):
            authorities.append(Authority(fingerprint=hashlib.sha256(der).hexdigest(), made=name_match[1].decode()))
    return tuple(authorities)


class Identity(NamedTuple):
    """A certificate and its private key, as PEM."""

    certificate: str
    key: str


@frozen()
class Certified:
    """A host's certificate and key, together with the keystore that Marathon needs on that host."""

    identity: Identity = field(repr=False)
    keystore: str = field(repr=False)
    """The certificate, its key and the trusted CAs for Marathon, as PKCS #12 in base64, or "" if there is no
    keystore.
    """
    names: tuple[str, ...]
    """Names and addresses that the certificate is for."""
    until: float
    """When the certificate expires, in seconds since the epoch."""


@frozen()
class Generation:
    """A CA and a set of passwords, which a rotation replaces together."""

    made: float
    """When the generation was created, in seconds since the epoch."""
    authority: Identity = field(repr=False)
    """The CA. Its key is "" if the generation was recovered from the hosts, because they never get that key."""
    passwords: Mapping[str, str] = field(repr=False, hash=False)
    """The password of each principal."""
    zookeeper: str = field(repr=False)
    """The password with which Mesos and Marathon log in to ZooKeeper. It also determines who owns their znodes."""

    @property
    def seed(self) -> str:
        """The secret from which the passwords of agents and Prometheus are derived. It is never sent to an agent.

        Because those passwords are derived, every control machine computes the same ones. They also need not be stored
        in the vault's file, from which an earlier release of mesosctl could drop them when it rewrites the file.
        """
        return self.passwords.get(SEED) or _derive_secret(self.authority.key or self.passwords[MARATHON], SEED)


class Revocation(NamedTuple):
    """A host that has left the cluster, and its certificates, which are no longer accepted."""

    host: str
    certificates: tuple[str, ...]
    """The SHA-256 fingerprints of the host's certificates."""
    # Both types are allowed, because JSON writes 0 and 0.0 differently, and the masters' files must be the same
    # whichever control machine writes them.
    exposed: int | float
    """A time, or 0 if the host never had the servers' secrets.

    The time is `Generation.made` of the newest generation when the host left. So the host may know that generation and
    all older ones.
    """


def merge_revocations(*copies: Iterable[Revocation]) -> tuple[Revocation, ...]:
    """Merge lists of revocations, keeping the order in which they first appear.

    Two revocations describe the same departure if they have the same host and share a certificate, or if neither has
    one. They are then combined. A departure that two control machines have both recorded must count only once, because
    the number of a host's revocations determines its passwords (see `Vault.derive_passwords`).
    """
    merged: list[Revocation] = []
    index_by_key: dict[tuple[str, str], int] = {}
    for revocation in (revocation for copy in copies for revocation in copy):
        # Find an earlier revocation with the same (host, certificate). "" stands for having no certificate.
        keys = [(revocation.host, certificate) for certificate in revocation.certificates or ("",)]
        index = next((index_by_key[key] for key in keys if key in index_by_key), None)
        if index is None:
            index = len(merged)
            merged.append(revocation)

        existing = merged[index]
        certificates = tuple(dict.fromkeys((*existing.certificates, *revocation.certificates)))
        merged[index] = Revocation(revocation.host, certificates, max(existing.exposed, revocation.exposed))
        index_by_key |= dict.fromkeys(keys, index)
    return tuple(merged)


class Issued(NamedTuple):
    """A certificate that was issued to a host.

    It is recorded so that it can be revoked when the host leaves, even if the host can no longer be reached.
    """

    holder: str
    """The certificate's key in `Vault.hosts`."""
    fingerprint: str
    authority: str
    """The fingerprint of the CA that was in use."""


def drop_revoked(issued: Iterable[Issued], revoked: Iterable[Revocation]) -> tuple[Issued, ...]:
    """Return the issued certificates that have not been revoked, sorted."""
    revoked_fingerprints = {certificate for revocation in revoked for certificate in revocation.certificates}
    return tuple(sorted(entry for entry in issued if entry.fingerprint not in revoked_fingerprints))


@frozen(kw_only=True)
class Held:
    """The certificates and keys that are installed on a host, as PEM. Nothing about them has been verified."""

    own: tuple[str, ...] = field(default=(), repr=False)
    """The certificate and key that each of Mesos, ZooKeeper and the node exporter has.

    These copies are equal unless their installation was interrupted.
    """
    ingress: str = field(default="", repr=False)
    keystore: str = field(default="", repr=False)
    """Marathon's keystore, in base64."""


@frozen()
class Vault:
    """All secrets of a secured cluster.

    The first generation is in use: its CA signs certificates, and clients use its passwords. Servers accept all
    generations, and the znodes that masters and Marathon create are owned by the ZooKeeper passwords of all
    generations.
    """

    generations: tuple[Generation, ...]
    hosts: Mapping[str, Certified] = field(hash=False)
    """The hosts' certificates, by holder.

    The holder is the host name for a server, and the `agent_principal` for a host with only an agent.

    A host that is filed under both names was once a server. Both certificates are kept until the next rotation, because
    the host may know the servers' secrets until then, and because a rollback needs the former certificate.
    """
    keystore: str = field(repr=False)
    """The password of Marathon's keystores."""
    rotating: bool = False
    """Whether a rotation has begun, and some hosts may still have the old generation."""
    retired: tuple[str, ...] = ()
    """The fingerprints of the authorities that rotations have replaced."""
    revoked: tuple[Revocation, ...] = ()
    issued: tuple[Issued, ...] = ()
    """The certificates that the cluster's servers have recorded as issued.

    This may be more than `hosts` has, which lacks the certificates of hosts that this machine has not yet contacted.
    """

    @property
    def holders(self) -> dict[str, None]:
        """The holders of all certificates in `hosts` and `issued`, as an ordered set."""
        return dict.fromkeys((*self.hosts, *(entry.holder for entry in self.issued)))

    def find_certificate(self, host: str) -> Certified | None:
        """Return the certificate that a host uses, or None if the vault has none for it."""
        return self.hosts.get(agent_principal(host)) or self.hosts.get(host)

    def is_confined(self, host: str) -> bool:
        """Whether a host has only ever had the secrets of its own agent."""
        holders = self.holders
        return agent_principal(host) in holders and host not in holders

    def derive_passwords(self, principal: str) -> tuple[str, ...]:
        """Return a principal's password in each generation, beginning with the generation in use.

        The principal is `METRICS`, `NAMES`, an `agent_principal` or an `ingress_principal`. The passwords also depend
        on how many hosts with the same name have been revoked. So a new host that takes the name of a removed host gets
        different passwords.
        """
        predecessors = sum(
            principal in (revocation.host, agent_principal(revocation.host)) for revocation in self.revoked
        )
        return tuple(_derive_secret(generation.seed, f"{principal} {predecessors}") for generation in self.generations)

    @property
    def exposed_to(self) -> tuple[str, ...]:
        """The hosts that are no longer servers, but may know servers' secrets that are still valid.

        These hosts now run only an agent, or have been removed.
        """
        oldest = min(generation.made for generation in self.generations)
        holders = self.holders
        former_servers = [name for name in holders if agent_principal(name) in holders]
        removed_servers = [revocation.host for revocation in self.revoked if revocation.exposed >= oldest]
        return tuple(dict.fromkeys((*former_servers, *removed_servers)))

    @property
    def newest(self) -> Generation:
        return max(self.generations, key=lambda generation: generation.made)

    @property
    def is_recovering(self) -> bool:
        """Whether a rotation is replacing an authority whose key is lost."""
        return not self.generations[0].authority.key and bool(self.newest.authority.key)

    @property
    def signer(self) -> Identity | None:
        """The authority that issues certificates; None if this machine lacks its key."""
        candidates = (self.generations[0].authority, self.newest.authority)
        return next((authority for authority in candidates if authority.key), None)

    @property
    def authorities(self) -> tuple[Authority, ...]:
        return parse_authorities(self.trusted)

    @property
    def passwords(self) -> Mapping[str, str]:
        """The passwords of the generation in use, by principal."""
        return self.generations[0].passwords

    @property
    def zookeeper(self) -> str:
        """The password for ZooKeeper that is in use."""
        return self.generations[0].zookeeper

    @property
    def trusted(self) -> str:
        """The certificates of all authorities, as PEM."""
        return "".join(generation.authority.certificate for generation in self.generations)


@functools.lru_cache(maxsize=8192)
def fingerprint(certificate: str) -> str:
    """Return the SHA-256 fingerprint of a certificate that is given as PEM."""
    import hashlib

    return hashlib.sha256(base64.b64decode("".join(_CERTIFICATE.findall(certificate)))).hexdigest()


def _derive_secret(secret: str, purpose: str) -> str:
    """Derive a password or a seed from `secret` with HMAC-SHA256. Each `purpose` gives a different result."""
    import hmac

    return base64.urlsafe_b64encode(hmac.digest(secret.encode(), purpose.encode(), "sha256")[:24]).decode()
