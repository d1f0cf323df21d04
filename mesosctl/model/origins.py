"""Records which parts of a cluster its inventory does not state, and where they come from instead.

Some come from the "edition", the numbered set of defaults that the inventory's key `defaults` selects. Others are
learned from the hosts, such as their addresses and ZooKeeper ids. `Cluster.origins` holds an `Origins`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from mesosctl.model.addresses import ClusterAddress
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list


@frozen(kw_only=True)
class LeftOut:
    """A default that is not applied, because the cluster or some of its hosts cannot support it."""

    key: str
    reason: str
    hosts: tuple[str, ...] = ()
    """The hosts on which it is left out. It is empty if the default is left out in the whole cluster."""


@frozen(kw_only=True)
class ZooKeeperIds:
    """The ids that a ZooKeeper ensemble has assigned to its servers."""

    servers: tuple[tuple[int, str], ...] = ()
    """Each id with the address of its server. It is empty if the inventory sets the ids itself."""
    retired: tuple[int, ...] = ()
    """The ids of former servers, which are never reused."""


class Unsupported(NamedTuple):
    """A role that a host cannot run. `address` is the host's address as the inventory lists it."""

    address: str
    role: str
    reason: str


@frozen(kw_only=True)
class Learned:
    """The values that only the hosts can tell.

    A command that gathers the hosts' facts reads the values from these facts. Other commands use the values that the
    last such command stored.
    """

    zookeeper: ZooKeeperIds = ZooKeeperIds()
    unsupported: tuple[Unsupported, ...] = ()
    places: tuple[ClusterAddress, ...] = ()
    """The address at which the other hosts reach a host, for each host that the inventory lists by another name."""
    ssh_ports: tuple[tuple[str, int], ...] = ()
    """The name and the real SSH port of each host whose sshd does not listen on its `ssh.port`."""


@frozen(kw_only=True)
class Origins:
    """What a cluster's inventory does not state, and what has been filled in for it."""

    has_lists: bool = False
    """Whether the inventory lists its hosts by role (`masters`, `agents` …), and not under `hosts`.

    Such an inventory has no ZooKeeper ids. The hosts record them instead.
    """
    is_unnamed: bool = False
    """Whether the inventory has no name yet.

    The first command that changes the cluster then writes `Cluster.name` into the inventory.
    """
    omits_selinux: bool = False
    """Whether the inventory sets no SELinux mode. If so, SELinux stays disabled on the hosts where it is disabled."""
    omits_edition: bool = False
    """Whether the inventory lists its hosts by role, but names no edition.

    The cluster then has the edition that its servers recorded.
    """
    overridden: frozenset[str] = frozenset()
    """The keys that some edition has a default for, but that the inventory sets itself."""
    edition: frozenset[str] = frozenset()
    """The keys, as paths with dots, whose values come from the edition of the defaults."""
    missing_defaults: frozenset[str] = frozenset()
    """For an inventory without an edition, the keys that edition 1 would set."""
    left_out: tuple[LeftOut, ...] = ()
    learned: Learned = Learned()


def describe_left_out(left_out: Iterable[LeftOut]) -> list[str]:
    """Return a sentence for each reason why defaults are left out, which lists their keys."""
    keys_by_reason: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for default in left_out:
        keys_by_reason.setdefault((default.reason, default.hosts), []).append(default.key)
    sentences = []
    for (reason, hosts), keys in keys_by_reason.items():
        where = f" on {host_list(list(hosts), width=60)}" if hosts else ""
        sentences.append(f"left out{where}, because {reason}: {', '.join(keys)}")
    return sentences
