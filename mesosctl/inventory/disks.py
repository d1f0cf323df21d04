"""Checks the data disks that an inventory gives to agents, against each other and against the services' directories.

This is one of the checks of `mesosctl.inventory.checks`. Problems are reported to the `SettingsReader`, at the line of
the disk.
"""

from collections.abc import Collection, Iterator
from pathlib import PurePosixPath

from mesosctl.model import DeclaredCluster, Disk, DiskType, Role
from mesosctl.settings.reader import KeyPath, SettingsReader

ServiceDirectory = tuple[KeyPath, str, Role]
"""A directory of a service, as (the inventory key that sets it, the directory, the role that runs the service)."""


def check_disks(
    cluster: DeclaredCluster,
    service_dirs: Collection[ServiceDirectory],
    system_dirs: Collection[str],
    volatile_dirs: Collection[str],
    reader: SettingsReader,
) -> None:
    """Report each disk of an agent that overlaps with another disk or directory, or lacks a required size.

    `system_dirs` belong to the operating system, and `volatile_dirs` are emptied by a reboot.
    """
    for host in cluster.with_role(Role.AGENT):
        agent = cluster.agent(host)
        purpose_by_path = {path: ".".join(key) for key, path, role in service_dirs if host.has(role)}
        purpose_by_path |= {agent.work_dir: "the agent's work_dir", cluster.mesos.log_dir: "mesos.log_dir"}
        purpose_by_path |= dict.fromkeys(volatile_dirs, "a directory that a reboot empties")
        for index, disk in enumerate(agent.disks):
            for message, expected in _find_disk_problems(disk, purpose_by_path, system_dirs):
                reader.report_at_path((*host.origin("disks"), str(index)), message, expected=expected)
            purpose_by_path[disk.path] = "another disk"


def _find_disk_problems(
    disk: Disk, purpose_by_path: dict[str, str], system_dirs: Collection[str]
) -> Iterator[tuple[str, str]]:
    """Yield (message, what is expected instead) for each problem of a disk.

    `purpose_by_path` maps each directory that is already in use on the host to a description of its use.
    """
    expected = "a directory that only this disk uses, such as /mnt/db"
    if disk.path in system_dirs:
        yield f"{disk.path} belongs to the operating system", expected
        return
    for path, purpose in purpose_by_path.items():
        if PurePosixPath(path).is_relative_to(disk.path) or PurePosixPath(disk.path).is_relative_to(path):
            yield f"the disk {disk.path} overlaps with {purpose}, {path}", expected
    # A disk of the type PATH is only a directory, so its size cannot be taken from its file system.
    if disk.type is DiskType.PATH and disk.size is None:
        yield f"the disk {disk.path} needs a `size`, because it may share its file system", "a size such as 200GB"
