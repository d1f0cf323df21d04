"""Runs one shell command on one host, and separates its output from everything else that the host prints.

The command runs as root. Its text is sent to the standard input of a shell, so that no process list shows the text. The
command itself reads from /dev/null.

The command's output is framed by two marker lines, `NONCE begin` and `NONCE end STATUS`, where NONCE is a random word.
Anything before the begin marker, such as the greeting of a login shell, is ignored. If the end marker is missing, the
output was cut off.

The caller may want the command's standard error separately. The SSH session's own error stream is no help, because
successive commands share one session, and nothing in that stream shows where a command ends. So the command's errors
are collected on the host. They are printed on standard output, between a third marker line, `NONCE errors`, and the end
marker.
"""

import secrets
import shlex
from collections.abc import Callable

from mesosctl.engine.failure_causes import make_connection_lost_error
from mesosctl.support.frozen import frozen
from mesosctl.transport import Connection

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@frozen()
class CommandResult:
    """The result of a command."""

    status: int
    """The command's exit status."""
    errors: str
    """The command's standard error. It is "" if standard error was merged into the output."""


def run_command(
    connection: Connection, host: str, command: str, on_line: Callable[[str], None], *, joined: bool, timeout: float
) -> CommandResult:
    """Run a sh command, and pass each line of its output to `on_line` as it arrives.

    With `joined`, standard error is merged into the output, so the lines of both streams stay in order. Raises
    TransportError if the connection fails, the output is cut off, or `timeout` seconds pass.
    """
    nonce = secrets.token_hex(8)
    output = _OutputParser(nonce, on_line)
    connection.run(_wrap_command(command, nonce, joined=joined), output.handle_line, timeout=timeout)
    if output.status is None:
        raise make_connection_lost_error(host)
    return CommandResult(output.status, "\n".join(output.errors))


def _wrap_command(command: str, nonce: str, *, joined: bool) -> str:
    """Return the sh program that runs `command`, and prints its output and exit status between the marker lines.

    The program sets PATH, changes to the home directory, and then defines and calls a function `main`. That function
    prints the begin marker, runs the command in a subshell, and prints the end marker with the exit status. `main`
    reads from /dev/null, so the command cannot consume the rest of the program from the shell's standard input.

    With `joined`, the command's standard error is merged into its output.
    """
    program_start = f"PATH={PATH}\nexport PATH\ncd\nmain() {{\nprintf '%s\\n' '{nonce} begin'\n"
    run_in_subshell = f"(eval {shlex.quote(command)})"
    print_end_marker = f"printf '\\n%s %s\\n' '{nonce} end' $?"
    if joined:
        return f"{program_start}{run_in_subshell} 2>&1\n{print_end_marker}\n}}\nmain </dev/null\n"
    # Keep the errors apart. `3>&1` makes descriptor 3 a copy of the real standard output. The command writes its output
    # to that descriptor, so the output arrives at once. The shell variable `rest` captures the command's errors and the
    # end marker. `rest` is printed last, after the errors marker.
    return (
        f"{program_start}{{ rest=$( {run_in_subshell} 2>&1 >&3 3>&-; {print_end_marker}); }} 3>&1\n"
        f"printf '\\n%s\\n%s\\n' '{nonce} errors' \"$rest\"\n}}\nmain </dev/null; exit\n"
    )


class _OutputParser:
    """Extracts a command's output, errors and exit status from the lines that the host prints."""

    def __init__(self, nonce: str, on_line: Callable[[str], None]) -> None:
        self._begin, self._errors, self._end = f"{nonce} begin", f"{nonce} errors", f"{nonce} end "
        self._on_line = on_line
        self._begun = False
        self._is_in_errors = False
        self.errors: list[str] = []
        self._empty = False
        """Whether the last line of output was empty, and has been held back.

        `_wrap_command` prints a newline before the marker that follows the output. If the command's output already ends
        with a newline, this adds an empty line that the command did not print. So an empty line is passed to `on_line`
        only when more output follows.
        """
        self.status: int | None = None

    def handle_line(self, line: str) -> None:
        """Process one line that the host has printed."""
        if not self._begun:
            self._begun = line == self._begin
        elif self.status is not None:
            return  # Whatever follows the end marker is not from the command.
        elif line.startswith(self._end):
            self.status = int(line.removeprefix(self._end))
        elif self._is_in_errors:
            self.errors.append(line)
        elif line == self._errors:
            self._is_in_errors = True
        else:
            if self._empty:
                self._on_line("")
            self._empty = not line
            if line:
                self._on_line(line)
