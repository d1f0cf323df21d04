"""Runs one command on one host, and separates its output from everything else that the host prints.

The command runs as root in a sh that reads it from standard input, so that no process list shows it. Its own input is
empty. Its output lies between two lines with a nonce: whatever a login shell prints before the first is ignored, and
without the second the output was cut off.

Commands whose errors are kept apart share one login, and cost one round trip each. The standard error of a shared login
does not show where one command ends, so the errors follow the output, after a third such line.
"""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Callable

from mesosctl.engine.failure_causes import lost
from mesosctl.support.frozen import frozen
from mesosctl.transport import Connection

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@frozen()
class Ended:
    """The result of a command."""

    status: int
    """The command's exit status."""
    newline: bool
    """Whether the output ended with a newline, or was empty."""
    errors: str
    """Its standard error, if that was separate."""


def run_command(
    connection: Connection, host: str, command: str, on_line: Callable[[str], None], *, joined: bool, timeout: float
) -> Ended:
    """Run a command, a text for sh; `on_line` gets each line of its output as it arrives.

    `joined`: both outputs are one, so that their order is kept. Raises TransportError, also for an answer that was
    cut off, and after `timeout` seconds.
    """
    nonce = secrets.token_hex(8)
    output = _Output(nonce, on_line)
    connection.run(_program(command, nonce, joined=joined), output.line, timeout=timeout)
    if output.status is None:
        raise lost(host)
    return Ended(output.status, output.empty, "\n".join(output.errors))


def _program(command: str, nonce: str, *, joined: bool) -> str:
    head = f"PATH={PATH}\nexport PATH\ncd\nmain() {{\nprintf '%s\\n' '{nonce} begin'\n"
    run = f"(eval {shlex.quote(command)})"
    end = f"printf '\\n%s %s\\n' '{nonce} end' $?"
    if joined:
        return f"{head}{run} 2>&1\n{end}\n}}\nmain </dev/null\n"
    return (
        f"{head}{{ rest=$( {run} 2>&1 >&3 3>&-; {end}); }} 3>&1\n"
        f"printf '\\n%s\\n%s\\n' '{nonce} errors' \"$rest\"\n}}\nmain </dev/null; exit\n"
    )


class _Output:
    """Extracts the output of a command from what the host prints."""

    def __init__(self, nonce: str, on_line: Callable[[str], None]) -> None:
        self._begin, self._errors, self._end = f"{nonce} begin", f"{nonce} errors", f"{nonce} end "
        self._on_line = on_line
        self._begun = False
        self._is_in_errors = False
        self.errors: list[str] = []
        self.empty = False
        """The last line was empty. If it is still held back at the end, it belongs to our own program, which ends the
        command's last line."""
        self.status: int | None = None

    def line(self, line: str) -> None:
        """Processes a line of the host's output."""
        if not self._begun or self.status is not None:
            self._begun = self._begun or line == self._begin
        elif line.startswith(self._end):
            self.status = int(line.removeprefix(self._end))
        elif self._is_in_errors:
            self.errors.append(line)
        elif line == self._errors:
            self._is_in_errors = True
        else:
            if self.empty:
                self._on_line("")
            self.empty = not line
            if line:
                self._on_line(line)
