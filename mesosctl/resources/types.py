"""The types of resources.

The components in `tasks/` (ZooKeeper, Mesos, the proxy …) describe each host as a list of resources. A resource is only
data, and `mesosctl.resources.program` compiles a list of them into a POSIX sh program. A resource can be applied and
reverted. A revert restores the original content, and removes what was created.
"""

from collections.abc import Callable
from dataclasses import field
from enum import StrEnum
from pathlib import Path
from typing import BinaryIO

from mesosctl.model.purpose import Purpose, Topic
from mesosctl.support.frozen import frozen

ANY_SERVICE = "*"
"""A value for `Resource.reread_by` that means all services.

It is meant for files such as /etc/hosts, which the C library rereads in every process.
"""


@frozen(kw_only=True)
class Resource:
    """One desired state on a host, such as a file, a package or a service."""

    notify: tuple[str, ...] = ()
    """The names of the services to restart when this resource changes. These services read it only when they start.

    The resource for a package repository lists the special name `apt-lists` here. That makes the next installation
    refresh apt's package lists.
    """
    reread_by: tuple[str, ...] = ()
    """The services that reread this resource by themselves, and so need no restart.

    A service that opens a file must be listed here or in `notify`. tests/cluster/proxy/test_settings_in_effect.py
    checks that by tracing the services.
    """
    postponed: tuple[str, ...] = ()
    """The services that need a restart to see a change of this resource, but can wait for their next restart.

    Applying the resource does not restart these services. Reverting the resource does restart them.
    """
    purpose: Purpose | None = field(default=None, compare=False)
    """What the resource does for the user, in the words of a plan.

    If this is None, the resource gets the purpose of its component from `tasks/purposes.py`.
    """

    def list_notified(self, *, revert: bool) -> tuple[str, ...]:
        """Return the services that are restarted when the resource is applied, or undone with `revert`."""
        return (*self.notify, *self.postponed) if revert else self.notify

    @property
    def id(self) -> str:
        """The resource's name within its host, which is also shown on the screen, such as `file /etc/wgetrc`."""
        raise NotImplementedError


@frozen(kw_only=True)
class Directory(Resource):
    """A directory. Its existing content is left alone.

    A revert removes the directory only if mesosctl created it and it is empty.

    A directory for a service's data or logs also sets `service`, `key` and `entries`. If such a directory already
    exists and contains files that the service did not write, the directory's mode and owner are not changed.
    """

    path: str
    mode: str = "0755"
    owner: str = "root"
    group: str = "root"
    service: str = ""
    """The service that writes into the directory."""
    key: str = ""
    """The key that sets the path in the inventory."""
    entries: tuple[str, ...] = ()
    """Shell patterns for the files and subdirectories that the service writes.

    `name` is a file, and `name/` is a directory with all its contents. `name/+marker` matches the directory only if it
    contains `marker`. `name/-` matches the directory only if it is empty.
    """

    @property
    def id(self) -> str:
        return f"directory {self.path}"


class MergeUndo(StrEnum):
    """How a host takes mesosctl's settings out of a merged file."""

    RESTORE = "restore"
    """Nobody has edited the file, so the host restores its backup, or deletes a file that mesosctl has created."""
    WRITE = "write"
    """The host writes `Merge.remainder`."""
    LEAVE = "leave"
    """The file has none of mesosctl's settings."""


@frozen(kw_only=True)
class Merge:
    """Describes a file of the site into which the control machine merges settings, such as Maven's settings.xml."""

    source_sha256: str
    """The checksum of the text that was merged. The host refuses to overwrite any other text."""
    undo: MergeUndo
    remainder: str = field(default="", repr=False)
    """That text without mesosctl's settings."""


@frozen()
class OwnLines:
    """Tells mesosctl's lines in a shared file from the site's. `site_lines.sh` explains both awk patterns."""

    pattern: str
    headers: str = ""
    """Matches the lines that begin a section."""


@frozen(kw_only=True)
class File(Resource):
    """A whole file. If a file already exists at the path, the host keeps a backup, which a revert restores.

    Missing parent directories are created with mode 0755, and belong to root. With `own_lines`, and in the files that
    `site_lines.sh` lists, lines that the site has added survive both a change and a revert.
    """

    path: str
    content: str
    mode: str = "0644"
    owner: str = "root"
    group: str = "root"
    secret: bool = False
    """Whether the file holds keys or passwords. If so, the host never sends the old content, and no diff is shown."""
    merge: Merge | None = None
    own_lines: OwnLines | None = None

    @property
    def id(self) -> str:
        return f"file {self.path}"


@frozen(kw_only=True)
class FileReverted(Resource):
    """A file that mesosctl no longer manages. The original is restored, or the file is removed if there was none."""

    path: str
    merge: Merge | None = None
    own_lines: OwnLines | None = None

    @property
    def id(self) -> str:
        return f"file {self.path}"


@frozen(kw_only=True)
class Block(Resource):
    """Lines that mesosctl manages at the end of a file that other programs or people edit too.

    The lines stand between two marker lines. The marker lines begin with `comment`, and contain `name` to distinguish
    several blocks in one file. An empty `content` removes the block. With `own_lines`, and in the files that
    `site_lines.sh` lists, other settings between the markers survive.

    `mode`, `owner` and `group` normally apply only if the file has to be created. But if `mode` is private, such as
    0600, an existing file is made private too. It loses its permissions for group and others while it contains the
    block.
    """

    path: str
    name: str
    content: str
    comment: str = "#"
    mode: str = "0644"
    owner: str = "root"
    group: str = "root"
    secret: bool = False
    """See `File.secret`."""
    own_lines: OwnLines | None = None

    @property
    def id(self) -> str:
        return f"block {self.name} in {self.path}"


@frozen(kw_only=True)
class SettingLine(Resource):
    """One `KEY=value` line in a file that other programs or people edit too.

    The first line with this key is changed. If there is none, a line is appended. If the file does not exist, nothing
    happens.
    """

    path: str
    key: str
    value: str

    @property
    def id(self) -> str:
        return f"setting {self.key} in {self.path}"


@frozen(kw_only=True)
class Link(Resource):
    """A symbolic link."""

    path: str
    target: str

    @property
    def id(self) -> str:
        return f"link {self.path}"


@frozen(kw_only=True)
class Account(Resource):
    """A system user with a group of the same name and no login. An existing user is not changed.

    A revert keeps the user and the group, because files may belong to them.
    """

    name: str
    home: str
    purpose: Purpose | None = field(default=Purpose(Topic.SYSTEM), compare=False)

    @property
    def id(self) -> str:
        return f"user {self.name}"


@frozen(kw_only=True)
class Packages(Resource):
    """OS packages. A revert removes those that mesosctl has installed.

    A package stays if other packages need it, or if the site has enabled one of its units.
    """

    names: tuple[str, ...]
    manager: str
    """`apt`, `dnf` or `yum`."""
    proxy: tuple[tuple[str, str], ...] = ()
    """The environment variables for the HTTP proxy. The package manager would not read them from profile.d."""
    may_remove: tuple[str, ...] = ()
    """The packages that may be removed to make way for `names`. The installation fails if it would remove any other."""
    local_source: str = ""
    """A folder on the host with a package repository, to be used instead of the host's configured repositories."""
    may_go_early: bool = False
    """Whether these packages may be installed early, in one transaction with the packages of an earlier resource.

    Set this only if the packages depend on none of the resources before them in the list.
    """
    belongs_to_site: bool = False
    """Whether the inventory lists these packages. No revert removes them, and `may_remove` does not apply."""
    purpose: Purpose | None = field(default=Purpose(Topic.SOFTWARE), compare=False)

    @property
    def id(self) -> str:
        kind = "extra packages" if self.belongs_to_site else "packages"
        return f"{kind} {' '.join(self.names)}"


@frozen(kw_only=True)
class PackageProgram(Packages):
    """A program that is copied out of a Debian package. The package is not installed, so none of its scripts runs.

    `names` has only that package. An existing program is neither updated, nor removed by a revert.
    """

    path: str
    """Where the program is put. It has the same file name in the package."""

    @property
    def id(self) -> str:
        return f"program {self.path}"


@frozen(kw_only=True)
class PackageVersions(Resource):
    """Exact versions of OS packages that are installed already. They are upgraded or downgraded as needed.

    The resource fails if that would change any other package.
    """

    versions: tuple[tuple[str, str], ...]
    """Names and versions."""
    manager: str
    """See `Packages.manager`."""
    proxy: tuple[tuple[str, str], ...] = ()
    """See `Packages.proxy`."""
    purpose: Purpose | None = field(default=Purpose(Topic.SOFTWARE), compare=False)

    @property
    def id(self) -> str:
        return f"version of {', '.join(name for name, _ in self.versions)}"


@frozen(kw_only=True)
class Updates(Resource):
    """All updates that the host's package sources offer. They cannot be reverted."""

    manager: str
    """See `Packages.manager`."""
    held: tuple[str, ...] = ()
    """Packages that keep their version."""
    proxy: tuple[tuple[str, str], ...] = ()
    """See `Packages.proxy`."""
    purpose: Purpose | None = field(default=Purpose(Topic.SOFTWARE), compare=False)

    @property
    def id(self) -> str:
        return "OS updates"


@frozen(kw_only=True)
class Archive(Resource):
    """A tarball from the machine that runs mesosctl, unpacked into `path` without its top-level folder."""

    source: Path
    sha256: str
    path: str
    owner: str = "root"
    group: str = "root"
    warm_up: str = ""
    """A shell command to run in the background after unpacking, in the new folder. A failure is ignored."""
    is_complete: bool = False
    """Whether the facts have shown that no unpacked file is missing, so that the host need not check that again."""

    @property
    def id(self) -> str:
        return f"archive {self.path}"


MEMBER_EXPIRED = "expired"
"""The output of `Service.member` for a server whose certificate has expired, and that has no newer one."""
MEMBER_RENEWABLE = "renewable"
"""The output of `Service.member` for a server whose certificate has expired, and that gets a valid one by a restart."""


@frozen(kw_only=True)
class Service(Resource):
    """A service that runs now and after a reboot.

    The service is restarted if a resource that lists it in `notify` has changed since the service was started. That
    includes changes by an earlier, interrupted run of mesosctl.
    """

    name: str
    manager: str = "systemd"
    """`systemd`, or `script` for /etc/init.d/NAME with start, stop, restart and status."""
    ready: str = ""
    """A sh command that succeeds once the service is ready. After a start, it is tried up to four times a second."""
    ready_timeout: int = 60
    """How many seconds the service may take to become ready."""
    only_if_installed: bool = False
    """Whether the service belongs to other software, such as Docker, and mesosctl only changes its configuration.

    This file calls such a service "foreign". A foreign service is restarted if it is running. It is never started,
    enabled, stopped or disabled.
    """
    ends_tasks: bool = False
    """Whether a restart kills Mesos tasks. If so, it happens on one host at a time, and the apps recover in between."""
    start: bool = True
    """If False, a stopped service is enabled but not started. A running service is still restarted after a change.

    If the running service was not ready before that restart, it need not become ready afterwards either. It only has to
    stay up. However, it must become ready if the command `needs` is set and reports that nothing is missing.
    """
    restart: bool = True
    """If False, the unit files are reloaded, but a running process is left alone."""
    needs: str = ""
    """A sh command that checks the other services on which this service depends.

    If a missing dependency keeps this service from becoming ready, the command prints a line with a failure's id and a
    message. mesosctl then stops waiting for `ready` early. If the dependencies are merely still starting, the command
    exits with 75, and mesosctl waits until `ready_timeout`.
    """
    log: str = ""
    """Path of the service's log file. Its last lines are shown if the service does not become ready."""
    port: int = 0
    """The port on which the service listens, if the service may replace a server that mesosctl did not start.

    A server that was started by hand or by another unit may already listen on this port. That server counts as the
    running service. When a restart is due, that server is stopped and this service is started.
    """
    member: str = ""
    """For a service with a quorum, such as ZooKeeper: a sh command that prints this server's state in the quorum.

    The command prints `leader`, `follower` and so on, or nothing while the server is not in the quorum. The servers of
    a quorum are restarted one at a time, the leader last.
    """
    purpose: Purpose | None = field(default=Purpose(Topic.SERVICES), compare=False)

    @property
    def id(self) -> str:
        return f"service {self.name}"


@frozen(kw_only=True)
class ServiceRemoved(Resource):
    """A service that the host no longer needs. It is stopped and disabled if mesosctl started or enabled it.

    Its unit file or init script is a separate resource.
    """

    name: str
    manager: str
    """See `Service.manager`."""
    purpose: Purpose | None = field(default=Purpose(Topic.SERVICES), compare=False)

    @property
    def id(self) -> str:
        return f"service {self.name}"


@frozen(kw_only=True)
class Command(Resource):
    """A desired state that shell commands check and bring about. The commands are POSIX sh.

    `check` succeeds if the host is in the desired state. Otherwise `apply` is run. `revert` undoes the change, and may
    be empty. If `check` or `apply` prints a line `note: …`, the line is shown to the operator, for example to say
    that a reboot is required.
    """

    name: str
    check: str
    apply: str
    revert: str = ""
    revert_if: str = ""
    """A command that succeeds if there is something for `revert` to undo. If this is empty, `check` is used."""
    restarts: str = ""
    """The foreign service that `apply` itself restarts. The command then runs on one host at a time."""

    @property
    def id(self) -> str:
        return self.name


@frozen()
class SentFile:
    """A file that is sent to a host."""

    path: str
    """The file's path, relative to the host's folder for uploads."""
    size: int
    open: Callable[[], BinaryIO]


@frozen(kw_only=True)
class Delivery(Command):
    """A command that needs files from the machine that runs mesosctl. Missing files are uploaded to the host first."""

    files: tuple[SentFile, ...]


@frozen(kw_only=True)
class AroundRestart(Command):
    """A command that prepares the restart of a foreign service, such as Docker, or cleans up after the restart.

    Such a service is restarted on one host at a time. `mesosctl.engine.stage` applies the command on each host together
    with that host's restart. The command is also applied during a revert, because undoing a setting restarts the
    service too.
    """


@frozen(kw_only=True)
class Obstacle(AroundRestart):
    """A check that restarting a foreign service would do no harm.

    If the check fails, the host is skipped, and `name` is shown as the reason.
    """


def get_restarted_service(resource: Resource) -> str:
    """Return the foreign service that a command restarts by itself, or "" for any other resource."""
    return resource.restarts if isinstance(resource, Command) else ""


def concerns_foreign_service(resource: Resource, *, revert: bool = False) -> bool:
    """Return whether the resource is a foreign service, or a command that makes or accompanies its restart."""
    if get_restarted_service(resource):
        return not revert
    return isinstance(resource, AroundRestart) or (isinstance(resource, Service) and resource.only_if_installed)
