"""Reads and replaces the contents of persistent volumes, as tar streams over SSH, with the host's GNU tar.

The new data is unpacked next to the volume, in a directory called the *inbox*, and swapped in only once it is complete.
The agent of mesosctl's own Mesos does the swap itself, and keeps the old data for a while in its *trash*. With Apache
Mesos, the scripts of `volume_swap.py` do the swap.

Both directions are a security risk. When reading, root opens files that a task controls. When filling, root unpacks an
archive that anybody may have made. GNU tar guards against both risks. It opens each name relative to its directory
without following links, and refuses names with `..`. Links that lead outside the archive are created only after
everything else. In addition, this module always unpacks into a new directory that only root can reach. Untrusted data
is then *disarmed*: its device files are deleted, and its set-ID bits are cleared.
"""

import shlex
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext, suppress

from mesosctl.clients.trash import StoredVolume
from mesosctl.clients.volumes import Volume
from mesosctl.engine.command import PATH
from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster
from mesosctl.model.distribution import Capability
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.storage.volume_swap import (
    ON_WHOLE_DISK,
    SET_ASIDE,
    Swap,
    list_host_accounts,
    place_of_previous,
)
from mesosctl.support.polling import wait_until
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.support.text import printable
from mesosctl.transport import Completed, Connection

AWAIT_SECONDS = 120
"""How long an agent may take to create a volume, or to remove the container that used it."""
FILES_CHANGED = 1
"""The exit status of GNU tar if files changed while it read them."""
NO_TAR, NO_ROOM = 90, 91
"""The scripts' exit statuses for a host without GNU tar, and for a disk without enough free space."""
DISARMED = "disarmed:"
"""The prefix of the line where the script `DISARM` prints its count."""
# Options of tar, for extended attributes and ACLs, and for file capabilities.
ATTRIBUTES = "--xattrs --xattrs-include='user.*' --xattrs-include='system.posix_acl_*'"
CAPABILITIES = "--xattrs-include=security.capability"

# The pieces of the shell scripts. PRELUDE begins every script. It sets a predictable environment, and exits unless the
# host's tar is GNU tar.
PRELUDE = f"""\
export PATH={PATH} LC_ALL=C
unset TAR_OPTIONS POSIXLY_CORRECT
tar --version 2>/dev/null | grep -q GNU || exit {NO_TAR}
"""
# PACK writes the directory `{path}` to standard output as a tar stream. The placeholder is filled in later with
# `str.format`. PACK excludes the agent's trash, which lies inside the volume if the volume is a whole disk.
PACK = f"""\
cd {{path}} || exit 2
exec tar --create --file=- --format=posix --pax-option=delete=atime,delete=ctime --blocking-factor=128 \\
  --numeric-owner --sparse --one-file-system {ATTRIBUTES} {CAPABILITIES} \\
  --anchored --exclude='./{ON_WHOLE_DISK}' .
"""
# UNPACK extracts standard input into the directory `{path}`. It first checks that only root can enter the parent
# directory, and that `{size}` bytes are free. `{capabilities}` is CAPABILITIES or empty. The final `cat` reads whatever
# follows the archive, so that the sender can finish writing.
UNPACK = f"""\
cd -P {{path}} || exit 2
[ -n "$(find .. -maxdepth 0 -user root ! -perm /077)" ] || {{{{ echo 'other accounts can reach it' >&2; exit 2; }}}}
[ $(($(stat -f -c '%a * %S' .))) -ge {{size}} ] || exit {NO_ROOM}
tar --extract --file=- --blocking-factor=128 --numeric-owner --same-owner --same-permissions --warning=no-timestamp \\
  {ATTRIBUTES} {{capabilities}} || exit 2
cat >/dev/null
"""
# DISARM deletes device files and clears set-ID bits below the current directory. `find` prints an `x` for each such
# file, so the length of its output is the number of files. That number is printed to standard error.
DISARM = f"""\
changed=$(find . \\( -type b -o -type c \\) -printf x -delete \\
  -o -type f -perm /6000 -printf x -exec chmod ug-s {{}} +) || exit 2
echo "{DISARMED}${{#changed}}" >&2
"""
FLUSH = "sync -f .\n"

Meter = Callable[[str, int | None], AbstractContextManager[Callable[[int], None]]]
"""A function that shows the progress of a transfer.

A meter is called with a title and the expected size, and returns a context manager. The context manager yields a
callback, which is called with the number of bytes transferred so far.
"""


def show_no_progress(title: str, expected: int | None) -> AbstractContextManager[Callable[[int], None]]:
    """A `Meter` that shows nothing."""
    return nullcontext(lambda size: None)


def await_volume(context: ClusterReader, persistence_id: str, host: str = "") -> StoredVolume:
    """Wait until an agent reports that this volume exists and is unused, and return the volume.

    Only the agent of `host` is asked, or all agents if `host` is empty. Asking Marathon would not be enough: it learns
    of a new volume or a stopped task before the agent has finished its work. Raises MesosctlError after
    `AWAIT_SECONDS`.
    """
    hosts = [context.cluster.host(host)] if host else None
    listed: StoredVolume | None = None

    def is_unused() -> bool:
        nonlocal listed
        agents = apis.trash().holdings(hosts)
        volumes = (volume for agent in agents if not agent.error for volume in agent.volumes)
        listed = next((volume for volume in volumes if volume.id == persistence_id), None)
        if listed is None:
            for agent in agents:
                raise_if_refused(agent.error)
        return listed is not None and not listed.used_by

    with context.apis() as apis:
        wait_until(is_unused, timeout=AWAIT_SECONDS, interval=0.2)
    if listed and not listed.used_by:
        return listed

    state = f"is still used by {', '.join(listed.used_by)}" if listed else "is not reported by its agent"
    raise MesosctlError(f"the volume {persistence_id} {state}", where=host, fix="mesosctl doctor says why")


def count_bytes(chunks: Iterable[bytes], on_progress: Callable[[int], None]) -> Iterator[bytes]:
    """Yield the chunks unchanged. For each chunk, call `on_progress` with the total number of bytes so far."""
    total = 0
    for chunk in chunks:
        total += len(chunk)
        on_progress(total)
        yield chunk


def read_volume(context: ClusterReader, volume: Volume, *, is_live: bool = False) -> Generator[bytes]:
    """Yield the contents of a volume as a tar stream. The volume's agent need not be running.

    Raises MesosctlError at the end if the stream is incomplete, or if files changed while they were read. With
    `is_live`, the volume is known to be in use, and changed files are tolerated.
    """
    with connect_to_host(context, volume.host) as connection:
        result = yield from connection.download(PRELUDE + PACK.format(path=shlex.quote(volume.path)))
    if result.exit_status == FILES_CHANGED and not is_live:
        raise _make_script_error(
            volume, "changed while it was read", result, "stop whatever else writes to it, and try again"
        )
    if result.exit_status not in (0, FILES_CHANGED):
        raise _make_script_error(volume, "cannot be read", result, "correct that, and try again")


def locate_previous_contents(cluster: Cluster, volume: Volume) -> str:
    """Return the path where filling a volume leaves its old contents, or "" if they go to the agent's trash."""
    return "" if cluster.can(Capability.TRASH) else place_of_previous(volume)


def fill_volume(
    context: ClusterWriter, volume: Volume, chunks: Iterable[bytes], *, is_trusted: bool = False, size: int = 0
) -> int:
    """Replace the contents of a volume with a tar stream. No task may be using the volume.

    The old contents are kept (see `locate_previous_contents`). The volume changes only if `chunks` ends without an
    error, so the iterator can verify its data and raise at the end. Device files and privileged programs are kept only
    if the stream `is_trusted`. `size` is the disk space that the data needs, or 0 if that is unknown.

    Returns how many files were disarmed: deleted device files, and files that lost a set-ID bit.
    """
    receive = _receive_through_agent if context.cluster.can(Capability.TRASH) else _receive_through_scripts
    with receive(context, volume) as inbox, connect_to_host(context, volume.host) as connection:
        unpack = UNPACK.format(path=shlex.quote(inbox), size=size, capabilities=CAPABILITIES if is_trusted else "")
        result = connection.upload("".join((PRELUDE, unpack, "" if is_trusted else DISARM, FLUSH)), chunks)

        if result.exit_status == NO_ROOM:
            raise MesosctlError(
                f"the disk of {volume.path} has no room for {size / 2**20:.0f} MB next to its present data",
                where=volume.host,
                fix="the volume is unchanged. Free some space; mesosctl volume list shows the volumes there",
            )
        if result.exit_status != 0:
            raise _make_script_error(volume, "cannot be filled", result, "the volume is unchanged")

    context.record_change(f"{volume.id} filled", volume.host)
    if is_trusted:
        return 0
    after_prefix = result.errors.rpartition(DISARMED)[2]
    return int(after_prefix.split()[0])


def copy_volume(
    context: ClusterWriter, source: Volume, target: Volume, on_progress: Callable[[int], None] = lambda copied: None
) -> int:
    """Fill the `target` volume with an exact copy of `source`, and return the size of the tar stream.

    `on_progress` is called with the number of bytes copied so far.
    """
    copied = 0

    def record_progress(total: int) -> None:
        nonlocal copied
        copied = total
        on_progress(total)

    with closing(read_volume(context, source)) as chunks:
        fill_volume(context, target, count_bytes(chunks, record_progress), is_trusted=True)
    return copied


@contextmanager
def connect_to_host(context: ClusterReader, host: str) -> Iterator[Connection]:
    """Open a new SSH connection to the host with this name, for the duration of the block."""
    with closing(context.connect(context.cluster)) as transport:
        yield transport.connect(context.cluster.host(host))


@contextmanager
def _receive_through_agent(context: ClusterReader, volume: Volume) -> Iterator[str]:
    """Ask the agent for an inbox, and yield the inbox's path.

    If the block succeeds, the agent moves the volume's old contents to its trash, and the new data into the volume.
    Otherwise the inbox is deleted.
    """
    with context.apis() as apis:
        inbox = apis.trash().open_inbox(volume)

    try:
        yield inbox.path
        # Connect again, because an idle connection may not have survived the transfer.
        with context.apis() as apis:
            apis.trash().accept(inbox)
    except BaseException:
        # If this request fails too, the agent deletes the inbox by itself after a while.
        with suppress(MesosctlError), context.apis() as apis:
            apis.trash().discard(inbox)
        raise


@contextmanager
def _receive_through_scripts(context: ClusterReader, volume: Volume) -> Iterator[str]:
    """Like `_receive_through_agent`, for an agent without a trash: scripts create the directory and swap it in."""
    swap = Swap.for_volume(volume)
    accounts = _find_app_accounts(context, volume)

    def run(script: str, fix: str = "the volume is unchanged") -> Completed:
        with connect_to_host(context, volume.host) as connection:
            result = connection.upload(PRELUDE + script, ())
        if result.exit_status != 0:
            raise _make_script_error(volume, "cannot be filled", result, fix)
        return result

    try:
        run(swap.prepare())
        yield swap.incoming
        # Make the app's account the owner of the new files.
        if accounts:
            run(swap.hand_over(accounts))
        # Check again that no task uses the volume. Marathon keeps the app stopped only for a limited time, which may
        # have run out during the transfer.
        await_volume(context, volume.id, volume.host)
    except BaseException:
        # If this fails, the next filling of the volume deletes the leftovers.
        with suppress(MesosctlError):
            run(swap.discard())
        raise

    swapped = run(swap.commit(), f"nothing was deleted: any file that it lacks is in {swap.previous}. Run this again")
    if SET_ASIDE in swapped.errors.splitlines():
        context.events.say(printable(f"The previous contents are in {swap.previous} on {volume.host}"))


def _find_app_accounts(context: ClusterReader, volume: Volume) -> list[str]:
    """Return the Unix accounts that the volume's app runs as. These accounts must be able to write to the volume."""
    if not volume.app:
        return []

    with context.apis() as apis:
        definition = next((item for item in apis.marathon.definitions() if item["id"] == volume.app), None)
    flags = context.cluster.marathon.flags
    default_user = flags.get("task_user") or context.cluster.hardening.task_user or flags.get("mesos_user")
    return list_host_accounts(definition, default_user) if definition else []


def _make_script_error(volume: Volume, what: str, result: Completed, fix: str) -> MesosctlError:
    """Return the error for a script that failed on a volume, with the last lines of its standard error."""
    if result.exit_status == NO_TAR:
        return MesosctlError("GNU tar is not installed", where=volume.host, fix="mesosctl bootstrap installs it")
    reasons = [printable(line) for line in result.errors.splitlines()[-5:]] or [f"exit status {result.exit_status}"]
    return MesosctlError("\n    ".join([f"{volume.path} {what}:", *reasons]), where=volume.host, fix=fix)
