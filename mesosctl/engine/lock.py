"""The locks that allow only one operation at a time on a cluster.

There are two kinds of lock. The first is a file lock on the control machine. The kernel releases the file lock when the
mesosctl process exits. The second is a lock on every host, with an owner and an expiry time. mesosctl works on a host
by sending shell programs to the host, and these programs take and renew the host's lock (resources/lock.sh).

A run that is killed leaves its locks on the hosts. The next run from the same control machine takes those locks over at
once. This is safe because the new run holds the file lock, which proves that the earlier run is dead. A lock from
another control machine is respected until it expires, or until `mesosctl unlock` releases it.
"""

import fcntl
import getpass
import hashlib
import os
import shlex
import socket
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TextIO

from mesosctl.engine.failure_causes import LOCK_LOST, make_lock_error
from mesosctl.engine.lock_holder import Holder, LockedError
from mesosctl.errors import RefusedError
from mesosctl.model import DeclaredCluster, Host
from mesosctl.model.state import ClusterState
from mesosctl.resources.program import Lock
from mesosctl.resources.reader import ignore_progress
from mesosctl.transport import TransportError

_CAUSES_WHILE_RUNNING = ("interrupted", "timeout", "connection-lost")
"""The values of `TransportError.cause` after which our shell program may still be running on the host.

In these cases, the shell program itself releases the host's lock when it exits.
"""
_CAUSES_BEFORE_START = (
    "sudo-password",
    "sudo-refused",
    "no-shell",
    "wrong-user",
    "password-expired",
    "account-expired",
)
"""The values of `TransportError.cause` which mean that our shell program never started, and so took no lock."""


class LocalLock:
    """The control machine's file lock for one cluster. The lock is held from construction until `release`.

    The constructor raises RefusedError if another process of this machine holds the lock.
    """

    def __init__(self, cluster: DeclaredCluster, run_id: str, action: str) -> None:
        path = ClusterState(cluster.state_dir).lock
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._file = path.open("a+")
        _flock(self._file, fcntl.LOCK_EX, cluster)
        self._file.truncate(0)
        self._file.write(
            f"{action} by {describe_operator()}, process {os.getpid()}, run {run_id}, "
            f"since {time.strftime('%H:%M:%S')}\n"
        )
        self._file.flush()

    def release(self) -> None:
        self._file.close()


def refuse_if_locked(cluster: DeclaredCluster) -> None:
    """Raise RefusedError if a process of this machine holds the control machine's lock."""
    with suppress(FileNotFoundError), ClusterState(cluster.state_dir).lock.open() as file:
        _flock(file, fcntl.LOCK_SH, cluster)


def _flock(file: TextIO, kind: int, cluster: DeclaredCluster) -> None:
    """Take the file lock without waiting. If another process holds the lock, close the file and raise RefusedError."""
    try:
        fcntl.flock(file, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        with file:
            file.seek(0)
            holder = file.read().strip()
        raise RefusedError(
            f"another mesosctl is working on the cluster {cluster.name}: {holder or 'it just started'}",
            fix="wait for it to finish",
        ) from None


class ClusterLock:
    """The locks of one operation: the control machine's file lock, and the locks on the hosts.

    The file lock is held from construction until `release`. A host's lock expires after `seconds`, unless a shell
    program on the host renews it. `action` is the operation's name, such as "bootstrap". `warn` prints messages that
    the operator should see at once.
    """

    def __init__(
        self,
        cluster: DeclaredCluster,
        run_id: str,
        action: str,
        seconds: int,
        warn: Callable[[str], None] = ignore_progress,
    ) -> None:
        self._local = LocalLock(cluster, run_id, action)
        self.host_lock = make_host_lock(cluster, run_id, action, seconds)
        """The owner and duration of our lock on the hosts. A shell program needs these values to take the lock."""
        self.warn = warn
        self.possibly_locked: dict[str, Host] = {}
        """The hosts that may still have our lock, by name. These hosts must be unlocked at the end."""
        self.certainly_locked: set[str] = set()
        """The names of the hosts that certainly have our lock.

        A reboot drops a host's lock, so an operation that reboots a host removes the host from this set.
        """
        self._lost_on = ""
        """The name of the host on which our lock was found to be lost, or ""."""

    @contextmanager
    def track_program(self, host: Host, *, unlock: bool = False) -> Iterator[Lock]:
        """Yield the lock description for one shell program on `host`, and record afterwards whether the host is locked.

        The body of the `with` runs the program. `unlock` says that the program releases the lock when it ends. The
        outcome is recorded in `self.possibly_locked` and `self.certainly_locked`.

        Our lock is "lost" if a program finds that the lock has been removed or taken over. After a loss on any host,
        this method raises TransportError for every host, so that the operation changes nothing more.
        """
        if self._lost_on:
            raise make_lock_error(host.name, f"this run has lost its lock on {self._lost_on}", LOCK_LOST)

        was_held = host.name in self.certainly_locked
        is_first_attempt = host.name not in self.possibly_locked
        # While the program runs, the host may or may not have our lock.
        self.possibly_locked[host.name] = host
        self.certainly_locked.discard(host.name)

        try:
            yield replace(self.host_lock, held=was_held)
        except TransportError as error:
            if error.cause == LOCK_LOST:
                self._lost_on = host.name

            never_locked = isinstance(error, LockedError) or (is_first_attempt and error.cause in _CAUSES_BEFORE_START)
            still_locked = was_held and not unlock and error.cause not in _CAUSES_WHILE_RUNNING
            if error.cause == LOCK_LOST or never_locked:
                del self.possibly_locked[host.name]
            elif still_locked:
                self.certainly_locked.add(host.name)
            raise

        if unlock:
            del self.possibly_locked[host.name]
        else:
            self.certainly_locked.add(host.name)

    def release(self) -> None:
        self._local.release()


def make_host_lock(cluster: DeclaredCluster, run_id: str, action: str, seconds: int) -> Lock:
    """Return the description of the lock that a run of this process takes on each host."""
    # A run takes over the host locks of its own control machine, because the file lock proves that their owner is dead.
    # But the file lock lies in the state folder, which holds mesosctl's local files for the cluster. Two runs with
    # different state folders do not exclude each other. So the file lock's path is part of the machine's id, and such
    # runs count as coming from different machines.
    lock_path_hash = hashlib.sha256(os.fsencode(ClusterState(cluster.state_dir).lock.resolve())).hexdigest()[:8]
    machine = f"{_compute_machine_id()}-{os.getuid()}-{lock_path_hash}"
    return Lock(
        run=run_id,
        control_machine=machine,
        seconds=seconds,
        owner=describe_operator(),
        action=action,
        control_pid=os.getpid(),
    )


def build_unlock_script(run_id: str) -> str:
    """Return shell code that releases a run's lock on a host.

    A program of that run may still be working on the host, and will release the lock when it exits. In that case the
    returned code keeps the lock, and only prints a `held_by` line that describes the run.
    """
    return f"unlock {shlex.quote(run_id)}\n"


def is_running_here(holder: Holder) -> bool:
    """Return whether the holder of a host's lock is another mesosctl process that is still running on this machine.

    The file lock does not rule this out, because that process may belong to another user, or use another state folder.
    """
    if not holder.control_pid or not holder.control_machine.startswith(f"{_compute_machine_id()}-"):
        return False

    # Signal 0 only tests whether the process exists.
    try:
        os.kill(holder.control_pid, 0)
    except PermissionError:
        return True
    except ProcessLookupError, OverflowError:
        return False
    return holder.control_pid != os.getpid()


def describe_operator() -> str:
    """Return the operator as other people see them in locks and logs: `user@machine`."""
    return f"{getpass.getuser()}@{socket.gethostname()}"


def _compute_machine_id() -> str:
    """Return an id of this machine.

    The host name is included, because containers of one image may all have the same /etc/machine-id.
    """
    try:
        machine = Path("/etc/machine-id").read_text().strip()
    except OSError:
        machine = ""
    return hashlib.sha256(f"{machine or uuid.getnode()} {socket.gethostname()}".encode()).hexdigest()[:16]
