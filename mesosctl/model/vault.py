"""The certificates and passwords of a cluster with `secure: true`."""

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
"""Principals: of people and tools, of agents, of Marathon as a framework."""
METRICS = "mesosctl-metrics"
"""The principal of Prometheus, and of a host that asks its own agent whether it works."""
NAMES = "mesosctl-names"
"""The login with which the hosts of all agents read the names of apps."""
SEED = "seed"
"""The key of `Generation.passwords` under which a recovered generation keeps its seed."""

OBTAIN = (
    "run `mesosctl state export FILE` on a machine that has the current ones, and `mesosctl state import FILE` here. "
    "If no machine or backup has them: mesosctl recover secrets"
)
"""How a control machine gets the secrets of a cluster."""

OBTAIN_KEY = (
    "run `mesosctl state export FILE` on a machine that has the key, and `mesosctl state import FILE` here; once is "
    "enough until the next rotation. If no machine or backup has it: mesosctl recover secrets"
)
"""How a control machine gets the key of the certificate authority."""

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----([^-]*)-----END")
_MADE = re.compile(rb" (\d{4}-\d\d-\d\d \d\d:\d\d) [0-9a-f]{8}")
"""The end of the name that `security.certificates.authority` gives an authority."""


def agent_principal(host: str) -> str:
    """The principal with which a host's agent registers."""
    return f"{AGENT}@{host}"


def ingress_principal(host: str) -> str:
    """The login of a host's ingress at Marathon, and the key of its certificate in `Vault.hosts`."""
    return f"ingress@{host}"


class Authority(NamedTuple):
    """A certificate authority that mesosctl has made."""

    fingerprint: str
    made: str
    """Date and time, in UTC."""


@functools.lru_cache(maxsize=16)  # all hosts have the same
def authorities(pem: str) -> tuple[Authority, ...]:
    """The authorities among some certificates that mesosctl has made. Line breaks may be missing."""
    import hashlib  # only here: it loads OpenSSL, which `validate` does not need

    try:
        certificates = [base64.b64decode(text) for text in _CERTIFICATE.findall(pem)]
    except (binascii.Error, ValueError):
        return ()
    return tuple(
        Authority(hashlib.sha256(der).hexdigest(), made[1].decode())
        for der in certificates
        if (made := _MADE.search(der))
    )


class Identity(NamedTuple):
    """A certificate and its private key, as PEM."""

    certificate: str
    key: str


@frozen()
class Certified:
    """The certificate of a host, and what its Marathon needs of it."""

    identity: Identity = field(repr=False)
    keystore: str = field(repr=False)
    """The same for Marathon, with the authorities that it trusts: PKCS #12 in base64; "" if the host has none."""
    names: tuple[str, ...]
    """Names and addresses that the certificate is for."""
    until: float
    """When it ends, in seconds since the epoch."""


@frozen()
class Generation:
    """What a rotation replaces."""

    made: float
    """In seconds since the epoch."""
    authority: Identity = field(repr=False)
    """Its key is "" if the generation was read from the hosts, which never have it."""
    passwords: Mapping[str, str] = field(repr=False, hash=False)
    """By principal."""
    zookeeper: str = field(repr=False)
    """The password with which Mesos and Marathon log in to ZooKeeper. Their data belong to it."""

    @property
    def seed(self) -> str:
        """The secret from which the passwords of agents and Prometheus are derived. No agent has ever had it.

        Deriving them gives every control machine the same ones, and leaves nothing that an earlier release could drop
        when it rewrites the file.
        """
        return self.passwords.get(SEED) or _derive(self.authority.key or self.passwords[MARATHON], SEED)


class Revocation(NamedTuple):
    """A host that has left the cluster."""

    host: str
    certificates: tuple[str, ...]
    """Their SHA-256 fingerprints."""
    exposed: int | float  # JSON keeps them apart, and the masters' files must not change with the machine
    """`Generation.made` of the newest generation if the host had the secrets of servers, otherwise 0."""


def merge_revocations(*copies: Iterable[Revocation]) -> tuple[Revocation, ...]:
    """All revocations, in their order. Their number decides a host's passwords, so a departure that two machines have
    noted counts once."""
    merged: list[Revocation] = []
    places: dict[tuple[str, str], int] = {}
    for gone in (gone for copy in copies for gone in copy):
        keys = [(gone.host, certificate) for certificate in gone.certificates or ("",)]
        place = next((places[key] for key in keys if key in places), len(merged))
        if place == len(merged):
            merged.append(gone)
        known = merged[place]
        certificates = tuple(dict.fromkeys((*known.certificates, *gone.certificates)))
        merged[place] = Revocation(gone.host, certificates, max(known.exposed, gone.exposed))
        places |= dict.fromkeys(keys, place)
    return tuple(merged)


class Issued(NamedTuple):
    """A certificate that a host may have. It is revoked when the host leaves, even if nobody can ask the host."""

    holder: str
    """Its key in `Vault.hosts`."""
    fingerprint: str
    authority: str
    """The fingerprint of the authority that was in use."""


def unrevoked(issued: Iterable[Issued], revoked: Iterable[Revocation]) -> tuple[Issued, ...]:
    ended = {certificate for gone in revoked for certificate in gone.certificates}
    return tuple(sorted(entry for entry in issued if entry.fingerprint not in ended))


@frozen(kw_only=True)
class Held:
    """The certificates and keys that are installed on a host, as PEM. Nothing about them has been verified."""

    own: tuple[str, ...] = field(default=(), repr=False)
    """Those of Mesos, ZooKeeper and the node exporter, which are the same unless a run was interrupted."""
    ingress: str = field(default="", repr=False)
    keystore: str = field(default="", repr=False)
    """Marathon's, in base64."""


@frozen()
class Vault:
    """All secrets of a secured cluster.

    The first generation is in use: its authority signs certificates, and clients use its passwords. Servers accept all
    generations, and what masters and Marathons make in ZooKeeper belongs to the passwords of all.
    """

    generations: tuple[Generation, ...]
    hosts: Mapping[str, Certified] = field(hash=False)
    """A server's certificate under the host's name, that of an agent-only host under its `agent_principal`. A host with
    both once had the secrets of servers. That lasts until a rotation, and a rollback needs the former certificate."""
    keystore: str = field(repr=False)
    """The password of Marathon's keystores."""
    rotating: bool = False
    """A rotation has begun, and not all hosts are known to have forgotten the old generation."""
    retired: tuple[str, ...] = ()
    """The fingerprints of the authorities that rotations have replaced."""
    revoked: tuple[Revocation, ...] = ()
    issued: tuple[Issued, ...] = ()
    """From the cluster's record. `hosts` lacks those of hosts that this machine has not asked yet."""

    @property
    def holders(self) -> dict[str, None]:
        """Everyone who has a certificate, as an ordered set."""
        return dict.fromkeys((*self.hosts, *(entry.holder for entry in self.issued)))

    def certified(self, host: str) -> Certified | None:
        """The certificate that a host uses."""
        return self.hosts.get(agent_principal(host)) or self.hosts.get(host)

    def is_confined(self, host: str) -> bool:
        """Whether a host has only ever had the secrets of its own agent."""
        holders = self.holders
        return agent_principal(host) in holders and host not in holders

    def derived_passwords(self, principal: str) -> tuple[str, ...]:
        """Those of `METRICS`, `NAMES`, an `agent_principal` or an `ingress_principal` in all generations, the one in
        use first. A host that takes the name of a removed one gets others."""
        predecessors = sum(principal in (gone.host, agent_principal(gone.host)) for gone in self.revoked)
        return tuple(_derive(generation.seed, f"{principal} {predecessors}") for generation in self.generations)

    @property
    def exposed_to(self) -> tuple[str, ...]:
        """The agent-only hosts and the removed hosts that once had secrets of servers which are still valid."""
        oldest = min(generation.made for generation in self.generations)
        holders = self.holders
        agents = (name for name in holders if agent_principal(name) in holders)
        return tuple(dict.fromkeys((*agents, *(gone.host for gone in self.revoked if gone.exposed >= oldest))))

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
        return authorities(self.trusted)

    @property
    def passwords(self) -> Mapping[str, str]:
        """Those in use."""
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
    """The SHA-256 of a certificate that is given as PEM."""
    import hashlib

    return hashlib.sha256(base64.b64decode("".join(_CERTIFICATE.findall(certificate)))).hexdigest()


def _derive(secret: str, purpose: str) -> str:
    import hmac

    return base64.urlsafe_b64encode(hmac.digest(secret.encode(), purpose.encode(), "sha256")[:24]).decode()
