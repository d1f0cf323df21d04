"""The types of resources. A resource is one desired state on a host, such as a file, a package or a service.

The components in `tasks/` (ZooKeeper, Mesos, the proxy …) describe each host as a list of resources. A resource is only
data, and `mesosctl.resources.program` compiles a list of them into a POSIX sh program. A resource can be applied and
reverted. A revert restores the original content, and removes what was created.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO

from mesosctl.support.frozen import frozen

ANY_SERVICE = "*"
"""A value for `Resource.reread_by` that means all services. It is for files that the C library rereads by itself."""


@frozen(kw_only=True)
class Resource:
    """Base of all resources."""

    notify: tuple[str, ...] = ()
    """The services that are restarted when this resource changes, because they only read it at their start.

    The resource for a package repository lists the special name `apt-lists` here. That makes the next installation
    refresh apt's package lists.
    """
    reread_by: tuple[str, ...] = ()
    """The services that reread this resource by themselves, and so need no restart.

    A service that opens a file must be listed here or in `notify`. tests/cluster/test_readers.py checks that by tracing
    the services.
    """
    postponed: tuple[str, ...] = ()
    """The services that are not restarted when this resource changes, because the change can wait for their next
    restart.

    Reverting the resource does restart them.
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

    A directory for a service's data or logs also sets `service`, `key` and `entries`. Such a directory may already
    exist, and contain files that the service did not write. In that case its mode and owner are not changed.
    """

    path: str
    mode: str = "0755"
    owner: str = "root"
    group: str = "root"
    service: str = ""
    """The service that writes there."""
    key: str = ""
    """The key of the inventory that sets the path."""
    entries: tuple[str, ...] = ()
    """Shell patterns for what the service writes there.

    `name` is a file, and `name/` a directory with all its contents. `name/+marker` matches such a directory only if it
    contains `marker`, and `name/-` only if it is empty.
    """

    @property
    def id(self) -> str:
        return f"directory {self.path}"


@frozen(kw_only=True)
class File(Resource):
    """A whole file. If a file already exists at the path, the host keeps a backup, which a revert restores.

    Missing parent directories are created with mode 0755, and belong to root.
    """

    path: str
    content: str
    mode: str = "0644"
    owner: str = "root"
    group: str = "root"
    secret: bool = False
    """Whether the file holds keys or passwords. If so, the host never sends the old content, and no diff is shown."""

    @property
    def id(self) -> str:
        return f"file {self.path}"


@frozen(kw_only=True)
class FileReverted(Resource):
    """A file that mesosctl no longer manages. The original is restored, or the file is removed if there was none."""

    path: str

    @property
    def id(self) -> str:
        return f"file {self.path}"


@frozen(kw_only=True)
class Block(Resource):
    """Lines of our own, between marker lines, at the end of a file that other programs or people edit too.

    An empty `content` removes the block. The marker lines begin with `comment`, and `name` tells several blocks of one
    file apart.

    `mode`, `owner` and `group` apply only if the file has to be created. The exception is a private `mode`, such as
    0600. In that case an existing file also loses its permissions for group and others, for as long as it contains the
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

    @property
    def id(self) -> str:
        return f"user {self.name}"


@frozen(kw_only=True)
class Packages(Resource):
    """OS packages. A revert removes those that mesosctl has installed, unless other packages on the host need them."""

    names: tuple[str, ...]
    manager: str
    """`apt`, `dnf` or `yum`."""
    proxy: tuple[tuple[str, str], ...] = ()
    """The HTTP proxy's environment variables. They are passed explicitly, since the package manager ignores
    profile.d.
    """
    may_remove: tuple[str, ...] = ()
    """The packages that may be removed to make way for `names`. The installation fails if it would remove any other."""
    local_source: str = ""
    """A folder on the host that holds a package repository. It is used instead of the host's configured
    repositories.
    """
    may_go_early: bool = False
    """Whether these packages may be installed ahead of their turn, in one transaction with earlier packages.

    Set this only if they depend on none of the resources before them.
    """

    @property
    def id(self) -> str:
        return f"packages {' '.join(self.names)}"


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

    @property
    def id(self) -> str:
        return f"archive {self.path}"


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
    """Whether the service belongs to other software, and only reads files that mesosctl changes.

    This file calls that a "foreign" service. It is restarted if it runs, but never started, enabled, stopped or
    disabled.
    """
    ends_tasks: bool = False
    """Whether a restart kills Mesos tasks. If so, it happens on one host at a time, and the apps recover in between."""
    start: bool = True
    """If False, a stopped service is enabled but not started. A running service is still restarted after a change.

    Such a running service may not have been ready before the restart. Then it only has to stay up afterwards, and need
    not become ready. But if the command `needs` is set and prints nothing, the service must become ready.
    """
    restart: bool = True
    """If False, the unit files are reloaded, but a running process is left alone."""
    needs: str = ""
    """A sh command that checks the other services on which this service depends.

    While their absence keeps this service from becoming ready, the command prints a failure's id and a message, as
    `CAUSE MESSAGE`. The wait for `ready` is then given up early. If the other services are only still starting, the
    command exits with 75, and the wait continues until `ready_timeout`.
    """
    log: str = ""
    """Path of the service's log file. Its last lines are shown if the service does not become ready."""
    port: int = 0
    """The port on which the service listens, if the service may replace a server that mesosctl did not start.

    A server that was started by hand or by another unit may already listen on this port. That server counts as the
    running service. When a restart is due, that server is stopped and this service is started.
    """
    member: str = ""
    """For a service with a quorum, such as ZooKeeper: a sh command that prints this member's state.

    It prints `leader`, `follower` and so on, or nothing while the member takes no part. Members are restarted one at a
    time, the leader last.
    """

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

    @property
    def id(self) -> str:
        return f"service {self.name}"


@frozen(kw_only=True)
class Command(Resource):
    """A desired state that shell commands check and bring about. The commands are POSIX sh.

    `check` succeeds if the host is in the desired state. Otherwise `apply` is run. `revert` undoes the change, and may
    be empty. If `check` prints a line `note: …`, the line is shown to the operator, for example to say that a reboot is
    required.
    """

    name: str
    check: str
    apply: str
    revert: str = ""
    revert_if: str = ""
    """A command that succeeds if there is something for `revert` to undo. If this is empty, `check` is used."""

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
    """A command that needs files from the machine that runs mesosctl. Any that the host lacks are uploaded first."""

    files: tuple[SentFile, ...]


@frozen(kw_only=True)
class AroundRestart(Command):
    """A command that prepares the restart of a foreign service, such as Docker, or cleans up after the restart.

    The hosts restart such a service one after another. `mesosctl.engine.stage` applies this command on a host when it
    is that host's turn. The command is also applied during a revert, because undoing a setting restarts the service
    too.
    """


@frozen(kw_only=True)
class Obstacle(AroundRestart):
    """A check that restarting a foreign service would do no harm.

    If the check fails, the host is skipped, and `name` is shown as the reason.
    """


def concerns_foreign_service(resource: Resource) -> bool:
    """Whether the resource is a service that belongs to other software, or accompanies the restart of one."""
    return isinstance(resource, AroundRestart) or (isinstance(resource, Service) and resource.only_if_installed)
