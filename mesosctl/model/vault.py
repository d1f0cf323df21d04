"""The certificates and passwords of a cluster with `secure: true`."""

from __future__ import annotations

import base64
import binascii
import functools
import re
from collections.abc import Mapping
from dataclasses import field
from typing import NamedTuple

from mesosctl.frozen import frozen

OPERATOR, AGENT, MARATHON = "operator", "agent", "marathon"
"""Principals: of people and tools, of agents, of Marathon as a framework."""

OBTAIN = (
    "run `mesosctl state export FILE` on a machine that has the current ones, and `mesosctl state import FILE` here. "
    "If no machine or backup has them: mesosctl recover secrets"
)
"""How a control machine gets the secrets of a cluster."""

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----([^-]*)-----END")
_MADE = re.compile(rb" (\d{4}-\d\d-\d\d \d\d:\d\d) [0-9a-f]{8}")
"""The end of the name that `security.certificates.authority` gives an authority."""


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
    """Its key is "" if the generation was recovered from the hosts, which never have it."""
    passwords: Mapping[str, str] = field(repr=False, hash=False)
    """By principal."""
    zookeeper: str = field(repr=False)
    """The password with which Mesos and Marathon log in to ZooKeeper. Their data belong to it."""


@frozen()
class Vault:
    """All secrets of a secured cluster.

    The first generation is in use: its authority signs certificates, and clients use its passwords. Servers accept all
    generations, and what masters and Marathons make in ZooKeeper belongs to the passwords of all.
    """

    generations: tuple[Generation, ...]
    hosts: Mapping[str, Certified] = field(hash=False)
    keystore: str = field(repr=False)
    """The password of Marathon's keystores."""
    rotating: bool = False
    """A rotation has begun, and not all hosts are known to have forgotten the old generation."""
    retired: tuple[str, ...] = ()
    """The fingerprints of the authorities that rotations have replaced."""

    @property
    def newest(self) -> Generation:
        return max(self.generations, key=lambda generation: generation.made)

    @property
    def is_recovering(self) -> bool:
        """Whether the generation in use was read from the hosts."""
        return not self.generations[0].authority.key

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
        return "".join(each.authority.certificate for each in self.generations)
