"""Runs sh programs as root in an SSH session, and reuses the session for further programs where possible.

A new session makes the host start a login shell and sudo, which takes longer than most programs run. So root's shell
stays open in a loop, and starts a new `sh` for each program. The programs share nothing but the login.

Each `sh` reads its program from the session's standard input. A program is sent only after the previous program has
ended, because the previous `sh` would otherwise read ahead and swallow the new text. A failed program ends the session,
because part of its text may be left unread.

Two random lines frame a program's output. The "greeting" is printed just before the program starts, and separates the
program's output from anything that the login has printed. The "marker" is printed after the program has succeeded.
"""

import secrets
import time
from collections.abc import Callable

from mesosctl.transport.sessions.session import CommandSession, DeadlineExceeded, LineSplitter
from mesosctl.transport.sessions.sudo import Greeting

SINGLE_PROGRAM_COMMAND = "exec sh -s"
"""The command of a session that runs a single program. The program ends when the session's input ends."""
PROGRAM_LOOP_COMMAND = 'while read -r marker; do sh -s || exit; echo "$marker"; done'
"""The command of a reusable session.

For each program, the loop reads a marker line from its input, and then runs the program with `sh -s`. If the program
succeeds, the loop prints the marker. Otherwise the loop exits.
"""
READ_AT_ONCE = 'if command -v shopt >/dev/null && _whole_text=$(head -c {size}); then eval "$_whole_text"; exit; fi\n'
"""A line that makes bash read the program after it in one piece. Other shells lack `shopt`, and skip the line.

Where `sh` is bash, as on Red Hat systems, it would otherwise make a system call for each byte of the program.
"""
LONG_PROGRAM_BYTES = 4096
"""The size from which `READ_AT_ONCE` saves more than its process costs."""
START_TIMEOUT_SECONDS = 10.0
"""The seconds to wait for a program to start, before the session's input is closed.

sshd may be configured to run a forced command instead of our shell. That command may be waiting for the end of its
input, and would hang if the input stayed open.
"""


def ends_with_exit(program: str) -> bool:
    """Return whether a program ends with `exit`.

    Such a program needs no end of input to stop, so the session's input can stay open for the next program.
    """
    return program.endswith("; exit\n")


def encode_program(program: str) -> bytes:
    """Return the input with which `sh -s` runs a program."""
    text = program.encode()
    # A program that does not end with `exit` may read a part of its own text as input.
    if len(text) < LONG_PROGRAM_BYTES or not ends_with_exit(program):
        return text
    return READ_AT_ONCE.format(size=len(text)).encode() + text


class ProgramRun:
    """Sends one program to a session, and passes its output on line by line.

    The session's command must be `PROGRAM_LOOP_COMMAND` if the program `ends_with_exit`, and `SINGLE_PROGRAM_COMMAND`
    otherwise.
    """

    def __init__(self, program: str, on_line: Callable[[str], None]) -> None:
        self._program = program
        self._on_line = on_line
        self._marker = f"# {secrets.token_hex(8)}"
        self._lines = LineSplitter(self._handle_line)
        # `Greeting` filters the output: it holds back everything up to the greeting, and passes on the rest.
        self._greeting = Greeting(self._lines.feed)
        self.feed = self._greeting.feed
        """The callback for the session's output. Whoever owns the session must pass all output to it."""
        self._is_done = False
        self.shell_remains = False
        """Whether the session is still open after the program, and can run another."""

    @property
    def has_begun(self) -> bool:
        """Whether the greeting has arrived, which shows that root's shell is starting the program."""
        return self._greeting.over

    @property
    def output_before_start(self) -> str:
        """What the host printed before the greeting. This may explain why a program has not started."""
        return self._greeting.output_before_marker

    def run_in(self, session: CommandSession) -> int:
        """Run the program, and return its exit status, or -1 if there is none.

        The exceptions of `CommandSession` pass through.
        """
        try:
            return self._run_in(session)
        finally:
            # The idle session keeps this object alive. Release the program's text and the callback, because they would
            # take hundreds of MB for a thousand hosts.
            self._program, self._on_line = "", lambda line: None

    def _run_in(self, session: CommandSession) -> int:
        reuses_session = ends_with_exit(self._program)
        marker = f"{self._marker}\n" if reuses_session else ""
        session.send(f"{marker}{self._greeting.command}\n".encode() + encode_program(self._program))

        if reuses_session and self._wait_for_start(session):
            while not self._is_done and session.wait():
                pass
            self.shell_remains = self._is_done
            if self._is_done:
                return 0

        # The session cannot be reused, so let it end, and take its exit status.
        session.end_input()
        status = session.finish()
        self._lines.end()
        return status

    def _wait_for_start(self, session: CommandSession) -> bool:
        """Wait up to `START_TIMEOUT_SECONDS` for the program to begin, and return whether it has."""
        original_deadline = session.deadline
        session.deadline = min(original_deadline, time.monotonic() + START_TIMEOUT_SECONDS)
        try:
            while not self.has_begun and session.wait():
                pass
        except DeadlineExceeded:
            # Only the session's original deadline is an error. Reaching the shorter start deadline just returns False.
            if session.deadline == original_deadline:
                raise
        session.deadline = original_deadline
        return self.has_begun

    def _handle_line(self, line: str) -> None:
        """Pass on a line of output, and detect the marker, which ends the program's output.

        If the program's last line has no newline, the marker arrives at the end of that line.
        """
        if self._is_done:
            # This line comes from a daemon that the program has started.
            return
        self._is_done = line.endswith(self._marker)
        if line != self._marker:
            self._on_line(line.removesuffix(self._marker))
