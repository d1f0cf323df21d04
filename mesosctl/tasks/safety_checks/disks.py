"""Refuses an agent's data disks if they are not as the inventory declares, or hold somebody else's files.

Mesos has two types of data disks. A PATH disk is an ordinary directory. Its content is left to another safety check,
`ownership`. A MOUNT disk cannot be shared: a task gets the whole file system as its volume, and everything on it is
deleted with that volume.
"""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.disks import DiskFacts
from mesosctl.model import Cluster, Disk, DiskType, Role
from mesosctl.problems import Problem
from mesosctl.support.text import list_some, quoted_if_unprintable


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each unusable data disk."""
    for host in cluster.with_role(Role.AGENT):
        present = facts[host.name].disks if host.name in facts else {}
        for disk in cluster.agent(host).disks:
            if disk.path in present:
                yield from _check_disk(host.name, disk, present[disk.path])


def _check_disk(host: str, disk: Disk, disk_facts: DiskFacts) -> Iterator[Problem]:
    """Yield a refusal if a disk is not mounted, has files that the agent did not write, or is smaller than declared."""
    if disk.type is DiskType.MOUNT and not disk_facts.is_mounted:
        yield Problem(
            "disk-not-mounted",
            (host,),
            f"no file system is mounted at the disk {disk.path}, so its volume would be written to the parent file "
            "system",
            "mount it, and add it to /etc/fstab; for a plain directory, set `type: path` and a `size`",
        )
    elif disk_facts.foreign:
        names = list_some([quoted_if_unprintable(name) for name in sorted(disk_facts.foreign)], "or more")
        yield Problem(
            "disk-foreign",
            (host,),
            f"the disk {disk.path} has files that the agent did not write: {names}. A task could read them, and they "
            "would be deleted with its volume",
            f"move them away, or declare a directory such as {disk.path}/mesos with `type: path`",
        )
    elif disk.size and disk.size > disk_facts.size:
        yield Problem(
            "disk-size",
            (host,),
            f"the disk {disk.path} is declared with {disk.size} MB, but its file system has {disk_facts.size} MB",
            "correct `size`, or mount the intended file system",
        )
