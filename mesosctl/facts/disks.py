"""Facts about the data disks that the inventory declares for a Mesos agent.

`facts/disks.sh` collects them on the host. `mesosctl.engine.gather` calls `variables` for that script's input, and
`read` to parse its output.
"""

from collections.abc import Mapping

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, DiskType, Host, Role
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class DiskFacts:
    """The facts about one disk's directory, which need not exist yet."""

    size: int = 0
    """The size in MB of the file system that the directory is, or will be, on."""
    is_mounted: bool = False
    """Whether the directory is a mount point."""
    foreign: tuple[str, ...] = ()
    """The names of the first few files that someone else has put on the disk.

    They are listed only for a disk of the type `mount` that the agent has not used before.
    """


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/disks.sh` reads."""
    agent = cluster.agent(host)
    disks = agent.disks if host.has(Role.AGENT) else ()
    return {
        "disk_work_dir": agent.work_dir if disks else "",
        "disk_paths": "\n".join(disk.path for disk in disks),
        "disk_mounts": "\n".join(disk.path for disk in disks if disk.type is DiskType.MOUNT),
    }


def read(answer: PrintedValues) -> Mapping[str, DiskFacts]:
    """Return the facts of each disk and of the agent's work_dir, by path, or {} if the agent has no data disks."""
    disks = {}
    for line in answer.all("disk_size"):
        blocks, block_size, path = line.split(" ", 2)
        entries = (entry.rpartition("/") for entry in answer.all("disk_entry"))
        disks[path] = DiskFacts(
            size=int(blocks) * int(block_size) // 2**20,
            is_mounted=path in answer.all("disk_mounted"),
            foreign=tuple(name for folder, _, name in entries if folder == path),
        )
    return disks
