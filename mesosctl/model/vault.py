"""The vault: the certificates and passwords of a cluster with `secure: true`, as immutable values.

The package `security/` creates, stores and rotates these secrets. This module holds the data, and answers questions
about it. Every machine on which an operator runs mesosctl has its own copy of the vault.

A *rotation* replaces the vault's `Generation`. While a rotation is in progress, the vault holds both the old and the
new generation.

Servers get secrets that are valid in the whole cluster. A host with only an agent gets only secrets of its own.
"""

import base64
import binascii
import functools
import re
from collections.abc import Iterable, Mapping
from dataclasses import field
from typing import NamedTuple
lazy import hashlib
lazy import hmac

from mesosctl.support.frozen import frozen

OPERATOR, AGENT, MARATHON = "operator", "agent", "marathon"
"""The principals (login names) of people and their tools, of agents, and of Marathon as a Mesos framework."""
METRICS = "mesosctl-metrics"
"""The principal of Prometheus. A host also uses it to check the health of its own agent."""
NAMES = "mesosctl-names"
"""The principal with which the agents' hosts read the DNS names of apps."""
SEED = "seed"
"""The key under which `Generation.passwords` may store the *seed*, from which further passwords are derived.

Normally the seed is computed from the CA's private key, and is not stored. But if the vault was lost and has been
recovered from the hosts, that key is gone. Only such a recovered generation stores its seed.
"""

OBTAIN_SECRETS_ADVICE = (
    "run `mesosctl state export FILE` on a machine that has the current ones, and `mesosctl state import FILE` here. "
    "If no machine or backup has them: mesosctl recover secrets"
)
"""The advice in error messages if this machine lacks the cluster's secrets."""

OBTAIN_CA_KEY_ADVICE = (
    "run `mesosctl state export FILE` on a machine that has the key, and `mesosctl state import FILE` here; once is "
    "enough until the next rotation. If no machine or backup has it: mesosctl recover secrets"
)
"""The advice in error messages if this machine lacks the CA's private key."""

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----([^-]*)-----END")
_CA_NAME_SUFFIX = re.compile(rb" (\d{4}-\d\d-\d\d \d\d:\d\d) [0-9a-f]{8}")
"""Matches the end of the name of a CA that `security/certificates.py` has created. The group is its creation time."""


def agent_principal(host: str) -> str:
    """Return the principal with which a host's agent registers."""
    return f"{AGENT}@{host}"


def framework_key(name: str) -> str:
    """Return the key under which `Generation.passwords` may store the password of one of the `frameworks`."""
    return f"framework:{name}"


def ingress_principal(host: str) -> str:
    """Return the principal with which a host's ingress (its HTTP proxy for apps) logs in to Marathon.

    The ingress' certificate is stored under this name too.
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
    """Return the CAs in a PEM text, skipping every certificate that is not a CA created by mesosctl.

    The text may lack its line breaks. If any certificate is not valid base64, the result is empty.
    """
    try:
        certificates = [base64.b64decode(text) for text in _CERTIFICATE.findall(pem)]
    except binascii.Error, ValueError:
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
class HostCertificate:
    """A host's certificate and key, together with the keystore that Marathon needs on that host."""

    identity: Identity = field(repr=False)
    keystore: str = field(repr=False)
    """Marathon's PKCS #12 keystore in base64, or "". It contains the certificate, its key and the trusted CAs."""
    names: tuple[str, ...]
    """Names and addresses that the certificate is for."""
    until: float
    """When the certificate expires, in seconds since the epoch."""


@frozen()
class Generation:
    """A CA and a set of passwords, which a rotation replaces together.

    A *rotation* has three steps: the hosts first trust the new generation too, then use it, and finally drop the old.
    """

    made: float
    """When the generation was created, in seconds since the epoch."""
    authority: Identity = field(repr=False)
    """The CA's certificate and private key.

    Hosts never get the private key, so the key is "" in a generation that was recovered from the hosts.
    """
    passwords: Mapping[str, str] = field(repr=False, hash=False)
    """The password of each principal."""
    zookeeper: str = field(repr=False)
    """The password with which Mesos and Marathon log in to ZooKeeper.

    The znodes that they create belong to the login with this password.
    """

    @property
    def seed(self) -> str:
        """The secret from which the passwords of agents and Prometheus are derived. It is never sent to an agent.

        Because the passwords are derived, every operator's machine computes the same ones.
        """
        # Without a stored seed, use the CA's private key. If that key is lost too, use Marathon's password.
        return self.passwords.get(SEED) or _derive_secret(self.authority.key or self.passwords[MARATHON], SEED)


class Revocation(NamedTuple):
    """A host that has left the cluster, and its certificates, which are no longer accepted."""

    host: str
    """The host's name. If only the host's ingress is revoked, this is its `ingress_principal`."""
    certificates: tuple[str, ...]
    """The SHA-256 fingerprints of the host's certificates."""
    # The type is not just `float`, because JSON writes 0 and 0.0 differently. This value ends up in files on the
    # masters, and those files must be identical whichever machine writes them.
    exposed: int | float
    """Shows which server secrets the host may still know. It is 0 if the host never was a server.

    Otherwise it is the creation time (`Generation.made`) of the generation that was newest when the host left. The host
    may know the secrets of that generation and of older generations.
    """


def merge_revocations(*copies: Iterable[Revocation]) -> tuple[Revocation, ...]:
    """Merge lists of revocations, keeping the order in which they first appear.

    Several lists may record that the same host has left. Two revocations are combined if they name the same host, and
    either share a certificate or both have no certificates. Duplicates must not remain, because
    `Vault.derive_passwords` counts how often a host name has been revoked. A wrong count would give wrong passwords.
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


class IssuedCertificate(NamedTuple):
    """A certificate that was issued to a host.

    It is recorded so that it can be revoked when the host leaves, even if the host can no longer be reached.
    """

    holder: str
    """The name under which `Vault.hosts` stores the certificate."""
    fingerprint: str
    authority: str
    """The fingerprint of the CA that was in use when the certificate was issued."""


def drop_revoked(issued: Iterable[IssuedCertificate], revoked: Iterable[Revocation]) -> tuple[IssuedCertificate, ...]:
    """Return the issued certificates that have not been revoked, sorted."""
    revoked_fingerprints = {certificate for revocation in revoked for certificate in revocation.certificates}
    return tuple(sorted(entry for entry in issued if entry.fingerprint not in revoked_fingerprints))


@frozen(kw_only=True)
class InstalledCertificates:
    """The certificates and keys that are installed on a host, as PEM. Nothing about them has been verified."""

    own: tuple[str, ...] = field(default=(), repr=False)
    """The host's own certificate and key, once for each program that has a copy: Mesos, ZooKeeper, the node exporter.

    The copies are equal unless their installation was interrupted.
    """
    ingress: str = field(default="", repr=False)
    keystore: str = field(default="", repr=False)
    """Marathon's keystore, in base64."""


@frozen()
class Vault:
    """The certificates and passwords of a secured cluster.

    The first generation is the one in use: its CA signs certificates, and clients use its passwords. Servers accept the
    certificates and passwords of all generations. Likewise, the ZooKeeper password of every generation gives access to
    the znodes that masters and Marathon create.
    """

    generations: tuple[Generation, ...]
    hosts: Mapping[str, HostCertificate] = field(hash=False)
    """The hosts' certificates. Each key of this mapping is called the certificate's *holder*.

    A server's holder is the host's name, such as `m1`. A host with only an agent has a holder such as `agent@a1`. An
    ingress has a holder such as `ingress@m1`.

    If both `m1` and `agent@m1` are present, the host was once a server and is now only an agent. The server certificate
    is kept until the next rotation, for two reasons. Its presence shows that the host may still know the servers'
    secrets. And a rollback would need that certificate.
    """
    keystore: str = field(repr=False)
    """The password of Marathon's keystores."""
    rotating: bool = False
    """Whether a rotation has begun, and some hosts may still have the old generation."""
    retired: tuple[str, ...] = ()
    """The fingerprints of the authorities that rotations have replaced."""
    revoked: tuple[Revocation, ...] = ()
    issued: tuple[IssuedCertificate, ...] = ()
    """All certificates that were issued, according to the list that the cluster's servers keep.

    The list may be longer than `hosts`, because this machine may not have contacted every host yet.
    """

    @property
    def holders(self) -> dict[str, None]:
        """The holders of all certificates in `hosts` and `issued`, as an ordered set."""
        return dict.fromkeys((*self.hosts, *(entry.holder for entry in self.issued)))

    def find_certificate(self, host: str) -> HostCertificate | None:
        """Return the certificate that a host uses, or None if the vault has none for it."""
        return self.hosts.get(agent_principal(host)) or self.hosts.get(host)

    def was_never_server(self, host: str) -> bool:
        """Whether a host has always been only an agent, and so has never had the servers' secrets."""
        holders = self.holders
        return agent_principal(host) in holders and host not in holders

    def derive_passwords(self, principal: str) -> tuple[str, ...]:
        """Return a principal's password in each generation, beginning with the generation in use.

        The principal belongs either to a service, such as `METRICS`, or to one host's agent or ingress. A host's
        passwords also depend on how many hosts with the same name have been revoked. So a new host that takes the name
        of a removed host gets different passwords.
        """
        times_revoked = sum(
            principal in (revocation.host, agent_principal(revocation.host)) for revocation in self.revoked
        )
        return tuple(_derive_secret(generation.seed, f"{principal} {times_revoked}") for generation in self.generations)

    def get_framework_password(self, name: str) -> str:
        """Return the generated password of one of the inventory's `frameworks`.

        It is derived, so all operators' machines agree on it from the moment that the framework is declared. A rotation
        must keep it, and therefore stores it in the new generation.
        """
        key = framework_key(name)
        return self.newest.passwords.get(key) or _derive_secret(self.newest.seed, key)

    @property
    def exposed_to(self) -> tuple[str, ...]:
        """The hosts that are no longer servers, but may know server secrets that are still valid.

        These hosts now run only an agent, or have been removed.
        """
        oldest = min(generation.made for generation in self.generations)
        holders = self.holders
        # A host that holds both `NAME` and `agent@NAME` was once a server. A removed server counts only if it may know
        # a generation that is still in the vault.
        former_servers = [name for name in holders if agent_principal(name) in holders]
        removed_servers = [revocation.host for revocation in self.revoked if revocation.exposed >= oldest]
        return tuple(dict.fromkeys((*former_servers, *removed_servers)))

    @property
    def newest(self) -> Generation:
        return max(self.generations, key=lambda generation: generation.made)

    @property
    def is_recovering(self) -> bool:
        """Whether a rotation is replacing a CA whose private key is lost."""
        return not self.generations[0].authority.key and bool(self.newest.authority.key)

    @property
    def signer(self) -> Identity | None:
        """The CA that signs new certificates, or None if this machine has the private key of neither candidate.

        The first candidate is the CA in use. If its key is lost, the newest CA signs instead.
        """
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
        """The certificates of the CAs of all generations, as PEM."""
        return "".join(generation.authority.certificate for generation in self.generations)


@functools.lru_cache(maxsize=8192)
def fingerprint(certificate: str) -> str:
    """Return the SHA-256 fingerprint of a certificate that is given as PEM."""
    return hashlib.sha256(base64.b64decode("".join(_CERTIFICATE.findall(certificate)))).hexdigest()


def _derive_secret(secret: str, purpose: str) -> str:
    """Derive a password or a seed from `secret` with HMAC-SHA256. Each `purpose` gives a different result."""
    return base64.urlsafe_b64encode(hmac.digest(secret.encode(), purpose.encode(), "sha256")[:24]).decode()
