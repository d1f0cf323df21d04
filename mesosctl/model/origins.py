"""Which parts of a cluster its inventory does not spell out, and where they come from instead."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from mesosctl.model.addresses import ClusterAddress
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list


@frozen(kw_only=True)
class LeftOut:
    """A default that the cluster, or some of its hosts, cannot have."""

    key: str
    reason: str
    hosts: tuple[str, ...] = ()
    """Empty if no host has it."""


@frozen(kw_only=True)
class ZooKeeperIds:
    """The ids that an ensemble has given out."""

    servers: tuple[tuple[int, str], ...] = ()
    """Each id with the address of its server. Empty if the inventory has the ids."""
    retired: tuple[int, ...] = ()
    """Those of former servers, which no other server gets."""


class Unsupported(NamedTuple):
    """A role that a host cannot have. `address` is its entry."""

    address: str
    role: str
    reason: str


@frozen(kw_only=True)
class Learned:
    """What only the hosts can tell. A run reads it from their facts; other commands use what the last run saw."""

    zookeeper: ZooKeeperIds = ZooKeeperIds()
    unsupported: tuple[Unsupported, ...] = ()
    places: tuple[ClusterAddress, ...] = ()
    ssh_ports: tuple[tuple[str, int], ...] = ()
    """The name of each host whose sshd does not listen on its `ssh.port`, with the port on which it does."""


@frozen(kw_only=True)
class Origins:
    has_lists: bool = False
    """The inventory lists its hosts by role. It then has no ZooKeeper ids: the hosts record them."""
    is_unnamed: bool = False
    """The inventory has no name yet. The first command that changes the cluster writes `Cluster.name` into it."""
    omits_selinux: bool = False
    """The inventory sets no SELinux mode. The default is then an upper limit, which turns SELinux on nowhere."""
    omits_edition: bool = False
    """The inventory has lists and names no edition of the defaults. The cluster then has the one that it records."""
    overridden: frozenset[str] = frozenset()
    """The keys of any edition that the inventory sets itself."""
    edition: frozenset[str] = frozenset()
    """The keys, as paths with dots, whose values come from the edition of the defaults."""
    missing_defaults: frozenset[str] = frozenset()
    """For an inventory without an edition, the keys that the first one would set."""
    left_out: tuple[LeftOut, ...] = ()
    learned: Learned = Learned()


def notes(left_out: Iterable[LeftOut]) -> list[str]:
    """A sentence for each reason why defaults are left out."""
    keys: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for default in left_out:
        keys.setdefault((default.reason, default.hosts), []).append(default.key)
    sentences = []
    for (reason, hosts), names in keys.items():
        where = f" on {host_list(list(hosts), 60)}" if hosts else ""
        sentences.append(f"left out{where}, because {reason}: {', '.join(names)}")
    return sentences
