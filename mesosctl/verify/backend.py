"""Connects testinfra to hosts over the connections that all commands of mesosctl use.

It behaves like testinfra's own SSH backend for root; tests/integration/test_testinfra_backend.py compares the two.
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
"""A check reads the present state, and waits for nothing."""

ENGLISH_MESSAGES = '[ -z "${LC_ALL:-}" ] || export LANG="$LC_ALL"; unset LC_ALL; export LC_MESSAGES=C'
"""Checks read what programs say. The character set stays the host's, or `ls` would garble names that are not ASCII."""


class SuiteHost(Host):  # type: ignore[misc]
    """testinfra's host, whose failures contain the error message of the command."""

    def check_output(self, command: str, *args: str, **_: Any) -> str:
        """The output of a command, without the line breaks at its end. Raises AssertionError if it failed."""
        out = self.run(command, *args)
        if out.rc != 0:
            said = out.stderr.strip().splitlines()
            raise AssertionError(said[-1] if said else f"`{self.backend.quote(command, *args)}` ended with {out.rc}")
        return str(out.stdout.rstrip("\r\n"))


class Backend(BaseBackend):  # type: ignore[misc]
    """Runs testinfra's commands as root, or as the user of `host.sudo`, with the host's usual PATH and empty input."""

    NAME = "mesosctl"

    def __init__(self, name: str, connection: Connection) -> None:
        super().__init__(name)
        self._connection = connection
        self._encoding = "utf-8"

    def run(self, command: str, *args: str, **_: Any) -> CommandResult:
        """Raises TransportError if the connection is lost, or the answer is incomplete."""
        text = self.get_command(command, *args)  # `host.sudo` replaces this method
        lines: list[str] = []
        ended = run_command(
            self._connection,
            self.hostname,
            _with_encoded_outputs(f"{ENGLISH_MESSAGES}; {text}"),
            lines.append,
            joined=False,
            timeout=COMMAND_SECONDS,
        )
        return self.result(
            ended.status, text.encode(), base64.b64decode("".join(lines)), base64.b64decode(ended.errors)
        )

    def get_sudo_command(self, command: str, sudo_user: str | None) -> str:
        """The command as another user. Root stays root without sudo, which a host need not have."""
        with_sudo = str(super().get_sudo_command(command, sudo_user))
        if sudo_user is not None:
            return with_sudo
        return f'if [ "$(id -u)" = 0 ]; then /bin/sh -c {shlex.quote(command)}; else {with_sudo}; fi'

    def decode(self, data: bytes) -> str:
        """A comment in Latin-1 must not fail the check of a file's settings."""
        return data.decode(self.encoding, errors="replace")


def _with_encoded_outputs(command: str) -> str:
    """A script that runs a command and ends with its status, with each of its outputs in base64.

    The connection carries lines of text, but `file.content` and `stdout_bytes` must be exact. Descriptor 3 takes the
    command's output past the encoder of its errors, 4 takes its status out of the pipes, and 5 is the script's output.
    """
    # A shell says "Killed" when a signal ends its child; that must not count as the command's output.
    run = f"(exec 2>&1 >&3 3>&- 4>&- 5>&-; eval {shlex.quote(command)}); echo $? >&4"
    encoded = f"{{ {{ {run}; }} 2>/dev/null | base64 >&2; }} 3>&1 | base64 >&5"
    return f'{{ status=$({{ {encoded}; }} 4>&1); }} 5>&1\nexit "$status"'
