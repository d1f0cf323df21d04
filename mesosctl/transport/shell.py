"""Runs programs in a session, one after another if they allow it.

A session costs a host the start of a login shell and of sudo, which is more than most programs cost. So root's shell
stays, and starts a new `sh` for each program: they share nothing but the login. A program is sent only after the
previous one has ended, because `sh` reads ahead. One that fails ends the session, since it may have left input unread.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable

from mesosctl.transport.session import CommandSession, DeadlineExceeded, LineSplitter
from mesosctl.transport.sudo import Greeting

ONE_PROGRAM = "exec sh -s"
PROGRAMS = 'while read -r marker; do sh -s || exit; echo "$marker"; done'
"""Each program follows a line that is printed back when it has succeeded."""
GREETING = 10.0
"""Seconds until a host that has not begun a program gets the end of its input. A forced command may wait for that."""


def ends_itself(program: str) -> bool:
    """Whether a program needs no end of input."""
    return program.endswith("; exit\n")


class ProgramRun:
    """One program in a session that runs `PROGRAMS` if it ends itself, and `ONE_PROGRAM` otherwise."""

    def __init__(self, program: str, on_line: Callable[[str], None]) -> None:
        self._program = program
        self._on_line = on_line
        self._marker = f"# {secrets.token_hex(8)}"
        self._lines = LineSplitter(self._line)
        self._greeting = Greeting(self._lines.feed)
        self.feed = self._greeting.feed
        """Takes the session's output."""
        self._is_done = False
        self.shell_remains = False
        """Whether the session takes another program."""

    @property
    def has_begun(self) -> bool:
        return self._greeting.over

    @property
    def words(self) -> str:
        """What the host has said instead."""
        return self._greeting.words

    def run_in(self, session: CommandSession) -> int:
        """Returns the exit status, or -1 if there is none. Raises what `CommandSession` raises."""
        try:
            return self._run_in(session)
        finally:
            # The idle session keeps this object. The programs and readers of a thousand hosts take hundreds of MB.
            self._program, self._on_line = "", lambda line: None

    def _run_in(self, session: CommandSession) -> int:
        is_shared = ends_itself(self._program)
        marker = f"{self._marker}\n" if is_shared else ""
        session.send(f"{marker}{self._greeting.command}\n{self._program}".encode())
        if is_shared and self._begins(session):
            while not self._is_done and session.wait():
                pass
            self.shell_remains = self._is_done
            if self._is_done:
                return 0
        session.end_input()
        status = session.finish()
        self._lines.end()
        return status

    def _begins(self, session: CommandSession) -> bool:
        deadline, session.deadline = session.deadline, min(session.deadline, time.monotonic() + GREETING)
        try:
            while not self.has_begun and session.wait():
                pass
        except DeadlineExceeded:
            if session.deadline == deadline:
                raise
        session.deadline = deadline
        return self.has_begun

    def _line(self, line: str) -> None:
        if self._is_done:
            return  # of a daemon that the program has started
        self._is_done = line.endswith(self._marker)
        if line != self._marker:
            self._on_line(line.removesuffix(self._marker))
