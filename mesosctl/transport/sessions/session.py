"""Defines `CommandSession`, one running remote command. `paramiko.session` and `openssh.session` implement it.

The calling thread transfers the command's input, its standard output and its standard error. The thread never waits for
just one of these streams. The command could be blocked on another stream, and both sides would then wait forever.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable

CHUNK_BYTES = 32768
BULK_WINDOW = 2**22
"""The bytes that the host may send ahead in a download. No session buffers more than this."""
CHECK_INTERVAL_SECONDS = 0.5
"""The seconds between checks of the time limits while nothing arrives."""
WAIT_AFTER_EXIT_SECONDS = 1.0
"""The seconds to wait for more output after a command has exited.

The stream may never end, because a daemon that the command has started can keep it open.
"""
SEND_TIMEOUT_SECONDS = 0.25
"""How many seconds a send may block before the command's output is read again."""
MAX_ERROR_BYTES = 4096


class DeadlineExceeded(Exception):
    """The session has exceeded its time limit."""


class ConnectionLost(Exception):
    """The connection has ended, or the peer shows no sign of life."""


class SessionRefused(Exception):
    """The connection works, but the server refuses to open another session on it."""


class CommandSession(ABC):
    """A running remote command. Every method may raise DeadlineExceeded or ConnectionLost."""

    def __init__(self, on_output: Callable[[bytes], None], deadline: float, *, is_bulk: bool) -> None:
        """`on_output` is called with each piece of standard output. `deadline` is a value of `time.monotonic()`.

        Set `is_bulk` for large output that must arrive in full, such as a download. The session then uses larger
        buffers, and always waits for the end of the stream.
        """
        self._is_bulk = is_bulk
        self.on_output = on_output
        self.deadline = deadline
        self._errors = b""
        self._silence_timer_reset_at = 0.0

    @property
    def errors(self) -> str:
        """The last 4 KiB of standard error."""
        return self._errors.decode("utf-8", "replace")

    def resume(self, deadline: float) -> None:
        """Prepare an idle session for new work, with a new deadline.

        The idle time does not count as silence of the server.
        """
        self.deadline = deadline
        self.reset_silence_timer()
        self._errors = b""

    def reset_silence_timer(self) -> None:
        """Count the server's silence from now on.

        Call this when the server had to wait for us, and so had nothing to send.
        """
        self._silence_timer_reset_at = time.monotonic()

    def send(self, data: bytes, *, has_reader: bool = False) -> bool:
        """Write all of `data` to the command's standard input. Return False if the command has stopped reading.

        While the command accepts no data, this method reads the command's output and checks that the connection is
        alive. Set `has_reader` to skip both, if another thread is reading the output.
        """
        view = memoryview(data)
        while view:
            sent = self._send_some(view)
            if sent is None:
                return False

            # Nothing could be sent. The command may be blocked on writing its output, and would read more input only
            # after we have read that output.
            if sent == 0 and not has_reader:
                self.read_available_output()
                self._check_alive()
            view = view[sent:]
        return True

    def wait(self) -> bool:
        """Wait for more output and read it. Return False if no more will come."""
        silence_after_exit = 0.0
        while not self._wait_for_output(self._limit_wait(CHECK_INTERVAL_SECONDS)):
            self._check_alive()
            if self._has_exit_status() and not self._is_bulk:
                if silence_after_exit >= WAIT_AFTER_EXIT_SECONDS:
                    return False
                silence_after_exit += CHECK_INTERVAL_SECONDS

        ended = self._has_output_ended()
        self.read_available_output()
        return not ended

    def finish(self) -> int:
        """Read all output and wait for the command to end. Return its exit status, or -1 if there is none."""
        while self.wait():
            pass
        return self._wait_for_exit_status()

    @abstractmethod
    def end_input(self) -> None:
        """Let the command read the end of its input."""

    @abstractmethod
    def read_available_output(self) -> None:
        """Read what is available now from both output streams.

        Output that arrives in the meantime is left for the next call, which bounds the memory used.
        """

    @abstractmethod
    def close(self) -> None:
        """Close the session. A command that is still running is not killed, but dies when it next writes output."""

    @abstractmethod
    def _send_some(self, data: memoryview) -> int | None:
        """Return how many bytes could be sent in SEND_TIMEOUT_SECONDS, or None if the command has stopped reading."""

    @abstractmethod
    def _wait_for_output(self, seconds: float) -> bool:
        """Wait up to `seconds`, and return whether there is output to read or the output has ended."""

    @abstractmethod
    def _has_exit_status(self) -> bool: ...

    @abstractmethod
    def _has_output_ended(self) -> bool: ...

    @abstractmethod
    def _wait_for_exit_status(self) -> int: ...

    def _record_errors(self, data: bytes) -> None:
        self._errors = (self._errors + data)[-MAX_ERROR_BYTES:]

    def _limit_wait(self, longest: float) -> float:
        """Return the seconds to wait: `longest`, or less if the deadline comes sooner."""
        return max(0.0, min(longest, self.deadline - time.monotonic()))

    def _check_alive(self) -> None:
        """Raise if the deadline has passed."""
        if time.monotonic() >= self.deadline:
            raise DeadlineExceeded


class LineSplitter:
    """Cuts a stream of bytes into lines of text."""

    def __init__(self, on_line: Callable[[str], None]) -> None:
        self._on_line = on_line
        self._unfinished_line: list[bytes] = []

    def feed(self, data: bytes) -> None:
        self._unfinished_line.append(data)
        if b"\n" not in data:
            return
        *lines, rest = b"".join(self._unfinished_line).split(b"\n")
        self._unfinished_line = [rest] if rest else []
        for line in lines:
            self._on_line(line.decode("utf-8", "replace"))

    def end(self) -> None:
        """Pass on the last line, if it did not end with a newline."""
        rest, self._unfinished_line = b"".join(self._unfinished_line), []
        if rest:
            self._on_line(rest.decode("utf-8", "replace"))
