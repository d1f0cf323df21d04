"""Checks the directories of the services and the agents' disks."""

from collections.abc import Iterator
from pathlib import PurePosixPath

from mesosctl.errors import Severity
from mesosctl.model import DeclaredCluster, Disk, DiskType, Role
from mesosctl.model.system import VOLATILE_DIRECTORIES, is_volatile
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.tasks.sections.monitoring import Monitoring

_VITAL_DIRECTORIES = (
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/proc",
    "/root",
    "/run",
    "/sbin",
    "/sys",
    "/usr",
    "/var",
    "/var/lib",
)
"""Directories that the host itself needs.

mesosctl makes each service's user the owner of that service's directory. If a service used one of these directories,
the change of owner would break the host.
"""
_SHARED_DIRECTORIES = ("/boot", "/home", "/opt", "/tmp", "/usr/lib", "/usr/local", "/var/cache", "/var/log", "/var/tmp")
"""Other directories of the operating system. Many programs share them, so no service should use one as its own."""


def _collect_work_dirs(cluster: DeclaredCluster) -> dict[KeyPath, str]:
    """Return the work directories of the agents, each keyed by the path of the inventory key that sets it.

    An agent's setting comes from `mesos.agent`, unless a section of `host_settings` overrides it for that host.
    `host.origin(NAME)` returns the path of the key from which a host gets the setting NAME.
    """
    host_specific = {host.origin("work_dir"): host.work_dir for host in cluster.hosts if host.work_dir}
    return {("mesos", "agent", "work_dir"): cluster.mesos.agent.work_dir, **host_specific}


def check_paths(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a work directory or a ZooKeeper path that two services would share, and data that a reboot would erase."""
    master_key = ("mesos", "master", "work_dir")
    for host in cluster.with_role(Role.MASTER):
        if host.has(Role.AGENT) and cluster.mesos.master.work_dir == cluster.agent(host).work_dir:
            agent_key = host.origin("work_dir")
            message = "master and agent of one host would share their work_dir"
            reader.report_at_path(
                agent_key if reader.has_value(agent_key) else master_key, message, involved=(master_key, agent_key)
            )

    if cluster.mesos.zk_path == cluster.marathon.zk_path and cluster.with_role(Role.MARATHON):
        marathon_key = ("marathon", "zk_path")
        mesos_key = ("mesos", "zk_path")
        message = "Mesos and Marathon would share a path in ZooKeeper"
        reader.report_at_path(
            marathon_key if reader.has_value(marathon_key) else mesos_key, message, involved=(marathon_key, mesos_key)
        )

    for path, directory in (
        (master_key, cluster.mesos.master.work_dir),
        *_collect_work_dirs(cluster).items(),
        (("zookeeper", "data_dir"), cluster.zookeeper.data_dir),
        (("zookeeper", "data_log_dir"), cluster.zookeeper.data_log_dir or ""),
    ):
        if is_volatile(directory):
            message = f"{directory} is emptied by a reboot, but its contents must survive one"
            reader.report_at_path(path, message, severity=Severity.WARNING, expected="a directory such as /var/lib/…")


def _list_service_directories(cluster: DeclaredCluster) -> list[tuple[KeyPath, str, Role]]:
    """Return (key, directory, role) for each directory of a service.

    The agents' `work_dir` is not included, because it may differ from host to host.
    """
    zookeeper, mesos = cluster.zookeeper, cluster.mesos
    directories = (
        (("zookeeper", "data_dir"), zookeeper.data_dir, Role.ZOOKEEPER),
        (("zookeeper", "data_log_dir"), zookeeper.data_log_dir, Role.ZOOKEEPER),
        (("zookeeper", "log_dir"), zookeeper.log_dir, Role.ZOOKEEPER),
        (("mesos", "log_dir"), mesos.log_dir, Role.MASTER),
        (("mesos", "master", "work_dir"), mesos.master.work_dir, Role.MASTER),
        (("monitoring", "data_dir"), cluster.settings(Monitoring).data_dir, Role.MONITORING),
        (("ingress", "data_dir"), cluster.settings(Ingress).data_dir, Role.INGRESS),
        (("names", "data_dir"), cluster.names.data_dir, Role.NAMES),
    )
    return [(path, directory, role) for path, directory, role in directories if directory]


def check_disks(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report each disk of an agent that overlaps with another disk or directory, or lacks a required size."""
    if not (cluster.mesos.agent.disks or any(host.disks for host in cluster.hosts)):
        return

    service_dirs = _list_service_directories(cluster)
    for host in cluster.with_role(Role.AGENT):
        agent = cluster.agent(host)
        purpose_by_path = {path: ".".join(key) for key, path, role in service_dirs if host.has(role)}
        purpose_by_path |= {agent.work_dir: "the agent's work_dir", cluster.mesos.log_dir: "mesos.log_dir"}
        purpose_by_path |= dict.fromkeys(VOLATILE_DIRECTORIES, "a directory that a reboot empties")
        for index, disk in enumerate(agent.disks):
            for message, expected in _find_disk_problems(disk, purpose_by_path):
                reader.report_at_path((*host.origin("disks"), str(index)), message, expected=expected)
            purpose_by_path[disk.path] = "another disk"


def _find_disk_problems(disk: Disk, purpose_by_path: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Yield (message, what is expected instead) for each problem of a disk.

    `purpose_by_path` maps each directory that is already in use on the host to a description of its use.
    """
    expected = "a directory that only this disk uses, such as /mnt/db"
    if disk.path in (*_VITAL_DIRECTORIES, *_SHARED_DIRECTORIES):
        yield f"{disk.path} belongs to the operating system", expected
        return
    for path, purpose in purpose_by_path.items():
        if PurePosixPath(path).is_relative_to(disk.path) or PurePosixPath(disk.path).is_relative_to(path):
            yield f"the disk {disk.path} overlaps with {purpose}, {path}", expected
    # A disk of the type PATH is only a directory, so its size cannot be taken from its file system.
    if disk.type is DiskType.PATH and disk.size is None:
        yield f"the disk {disk.path} needs a `size`, because it may share its file system", "a size such as 200GB"


def check_system_directories(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report each directory of a service that is set to a directory of the operating system, such as /var.

    /proc and /sys are always errors. Any other directory in `_VITAL_DIRECTORIES` is an error if the service does not
    run as root, because the service's user would become the directory's owner. All other cases work, and get only a
    warning.
    """
    # /home is vital too if mesosctl logs in as a user other than root, because that user needs access to /home.
    has_non_root_user = any(host.ssh.user != "root" for host in cluster.hosts)
    vital = (*_VITAL_DIRECTORIES, "/home") if has_non_root_user else _VITAL_DIRECTORIES
    work_dirs = [(path, directory, Role.AGENT) for path, directory in _collect_work_dirs(cluster).items()]

    for path, directory, role in (*_list_service_directories(cluster), *work_dirs):
        is_root_zookeeper = role is Role.ZOOKEEPER and cluster.zookeeper.user == "root"
        runs_as_root = is_root_zookeeper or role not in (Role.ZOOKEEPER, Role.MONITORING)
        top_level_key = path[0]
        service = "mesos" if role is Role.AGENT else top_level_key
        if directory in (*_VITAL_DIRECTORIES, *_SHARED_DIRECTORIES) and cluster.with_role(role):
            parent = "/var/log" if path[-1] == "log_dir" else "/var/lib"
            is_impossible = directory in ("/proc", "/sys") or (directory in vital and not runs_as_root)
            reader.report_at_path(
                path,
                f"{directory} belongs to the operating system",
                severity=Severity.ERROR if is_impossible else Severity.WARNING,
                expected=f"a directory used only by this service, such as {parent}/{service}",
            )
