"""Starts and ends the `ssh` process that holds one connection, and passes its prompts to mesosctl.

The process has no terminal, so it runs an "askpass" program for each prompt. Our askpass program inherits the standard
error of `ssh`, which is a socket to mesosctl. It writes the prompt to that socket and reads the answer from it, so no
secret appears in a file, an argument or the environment.
"""

import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
from contextlib import suppress
from pathlib import Path

from mesosctl.transport.sockets import hang_up

ASKPASS_SCRIPT = r"""#!/bin/sh
printf '\0%s\0%s\0' "$SSH_ASKPASS_PROMPT" "$1" >&2
[ "$SSH_ASKPASS_PROMPT" = none ] && exit
IFS= read -r answer <&2 || kill "$PPID"
printf '%s\n' "$answer"
"""
"""The askpass program. Without an answer it ends `ssh`, which would otherwise send an empty answer to the server."""
RUN_AND_CLEAN_UP = (
    'folder=$1; printf %s "$2" >"$SSH_ASKPASS"; shift 2; "$@"; '
    'exec <&2 >&2; { read -r nothing <&2; rm -rf "$folder"; } &'
)
"""A script that writes the askpass program, runs `ssh`, and removes the connection's folder even if mesosctl is killed.

It waits until mesosctl has closed the socket for prompts, because mesosctl reads the log after `ssh` has exited.
"""
MAX_PARENT_LENGTH = 50
"""The longest path of the folder's parent. The path of a socket is limited to about 100 bytes."""


def is_openssh_installed() -> bool:
    return shutil.which("ssh") is not None


class OpenSshProcess:
    """An `ssh` process, with a private folder for its control socket, its log and its known_hosts file."""

    def __init__(self) -> None:
        """Create the folder. Raises OSError."""
        self.folder = Path(tempfile.mkdtemp(prefix="mesosctl-ssh-", dir=_choose_parent_folder()))
        self.prompt_socket, self._ssh_errors = socket.socketpair()
        self._process: subprocess.Popen[bytes] | None = None
        self._close_lock = threading.Lock()

    def start(self, command: list[str], connection: socket.socket) -> None:
        """Run `ssh` with `connection` as its standard input and output, and close our copy of that. Raises OSError."""
        askpass = self.folder / "askpass"
        with connection, self._ssh_errors:
            # The shell fills the file. A thread that forks meanwhile would inherit our own descriptor of it, and Linux
            # refuses to execute a file that is open for writing.
            os.close(os.open(askpass, os.O_CREAT | os.O_RDONLY, 0o700))
            # OpenSSH before 8.4 uses the askpass program only if DISPLAY is set.
            environment = {"DISPLAY": "none", **os.environ, "SSH_ASKPASS": str(askpass), "SSH_ASKPASS_REQUIRE": "force"}
            self._process = subprocess.Popen(
                ["sh", "-c", RUN_AND_CLEAN_UP, "sh", str(self.folder), ASKPASS_SCRIPT, *command],
                stdin=connection.fileno(),
                stdout=connection.fileno(),
                stderr=self._ssh_errors.fileno(),
                env=environment,
                # This takes away the terminal, and keeps Ctrl-C from ending `ssh` before mesosctl has cleaned up.
                start_new_session=True,
            )

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def close(self) -> None:
        """End `ssh` with all its helpers, and remove the folder."""
        with self._close_lock:
            if self._process and self.is_running:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(self._process.pid, signal.SIGKILL)
                self._process.wait()
            hang_up(self.prompt_socket)
            self._ssh_errors.close()
            shutil.rmtree(self.folder, ignore_errors=True)


def _choose_parent_folder() -> str:
    """Return a writable folder with a short path, in which programs may run. Hardened machines forbid that in /tmp."""
    candidates = (os.environ.get("XDG_RUNTIME_DIR", ""), tempfile.gettempdir(), "/tmp", os.path.expanduser("~"))
    for path in candidates:
        is_usable = 0 < len(path) <= MAX_PARENT_LENGTH and os.access(path, os.W_OK | os.X_OK)
        if is_usable and not os.statvfs(path).f_flag & getattr(os, "ST_NOEXEC", 0):
            return path
    return tempfile.gettempdir()
