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
    """The services that are restarted when this resource changes, because their running process has read it.

    A package source lists `apt-lists` here, so that the next installation refreshes the package lists.
    """
    reread_by: tuple[str, ...] = ()
    """The services that reread this resource by themselves, and so need no restart.

    A service that opens a file must be listed here or in `notify`. tests/cluster/test_readers.py checks that by tracing
    the services.
    """
    postponed: tuple[str, ...] = ()
    """The services for which a change of this resource can wait until their next restart. A revert does restart
    them.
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
    """A directory. Existing content stays, and a revert removes it only if mesosctl created it and it is empty.

    A directory for a service's data or logs also sets `service`, `key` and `entries`. If such a directory existed
    before and contains other things too, it keeps its mode and owner.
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
    """A whole file. If it replaces another, the original is kept, and a revert restores it.

    Missing parent directories are created with mode 0755, for root.
    """

    path: str
    content: str
    mode: str = "0644"
    owner: str = "root"
    group: str = "root"
    secret: bool = False
    """Whether it holds keys or passwords. If so, the host never sends its old content, and no line of it is shown."""

    @property
    def id(self) -> str:
        return f"file {self.path}"


@frozen(kw_only=True)
class FileReverted(Resource):
    """A file that is no longer declared. Its former content is restored, or it is removed."""

    path: str

    @property
    def id(self) -> str:
        return f"file {self.path}"


@frozen(kw_only=True)
class Block(Resource):
    """Lines of our own, between marker lines, at the end of a file that others write too.

    An empty `content` removes the block. The marker lines begin with `comment`, and `name` tells several blocks of one
    file apart. `mode`, `owner` and `group` apply only if the file has to be created. There is one exception: if `mode`
    gives group and others no access, they also lose their access to an existing file, as long as the block is in it.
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
    """One `KEY=value` line of a file that others write too; the first such line is changed, or one is appended.

    Nothing happens where the file does not exist.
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
    """The proxy variables for the package manager, which does not read profile.d."""
    may_remove: tuple[str, ...] = ()
    """The packages that may be removed in order to install these. An installation that would remove any other fails."""
    local_source: str = ""
    """A folder on the host with a package source to be used instead of the host's own."""
    may_go_early: bool = False
    """Whether these packages need none of the resources before them, and so may be installed with earlier packages."""

    @property
    def id(self) -> str:
        return f"packages {' '.join(self.names)}"


@frozen(kw_only=True)
class PackageVersions(Resource):
    """Exact versions of OS packages that are installed already. They are upgraded or downgraded as needed.

    It fails rather than change any other package.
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

    It is restarted if a resource that notifies it has changed since its process was started, also if an earlier,
    interrupted run made the change. `ready` is a sh command that succeeds once the service is ready. It is tried up to
    four times a second for `ready_timeout` seconds after a start.
    """

    name: str
    manager: str = "systemd"
    """`systemd`, or `script` for /etc/init.d/NAME with start, stop, restart and status."""
    ready: str = ""
    ready_timeout: int = 60
    """Seconds."""
    only_if_installed: bool = False
    """Whether the service belongs to other software, and only reads files that mesosctl changes.

    Such a service is restarted if it runs, but never started, enabled, stopped or disabled.
    """
    ends_tasks: bool = False
    """Whether a restart kills Mesos tasks. If so, hosts restart it one at a time, and wait for the apps in between."""
    start: bool = True
    """If False, a stopped service is enabled but not started. A running one is still restarted.

    If the service was not ready before that restart, it only has to stay up afterwards. It also has to become ready if
    `needs` reports that nothing keeps it from doing so.
    """
    restart: bool = True
    """If False, the unit files are reloaded, but a running process is left alone."""
    needs: str = ""
    """A sh command that prints `CAUSE MESSAGE` if the service cannot become ready until other services are.

    It prints nothing otherwise. If it exits with 75, the others are still starting, and the wait continues until
    `ready_timeout`.
    """
    log: str = ""
    """Path of the service's log file. Its last lines are shown if the service does not become ready."""
    port: int = 0
    """The port of a server that this service may replace.

    A server that listens on this port, but was started by hand or by another unit, counts as the running service. If a
    restart is due, that server is stopped and this service is started.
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
    """A state that only a command can check and reach. The three texts are POSIX sh.

    `check` succeeds if the host has the state; `apply` brings it about; `revert` (may be empty) undoes it. A line
    `note: …` that `check` prints is shown to the operator, e.g. that a reboot is required.
    """

    name: str
    check: str
    apply: str
    revert: str = ""
    revert_if: str = ""
    """A command that succeeds if there is something to undo, for cases in which `check` cannot tell that."""

    @property
    def id(self) -> str:
        return self.name


@frozen()
class SentFile:
    """A file that is sent to a host."""

    path: str
    """Its path in the folder for uploads."""
    size: int
    open: Callable[[], BinaryIO]


@frozen(kw_only=True)
class Delivery(Command):
    """A command that needs files from this machine. They are uploaded first, unless the host has them already."""

    files: tuple[SentFile, ...]


@frozen(kw_only=True)
class AroundRestart(Command):
    """A command that prepares the restart of a service of other software, such as Docker, or cleans up after it.

    `mesosctl.engine.stage` applies the command together with that service, while the hosts restart the service one
    after another. The command is also applied in a revert, because undoing a setting restarts the service too.
    """


@frozen(kw_only=True)
class Obstacle(AroundRestart):
    """A check that the restart of such a service would do no harm.

    If the check fails, the host is skipped, and `name` is shown as the reason.
    """


def concerns_foreign_service(resource: Resource) -> bool:
    """Whether the resource is a service that belongs to other software, or accompanies the restart of one."""
    return isinstance(resource, AroundRestart) or (isinstance(resource, Service) and resource.only_if_installed)
