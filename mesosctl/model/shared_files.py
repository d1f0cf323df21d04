"""The table of the files that mesosctl shares with other programs, and of the keys that leave each file to them.

A file is shared if other programs edit it too, or if it lies in a folder that configuration managers such as Puppet
usually purge. A file that has no switch of its own can be listed in the inventory's `unmanaged_files`.

The proxy's tools declare their own rows, and `tasks/shared_files.py` has the whole table.
"""

from fnmatch import fnmatchcase

from mesosctl.settings.kinds import Choice, Wrong
from mesosctl.support.frozen import frozen

DAEMON_JSON = "/etc/docker/daemon.json"
DATA_ROOT_DROP_IN = "/etc/systemd/system/docker.service.d/mesosctl-data-root.conf"
LIMITS = "/etc/security/limits.d/mesosctl.conf"
KNOWN_HOSTS = "/etc/ssh/ssh_known_hosts"


@frozen(kw_only=True)
class SharedFile:
    """One row of the table: a file, or several files that have the same purpose."""

    paths: tuple[str, ...]
    """In a path, `~` is the home folder of any user, and `*` is any text."""
    content: str
    """What mesosctl writes there."""
    loss: str
    """What no longer works if the file's owner does not provide that content."""
    switch: str = ""
    """The inventory's line that leaves the files alone, as `dotted.key: value`, or "" for `unmanaged_files`."""

    def matches(self, path: str) -> bool:
        return any(fnmatchcase(path, pattern.replace("~", "*")) for pattern in self.paths)


SYSTEM_FILES = (
    SharedFile(
        paths=(DAEMON_JSON,),
        content="`live-restore`, `mtu` and `bip` in a file that mesosctl has created; `docker.settings`, "
        "`docker.mirrors` and `docker.live_restore: true` in any file",
        loss="A restart of Docker stops all containers. The plan prints the lines to add.",
    ),
    SharedFile(
        paths=("/etc/docker/mesosctl-shutdown.sh", "/etc/systemd/system/docker.service.d/mesosctl-shutdown.conf"),
        content="A script that stops containers at shutdown despite `live-restore`",
        loss="mesosctl removes the `live-restore` that it has added.",
        switch="docker.live_restore: false",
    ),
    SharedFile(
        paths=(DATA_ROOT_DROP_IN,),
        content="A dependency on the mount of Docker's `data-root`",
        loss="Docker may start before its disk is mounted.",
        switch="docker.settings.data-root: null",
    ),
    SharedFile(
        paths=("/etc/systemd/system/docker.service.d/00-mesosctl-apparmor.conf",),
        content="The folder with AppArmor's parser, for an engine that needs one",
        loss="No container starts, unless you install the package `apparmor`.",
        switch="docker.source: none",
    ),
    SharedFile(
        paths=("/etc/docker/certs.d/*/mesosctl.crt",),
        content="The CAs of private registries",
        loss="Docker does not trust those registries.",
        switch="docker.authorities: {}",
    ),
    SharedFile(
        paths=("/etc/hosts",),
        content="A block with the names that DNS does not know",
        loss="The hosts cannot resolve those names.",
        switch="hosts_file: false",
    ),
    SharedFile(
        paths=("~/.ssh/authorized_keys",),
        content="Blocks with the operators' keys and the masters' key",
        loss="You need a login of your own, and Mesos' start scripts do not work.",
        switch="ssh_keys.authorized_keys: unmanaged",
    ),
    SharedFile(
        paths=(KNOWN_HOSTS,),
        content="A block with the host keys of the cluster",
        loss="Mesos' start scripts cannot verify the hosts. mesosctl's own commands do not need the file.",
    ),
    SharedFile(
        paths=("/etc/ssh/ssh_config", "/etc/ssh/ssh_config.d/90-mesosctl.conf"),
        content="On masters, a block with the SSH ports and the key for the other hosts",
        loss="`ssh HOST` on a master needs those options on its command line.",
    ),
    SharedFile(
        paths=(LIMITS,),
        content="`limits.nofile` and `limits.nproc` for login sessions",
        loss="Programs that are started over SSH get the system's limits. systemd's services keep theirs.",
    ),
    SharedFile(
        paths=("/etc/needrestart/conf.d/mesosctl.conf",),
        content="An exemption of the cluster's services, where needrestart is installed",
        loss="Unattended upgrades may restart all members of a quorum at once.",
    ),
    SharedFile(
        paths=("/etc/apparmor.d/local/usr.sbin.unbound",),
        content="A block that lets unbound read the configuration for DNS names",
        loss="The DNS names of apps do not work where AppArmor confines unbound.",
    ),
    SharedFile(
        paths=("/etc/selinux/config",),
        content="The line `SELINUX=`",
        loss="The host keeps its own SELinux mode.",
        switch="selinux: unmanaged",
    ),
    SharedFile(
        paths=("/etc/apt/sources.list.d/docker.list", "/etc/yum.repos.d/docker-ce.repo"),
        content="Docker's repository, if `docker.source` selects it",
        loss="The engine cannot be installed or updated from there.",
    ),
    SharedFile(
        paths=("/etc/apt/sources.list.d/mesos.list", "/etc/yum.repos.d/mesos.repo"),
        content="The repository of a `distribution` that consists of packages",
        loss="Mesos cannot be installed or upgraded from there.",
    ),
    SharedFile(
        paths=("/etc/ld.so.conf.d/mesos.conf",),
        content="The folder with the libraries of a `distribution` that is a tarball",
        loss="Programs do not find `libmesos`.",
    ),
    SharedFile(
        paths=(
            "/usr/local/share/ca-certificates/mesosctl-proxy-*.crt",
            "/etc/pki/ca-trust/source/anchors/mesosctl-proxy-*.crt",
        ),
        content="The CA of a proxy that intercepts TLS",
        loss="The hosts do not trust that proxy.",
        switch="proxy.ca: null",
    ),
)

UNMANAGEABLE_PATHS = tuple(path for file in SYSTEM_FILES if not file.switch for path in file.paths)
"""The values that the inventory's `unmanaged_files` accepts."""


class UnmanageablePath(Choice):
    """An entry of `unmanaged_files`. For a shared file that has its own switch, the error gives that switch."""

    def __init__(self) -> None:
        super().__init__({path: path for path in UNMANAGEABLE_PATHS})
        self.expected += "; for a file with the proxy, its tool's switch in `proxy.tools` instead"

    def parse(self, text: str) -> str:
        for file in SYSTEM_FILES:
            if file.switch and file.matches(text):
                raise Wrong(f"another key leaves `{text}` alone", expected=f"`{file.switch}` instead of this entry")
        return str(super().parse(text))
