"""A testinfra backend that runs the commands of `mesosctl verify` over mesosctl's own SSH connections.

The acceptance checks of `mesosctl verify` are written with testinfra, a pytest plugin. With this backend, the checks
reach a host in the same way as every other mesosctl command. The backend behaves like testinfra's own SSH backend
logged in as root. tests/integration/test_testinfra_backend.py compares the two.
"""

from __future__ import annotations

import base64
import shlex
from typing import Any

from testinfra.backend.base import BaseBackend, CommandResult
from testinfra.host import Host

from mesosctl.engine.command import run_command
from mesosctl.transport import Connection

COMMAND_SECONDS = 60.0
"""The timeout of one command. It can be short, because a check only reads the current state and never waits."""

ENGLISH_MESSAGES = '[ -z "${LC_ALL:-}" ] || export LANG="$LC_ALL"; unset LC_ALL; export LC_MESSAGES=C'
"""Shell code that makes programs print their messages in English, because checks parse the messages.

LC_ALL would override LC_MESSAGES, so its value is moved to LANG. That keeps the host's character set. Otherwise `ls`
would garble names that are not ASCII.
"""


class SuiteHost(Host):  # type: ignore[misc]
    """A testinfra host that reports a failed command with the command's own error message."""

    def check_output(self, command: str, *args: str, **_: Any) -> str:
        """Return a command's output without trailing line breaks. Raises AssertionError if the command fails."""
        result = self.run(command, *args)
        if result.rc != 0:
            error_lines = result.stderr.strip().splitlines()
            raise AssertionError(
                error_lines[-1] if error_lines else f"`{self.backend.quote(command, *args)}` ended with {result.rc}"
            )
        return str(result.stdout.rstrip("\r\n"))


class Backend(BaseBackend):  # type: ignore[misc]
    """Runs testinfra's commands as root, or as the user of `host.sudo`, with the host's usual PATH and empty input."""

    NAME = "mesosctl"

    def __init__(self, name: str, connection: Connection) -> None:
        super().__init__(name)
        self._connection = connection
        self._encoding = "utf-8"

    def run(self, command: str, *args: str, **_: Any) -> CommandResult:
        """Run a command on the host, and return its exit status and exact output.

        Raises TransportError if the connection is lost, or if the response is incomplete.
        """
        # Inside `with host.sudo():`, testinfra replaces `get_command` with a function that calls `get_sudo_command`.
        text = self.get_command(command, *args)
        lines: list[str] = []
        result = run_command(
            self._connection,
            self.hostname,
            _wrap_with_base64(f"{ENGLISH_MESSAGES}; {text}"),
            lines.append,
            joined=False,  # keep standard error apart
            timeout=COMMAND_SECONDS,
        )
        return self.result(
            result.status, text.encode(), base64.b64decode("".join(lines)), base64.b64decode(result.errors)
        )

    def get_sudo_command(self, command: str, sudo_user: str | None) -> str:
        """Return the command wrapped to run as `sudo_user`, or as root if that is None.

        To run as root, the result uses sudo only if the shell is not root already. A host need not have sudo installed.
        """
        with_sudo = str(super().get_sudo_command(command, sudo_user))
        if sudo_user is not None:
            return with_sudo
        return f'if [ "$(id -u)" = 0 ]; then /bin/sh -c {shlex.quote(command)}; else {with_sudo}; fi'

    def decode(self, data: bytes) -> str:
        """Decode output leniently, so that a Latin-1 comment in a file does not fail the check of its settings."""
        return data.decode(self.encoding, errors="replace")


def _wrap_with_base64(command: str) -> str:
    """Return a script that runs `command`, encodes its stdout and its stderr in base64, and exits with its status.

    The connection carries lines of text, but testinfra's `file.content` and `stdout_bytes` must be exact. So each
    of the two streams is piped through a `base64` of its own. A pipe carries only one stream, and a pipeline hides
    the exit status. Three extra file descriptors therefore carry what the pipes cannot:

        3    carries the command's stdout past the first `base64`, which encodes stderr, to the second `base64`
        4    carries the command's exit status into the variable `status`
        5    carries the encoded stdout past that variable, to the script's own stdout
    """
    # Run the command in a subshell, with stderr going to the pipe and stdout to descriptor 3. A shell prints "Killed"
    # when its child dies from a signal. `2>/dev/null` in the next line keeps that out of the command's output.
    run_and_print_status = f"(exec 2>&1 >&3 3>&- 4>&- 5>&-; eval {shlex.quote(command)}); echo $? >&4"
    encoded = f"{{ {{ {run_and_print_status}; }} 2>/dev/null | base64 >&2; }} 3>&1 | base64 >&5"
    return f'{{ status=$({{ {encoded}; }} 4>&1); }} 5>&1\nexit "$status"'
