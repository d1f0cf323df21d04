"""Works out which ZooKeeper version a host will get, and knows which versions have defects that matter to mesosctl.

A version is a string such as "3.8.4", or "" if it is unknown.
"""

import re

from mesosctl.facts import Facts
from mesosctl.model import Cluster

NEWER_THAN_3_4_SINCE = {"debian": 12, "ubuntu": 23}
"""For each operating system, the first release whose ZooKeeper package is newer than 3.4."""
LOSES_COMMITS = "3.9.3"
"""The release in which a leader may omit transactions when it updates a returning server (ZOOKEEPER-4925)."""
OLDER_THAN_3_9_3_UNTIL = {"debian": (12,), "ubuntu": (24, 4)}
"""For each operating system, the last release whose ZooKeeper package is known to be older than 3.9.3."""


def predict_version(cluster: Cluster, facts: Facts) -> str:
    """Return the ZooKeeper version that mesosctl would install on a host, or "" if that is unknown.

    The version is known in two cases: the inventory declares a tarball with the version in its file name, or the
    operating system is so old that its package has 3.4.
    """
    if cluster.zookeeper.tarball:
        return get_tarball_version(cluster)

    os_release = parse_version(facts.os_version)
    first_newer_release = (NEWER_THAN_3_4_SINCE.get(facts.os_id, 0),)
    return "3.4" if os_release and os_release < first_newer_release else ""


def get_tarball_version(cluster: Cluster) -> str:
    """Return the version in the file name of `zookeeper.tarball`, or "" if there is none."""
    tarball = cluster.zookeeper.tarball
    match = re.search(r"zookeeper-(3\.\d+\.\d+)", tarball.location.rpartition("/")[2]) if tarball else None
    return match[1] if match else ""


def needs_no_snapshot(version: str) -> bool:
    """Whether this release starts from a transaction log alone, and may run for months without writing a snapshot."""
    return parse_version(version)[:2] == (3, 4)


def stalls_with_new_members(version: str) -> bool:
    """Whether this release has the bug ZOOKEEPER-3829: after a rolling change of members, the leader may commit
    nothing.
    """
    release = parse_version(version)
    return (3, 5) <= release < (3, 5, 9) or (3, 6) <= release < (3, 6, 2)


def parse_version(version: str) -> tuple[int, ...]:
    """Return the first three numbers in a version. The result is () for "", which sorts before every version."""
    return tuple(int(number) for number in re.findall(r"\d+", version)[:3])
