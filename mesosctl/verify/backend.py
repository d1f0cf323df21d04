"""A testinfra backend that runs the commands of `mesosctl verify` over mesosctl's own SSH connections.

The acceptance checks of `mesosctl verify` are written with testinfra, a pytest plugin. With this backend, the checks
reach a host in the same way as every other mesosctl command. The backend behaves like testinfra's own SSH backend
logged in as root. tests/integration/health/test_testinfra_backend.py compares the two.
"""

import shlex
from collections.abc import Callable
from typing import Any

from testinfra.backend.base import BaseBackend, CommandResult
from testinfra.host import Host
from testinfra.modules.file import GNUFile

from mesosctl.verify.commands import CommandOutput

ENGLISH_MESSAGES = '[ -z "${LC_ALL:-}" ] || export LANG="$LC_ALL"; unset LC_ALL; export LC_MESSAGES=C'
"""Shell code that makes programs print their messages in English, because checks parse the messages.

LC_ALL would override LC_MESSAGES, so its value is moved to LANG. That keeps the host's character set. Otherwise `ls`
would garble names that are not ASCII.
"""


class SuiteHost(Host):  # type: ignore[misc]
    """A testinfra host that reports a failed command with the command's own error message."""

    def __init__(self, backend: BaseBackend) -> None:
        super().__init__(backend)
        # testinfra would first run several commands, only to find out that the host runs Linux.
        self.file = type(GNUFile.__name__, (GNUFile,), {"_host": self})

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

    def __init__(self, name: str, run_command: Callable[[str, str], CommandOutput]) -> None:
        """`run_command` gets the host's name and the text of a command."""
        super().__init__(name)
        self._run_command = run_command
        self._encoding = "utf-8"

    def run(self, command: str, *args: str, **_: Any) -> CommandResult:
        """Run a command on the host, and return its exit status and output.

        Raises TransportError if the connection is lost, or if the response is incomplete.
        """
        # Inside `with host.sudo():`, testinfra replaces `get_command` with a function that calls `get_sudo_command`.
        text = self.get_command(command, *args)
        output = self._run_command(self.hostname, f"{ENGLISH_MESSAGES}; {text}")
        return self.result(output.status, text.encode(), output.stdout, output.stderr)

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
