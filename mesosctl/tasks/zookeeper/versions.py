"""Which release of ZooKeeper a host will run, and what is known to be wrong with it."""

from __future__ import annotations

import re

from mesosctl.facts import Facts
from mesosctl.model import Cluster

PACKAGED_SINCE = {"debian": 12, "ubuntu": 23}
"""The first release of each system whose package is not ZooKeeper 3.4."""


def declared(cluster: Cluster, facts: Facts) -> str:
    """The version that the inventory installs on a host; "" unless the tarball's name or an old system tells it."""
    if cluster.zookeeper.tarball:
        return of_tarball(cluster)
    return "3.4" if () < numbers(facts.os_version) < (PACKAGED_SINCE.get(facts.os_id, 0),) else ""


def of_tarball(cluster: Cluster) -> str:
    """The version in the name of `zookeeper.tarball`, or ""."""
    tarball = cluster.zookeeper.tarball
    match = re.search(r"zookeeper-(3\.\d+\.\d+)", tarball.location.rpartition("/")[2]) if tarball else None
    return match[1] if match else ""


def needs_no_snapshot(version: str) -> bool:
    """Whether this release starts from a transaction log alone, and may run for months without writing a snapshot."""
    return numbers(version)[:2] == (3, 4)


def stalls_with_new_members(version: str) -> bool:
    """Whether this release has ZOOKEEPER-3829: after a rolling change of members, the leader may commit nothing."""
    release = numbers(version)
    return (3, 5) <= release < (3, 5, 9) or (3, 6) <= release < (3, 6, 2)


def numbers(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", version)[:3])
