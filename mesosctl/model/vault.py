"""The certificates and passwords of a cluster with `secure: true`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from typing import NamedTuple

from mesosctl.frozen import frozen

OPERATOR, AGENT, MARATHON = "operator", "agent", "marathon"
"""Principals: of people and tools, of agents, of Marathon as a framework."""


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
