"""Closes the ZooKeeper session of a process that has died, so that a new leader is elected without a session timeout.

Each candidate in a leader election starts a watchdog shell, and writes its session's id and password to the shell
through a pipe. When the candidate exits, the kernel closes the pipe. The shell then runs this module as a program. The
program connects to ZooKeeper with the id and password, which "resumes" the session, and closes the session. A candidate
that merely hangs keeps the pipe open, so its session is left alone.

The session's password is never written to disk. No systemd unit or start script is involved, so this works however the
candidate was started. If the shell is killed too, the session expires as usual.
"""

from __future__ import annotations

import logging
import os
import signal
import subprocess
import sys
from contextlib import suppress
from typing import NoReturn

import msgspec

from mesosctl.runtime.coordination.address import ZooKeeperUrl
from mesosctl.runtime.coordination.session import SessionKey, new_client

log = logging.getLogger(__name__)

MODULE = "mesosctl.runtime.coordination.release"
TIMEOUT_SECONDS = 10
"""How long the watchdog tries to reach ZooKeeper. systemd restarts the candidate only when the watchdog is done."""

# The watchdog reads lines until the pipe closes, and passes the last line to the command in its arguments. A shell is
# used because it needs almost no memory or startup time. The shell ignores SIGTERM, which systemd sends as soon as the
# candidate is gone. `printf` is a builtin, so the password appears in no process list.
_WAIT_THEN_RUN = """trap '' HUP INT TERM
last=
while read -r line; do last=$line; done
[ -z "$last" ] || printf %s "$last" | "$@"
"""


class _OrphanedSession(msgspec.Struct, frozen=True):
    """The session of a dead candidate, with everything that is needed to resume it."""

    url: ZooKeeperUrl
    key: SessionKey


class SessionReleaser:
    """The candidate's handle on its watchdog shell. Call `dismiss` after closing the session normally."""

    def __init__(self, url: ZooKeeperUrl) -> None:
        self._url = url
        self._shell: subprocess.Popen[bytes] | None = None
        self._key: SessionKey | None = None

    def register_session(self, key: SessionKey) -> None:
        """Tell the watchdog to close this session when this process exits. This replaces any earlier session.

        Starts the watchdog if it is not running. A failure is only logged.
        """
        try:
            if self._shell is None or self._shell.poll() is not None:
                self.dismiss()
                self._shell = _start_shell()
            if key != self._key:
                assert self._shell.stdin
                self._shell.stdin.write(msgspec.json.encode(_OrphanedSession(self._url, key)) + b"\n")
                self._key = key
        except OSError as error:
            log.warning("If this process dies, its successor must wait for the session timeout: %s", error)

    def dismiss(self) -> None:
        """Kill the watchdog, so that it closes no session."""
        shell, self._shell, self._key = self._shell, None, None
        if shell is not None:
            with shell:  # closes the pipe, and waits
                shell.kill()


def _start_shell() -> subprocess.Popen[bytes]:
    """Start the watchdog shell. Raises OSError."""
    # Both -I and -P keep Python from importing modules from the working directory.
    release = [sys.executable, "-I" if sys.flags.isolated else "-P", "-m", MODULE]
    # "release-session" is only the shell's `$0`. The script gets `release` as its arguments.
    command = ["/bin/sh", "-c", _WAIT_THEN_RUN, "release-session", *release]
    return subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0, start_new_session=True)


def _release(orphan: _OrphanedSession) -> str:
    """Resume and close a session, and return a message about the outcome. Blocks while ZooKeeper is unreachable."""
    client = new_client(orphan.url, TIMEOUT_SECONDS, resume=orphan.key)
    client.start_async().wait()
    # If the session has already ended, ZooKeeper gives the client a new session with another id.
    id_and_password = client.client_id
    client.stop()
    was_resumed = id_and_password and id_and_password[0] == orphan.key.id
    outcome = "was closed" if was_resumed else "had already ended"
    return f"The ZooKeeper session {orphan.key.id:#x} of the exited process {outcome}"


def _exit_with_message(message: str, status: int) -> NoReturn:
    """Print a message and exit at once, without waiting for kazoo's threads."""
    with suppress(OSError):  # the reader of the candidate's output may be gone
        os.write(sys.stderr.fileno(), f"{message}\n".encode())
    os._exit(status)


def main() -> None:
    """Read a session from standard input and close it. The watchdog shell runs this when the candidate has exited."""
    failure = "Cannot close the ZooKeeper session of the exited process, so it must expire"
    signal.signal(signal.SIGALRM, lambda *_: _exit_with_message(f"{failure}: no answer in {TIMEOUT_SECONDS} s", 1))
    signal.alarm(TIMEOUT_SECONDS)
    logging.disable()  # attempts to connect would only repeat what the candidate has logged
    try:
        _exit_with_message(_release(msgspec.json.decode(sys.stdin.buffer.read(), type=_OrphanedSession)), 0)
    # A ValueError means that the files for TLS have changed since the candidate started, and cannot be loaded.
    except ValueError as error:
        _exit_with_message(f"{failure}: {error}", 1)


if __name__ == "__main__":
    main()
