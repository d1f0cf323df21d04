"""Declares the directories that Mesos masters and agents write to: `log_dir`, `work_dir` and an agent's data disks.

The constants `*_ENTRIES` are shell patterns for what the services create in these directories. When mesosctl deletes a
service's data, it deletes only what matches these patterns. `Directory.entries` explains their forms.
"""

from pathlib import PurePosixPath
from typing import NamedTuple

from mesosctl.model import Cluster, DiskType, Host, Role
from mesosctl.resources.types import Directory
from mesosctl.shared.disk_space import COPY_PREFIX
from mesosctl.tasks.common import configuration_directory as configuration_directory
from mesosctl.tasks.common import runtime_programs

MASTER_ENTRIES: tuple[str, ...] = ("registry", "registry.lock", "registry.new", "replicated_log/")
DISK_ENTRIES = ("volumes/roles/", "volumes/trash/", "volumes/previous/", f"volumes/{COPY_PREFIX}*/")
AGENT_ENTRIES: tuple[str, ...] = (
    *("meta/", "slaves/", "containers/*/+stdout", "executor-tls.*", "volumes/rescued/"),
    *DISK_ENTRIES,
    *("provisioner/containers/", "provisioner/-"),
)
"""What an agent writes to its work_dir. Only Apache's agent writes `provisioner`; mesosctl's own agent does not."""
LOG_ENTRIES = (
    *(f"{prefix}mesos-{name}.*" for prefix in ("", "lt-") for name in ("master", "agent", "slave")),
    "marathon.log*",
)
"""The log files of Mesos and Marathon. Mesos' programs have the prefix `lt-` when they run from a libtool build."""


class _Use(NamedTuple):
    """One use of a directory by a service. Several uses may share a directory.

    `service` writes the files that match `entries` into `path`. `key` is the inventory key that sets the path, such as
    `mesos.log_dir`.
    """

    path: str
    service: str
    key: str
    entries: tuple[str, ...]


def resources(cluster: Cluster, host: Host) -> list[Directory]:
    """Return the log and data directories of the host's master and agent, or nothing if it has neither."""
    data_uses = _list_data_uses(cluster, host)
    if not data_uses:
        return []

    log_use = _Use(cluster.mesos.log_dir, data_uses[0].service, "mesos.log_dir", LOG_ENTRIES)
    has_private_logs = _should_restrict_log_dir(cluster, data_uses)

    # Several keys of the inventory may have the same path. That directory then gets the entries of all its uses.
    directories: dict[str, Directory] = {}
    for path, service, key, entries in (log_use, *data_uses):
        earlier_entries = directories[path].entries if path in directories else ()
        mode = "0750" if has_private_logs and path == log_use.path else "0755"
        directories[path] = Directory(path=path, mode=mode, service=service, key=key, entries=earlier_entries + entries)
    return list(directories.values())


def _list_data_uses(cluster: Cluster, host: Host) -> list[_Use]:
    """Return the uses of the work directories and data disks on a host."""
    uses = []
    if host.has(Role.MASTER):
        service = runtime_programs.MASTER.service
        uses.append(_Use(cluster.mesos.master.work_dir, service, "mesos.master.work_dir", MASTER_ENTRIES))

    if host.has(Role.AGENT):
        agent = cluster.agent(host)
        service = runtime_programs.AGENT.service
        # A host may override the cluster's `work_dir`. `host.origin` returns the inventory key that applies to this
        # host, as a tuple of the key's parts.
        uses.append(_Use(agent.work_dir, service, ".".join(host.origin("work_dir")), AGENT_ENTRIES))

        # Mesos has two types of data disks, and only PATH disks are listed. A task gets a whole MOUNT disk as one
        # volume, so that disk's top directory must keep the mode and owner that the task needs.
        for disk in agent.disks:
            if disk.type is DiskType.PATH:
                uses.append(_Use(disk.path, service, ".".join(host.origin("disks")), DISK_ENTRIES))
    return uses


def _should_restrict_log_dir(cluster: Cluster, data_uses: list[_Use]) -> bool:
    """Return whether the log directory should be closed to all but its owner and group.

    The logs record what every account has done, so the hardening setting `private_directories` restricts access to the
    logs. But the directory must stay open if Mesos' programs or data are inside it, because tasks need access to both.
    """
    needed_by_tasks = [cluster.mesos.prefix, *(use.path for use in data_uses)]
    holds_only_logs = not any(PurePosixPath(path).is_relative_to(cluster.mesos.log_dir) for path in needed_by_tasks)
    return bool(cluster.hardening.private_directories) and holds_only_logs
