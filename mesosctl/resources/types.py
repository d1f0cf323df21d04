"""The desired states that a component can ask for.

A resource is data: it says what a host should have, never how to get there. `mesosctl.resources.program` turns a list
of them into one POSIX-sh program. Each can be applied and reverted: then the original content is restored, and what was
created is removed.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO

from mesosctl.support.frozen import frozen

ANY_SERVICE = "*"
"""In `reread_by`: the C library reads the file for every program."""


@frozen(kw_only=True)
class Resource:
    """Base of all resources."""

    notify: tuple[str, ...] = ()
    """Services whose running process reads this; they are restarted when it changes. Also `apt-lists` for package
    sources, so that the next package installation refreshes the lists."""
    reread_by: tuple[str, ...] = ()
    """Services that read this again by themselves, and so need no restart. A service that opens a file must be here or
    in `notify`: tests/cluster/test_readers.py traces them."""
    postponed: tuple[str, ...] = ()
    """Services for which the coming change can wait until their next restart. A revert does restart them."""

    def notified(self, *, revert: bool) -> tuple[str, ...]:
        """The services that restart for a change in that direction."""
        return (*self.notify, *self.postponed) if revert else self.notify

    @property
    def id(self) -> str:
        """Names the resource within a host, e.g. `file /etc/wgetrc`; also what the screen shows."""
        raise NotImplementedError


@frozen(kw_only=True)
class Directory(Resource):
    """A directory. Existing content stays; a revert removes it only if it was created here and is empty.

    One for a service's data or logs has the last three fields. If it existed before and has other entries too, it keeps
    its mode and owner.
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
    """What the service writes there, as patterns of the shell: `name` is a file, `name/` a directory with all that is
    in it, `name/+marker` such a directory only if it has that entry, and `name/-` one only if it is empty."""

    @property
    def id(self) -> str:
        return f"directory {self.path}"


@frozen(kw_only=True)
class File(Resource):
    """A whole file. A replaced file is kept, and restored by a revert. Missing parents are created (0755, root)."""

    path: str
    content: str
    mode: str = "0644"
    owner: str = "root"
    group: str = "root"
    secret: bool = False
    """Keys, passwords or credentials: the host never sends what the file held before, and no line of it is shown."""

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

    An empty `content` removes the block. `comment` starts the marker lines. Mode, owner and group count only where
    the file does not exist yet; but where the mode leaves nothing to others, they lose what they could do with the
    file as long as the block is in it. `name` tells several blocks of one file apart.
    """

    path: str
    name: str
    content: str
    comment: str = "#"
    mode: str = "0644"
    owner: str = "root"
    group: str = "root"
    secret: bool = False
    """As of a file."""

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
    """A system user with a group of the same name and no login. An existing user is not changed. A revert keeps both,
    because files may belong to them."""

    name: str
    home: str

    @property
    def id(self) -> str:
        return f"user {self.name}"


@frozen(kw_only=True)
class Packages(Resource):
    """OS packages. Unset removes those that were installed here, unless others that were not need them."""

    names: tuple[str, ...]
    manager: str
    """`apt`, `dnf` or `yum`."""
    proxy: tuple[tuple[str, str], ...] = ()
    """Environment for the package manager; it does not read profile.d."""
    may_remove: tuple[str, ...] = ()
    """Packages that may be removed for them. An installation that would remove any other fails."""
    local_source: str = ""
    """A folder on the host with a package source to be used instead of the host's own."""
    may_go_early: bool = False
    """They need none of the resources before them, so they may be installed in the transaction of earlier packages."""

    @property
    def id(self) -> str:
        return f"packages {' '.join(self.names)}"


@frozen(kw_only=True)
class PackageVersions(Resource):
    """OS packages that are installed already, each in a certain version, newer or older. Fails rather than change other
    packages."""

    versions: tuple[tuple[str, str], ...]
    """Names and versions."""
    manager: str
    """As of `Packages`."""
    proxy: tuple[tuple[str, str], ...] = ()
    """As of `Packages`."""

    @property
    def id(self) -> str:
        return f"version of {', '.join(name for name, _ in self.versions)}"


@frozen(kw_only=True)
class Updates(Resource):
    """All updates that the host's package sources offer. They cannot be reverted."""

    manager: str
    """As of `Packages`."""
    held: tuple[str, ...] = ()
    """Packages that keep their version."""
    proxy: tuple[tuple[str, str], ...] = ()
    """As of `Packages`."""

    @property
    def id(self) -> str:
        return "OS updates"


@frozen(kw_only=True)
class Archive(Resource):
    """A tarball of the control machine unpacked into `path`, without its first folder level."""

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
    """The service belongs to something else, and only reads changed files: it is restarted if it runs, and never
    started, enabled, stopped or disabled."""
    ends_tasks: bool = False
    """Its restart ends tasks, so it takes one host at a time, and waits for the apps in between."""
    start: bool = True
    """False: one that does not run is left so; it is enabled, and restarted where it runs. If it was not ready before
    such a restart, it need not be after it, unless `needs` says that it could be: it must stay up."""
    restart: bool = True
    """False: reload the unit files but leave a running process alone."""
    needs: str = ""
    """A sh command that prints why the service cannot become ready before others are: `CAUSE MESSAGE`, or nothing.

    It exits with 75 if the others are on their way. Then the wait continues until `ready_timeout`."""
    log: str = ""
    """Path of the service's log file. Its last lines are shown if the service does not become ready."""
    port: int = 0
    """The port of a server that the service may replace. One that was started by hand or by another unit, and listens
    there, counts as the running service: instead of a restart, it ends and the service starts."""
    member: str = ""
    """For a member of a voting service: a sh command that prints its state (`leader`, `follower`, …), or nothing
    while it takes no part. A rolling stage restarts one member at a time, the leader last.
    """

    @property
    def id(self) -> str:
        return f"service {self.name}"


@frozen(kw_only=True)
class ServiceRemoved(Resource):
    """A service that the host no longer needs. It is stopped and disabled if mesosctl started or enabled it. Its
    unit or script is a file of its own."""

    name: str
    manager: str
    """As of a service."""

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
    """Succeeds if there is something to undo, where `check` cannot tell that."""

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
    """Files that are sent first, unless the host has them already, and a command that uses them."""

    files: tuple[SentFile, ...]


@frozen(kw_only=True)
class AroundRestart(Command):
    """Prepares the restart of a service that belongs to something else, such as a Docker engine with containers, or
    cleans up after it.

    `mesosctl.engine.stage` applies it to the hosts in rolling order, together with that service. It is applied in both
    directions of a run, because the service also restarts when a setting is undone.
    """


@frozen(kw_only=True)
class Obstacle(AroundRestart):
    """A condition without which the restart would do harm. If its check fails, the host is skipped, and `name` says
    why."""


def is_shared(resource: Resource) -> bool:
    """Whether the resource is, or accompanies, the restart of a service that belongs to something else."""
    return isinstance(resource, AroundRestart) or (isinstance(resource, Service) and resource.only_if_installed)
