"""Connects this process's standard streams, or its terminal, to a command that runs inside a task's container.

`mesosctl app exec` uses this module. It sends input, window sizes and Ctrl-C to the session
(`clients/task_session.py`), and prints the command's output.
"""

import os
import select
import signal
import sys
import termios
import threading
import tty
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import Any

lazy from mesosctl.clients.task_session import AttachableSession, Input, Size

_STDIN, _STDOUT, _STDERR = 0, 1, 2
_CHUNK_BYTES = 2**16
_HEARTBEAT_SECONDS = 10.0
"""How long input may be idle before a heartbeat is sent.

Heartbeats keep firewalls from dropping the connection, and show whether it still works.
"""


def has_terminal() -> bool:
    return os.isatty(_STDIN) and os.isatty(_STDOUT)


def attach(session: AttachableSession, command: Sequence[str], *, terminal: bool) -> int:
    """Run the command in the session, relay its input and output until it exits, and return its exit code.

    With `terminal`, the command gets a remote terminal, and the local terminal is in raw mode while the command runs.
    The first SIGINT is passed on to the command, and a second SIGINT raises KeyboardInterrupt. Raises MesosctlError.
    """
    # The handler of SIGWINCH writes to this pipe, to wake up the thread that waits for input.
    resize_reader, resize_writer = os.pipe()
    os.set_blocking(resize_writer, False)

    def handle_resize() -> None:
        with suppress(BlockingIOError):
            os.write(resize_writer, b".")

    def handle_interrupt() -> None:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        threading.Thread(target=session.interrupt, daemon=True).start()

    with closing(session), ExitStack() as restore:

        def install_handler(number: signal.Signals, handler: Callable[[], object]) -> None:
            """Handle a signal until the session ends.

            A signal that is being ignored, such as SIGHUP under nohup, stays ignored.
            """
            if signal.getsignal(number) != signal.SIG_IGN:
                previous_handler = signal.signal(number, lambda *_: handler())
                restore.callback(signal.signal, number, previous_handler)

        if terminal:
            install_handler(signal.SIGWINCH, handle_resize)
        variables = {"TERM": os.environ.get("TERM") or "xterm"} if terminal else {}
        session.start(command, _get_terminal_size() if terminal else None, variables)
        install_handler(signal.SIGINT, handle_interrupt)

        if terminal and os.isatty(_STDIN):
            # Exit through an exception on these signals, so that the terminal's settings are restored.
            for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
                install_handler(number, partial(sys.exit, 128 + number))
            restore.callback(_restore_terminal, termios.tcgetattr(_STDIN))
            # TCSADRAIN keeps what the user has already typed.
            tty.setraw(_STDIN, termios.TCSADRAIN)

        threading.Thread(target=session.feed, args=(_read_inputs(resize_reader, terminal),), daemon=True).start()
        for is_stderr, data in session.output():
            _write_all(_STDERR if is_stderr else _STDOUT, data)
    return session.exit_code()


def _read_inputs(resize_reader: int, terminal: bool) -> Iterator[Input]:
    """Yield what to send to the command: bytes from standard input, a new window size, or None as a heartbeat.

    Empty bytes mean that standard input has ended. The generator then stops, unless `terminal` is set: a terminal still
    needs window sizes and heartbeats. `resize_reader` is a pipe that becomes readable when the window has been resized.
    """
    sources = [_STDIN, resize_reader]
    while terminal or _STDIN in sources:
        ready, _, _ = select.select(sources, [], [], _HEARTBEAT_SECONDS)
        if resize_reader in ready:
            os.read(resize_reader, _CHUNK_BYTES)
            yield _get_terminal_size()
        if _STDIN in ready:
            try:
                data = os.read(_STDIN, _CHUNK_BYTES)
            except BlockingIOError:
                continue
            # Standard input is closed, or is open only for writing, as under nohup. Treat that as its end.
            except OSError:
                data = b""
            if not data:
                sources.remove(_STDIN)
            yield data
        if not ready:
            yield None


def _write_all(descriptor: int, data: bytes) -> None:
    """Write all of `data`, waiting if the descriptor is non-blocking and full."""
    while data:
        try:
            written = os.write(descriptor, data)
            data = data[written:]
        except BlockingIOError:
            select.select([], [descriptor], [])


def _get_terminal_size() -> Size:
    """Return the terminal's (rows, columns), or 24 by 80 if it is unknown."""
    for descriptor in (_STDOUT, _STDIN):
        with suppress(OSError):
            columns, rows = os.get_terminal_size(descriptor)
            if rows and columns:
                return rows, columns
    return 24, 80


def _restore_terminal(settings: list[Any]) -> None:
    # This fails if the terminal has been closed, and then there is nothing to restore.
    with suppress(termios.error):
        termios.tcsetattr(_STDIN, termios.TCSADRAIN, settings)
