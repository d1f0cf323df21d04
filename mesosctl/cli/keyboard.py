"""Reads a password from the terminal while a command is already working on hosts.

This is needed when an SSH login or sudo asks for a password. `getpass` is not suitable, for two reasons. First, the
prompt comes from a host's worker thread, and Ctrl-C does not interrupt such a thread. Second, a live progress table may
be on the screen.
"""

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
lazy import select
lazy import termios

from mesosctl.support import work_clock

POLL_SECONDS = 0.1
"""How long `read_secret` waits for input before it checks again whether the command was interrupted."""

Pause = Callable[[], AbstractContextManager[None]]
"""A function that returns a context manager, which hides a live display (such as a progress table) while it is
active.
"""

_prompt_lock = threading.Lock()
"""Held while a question is asked, so that the threads of several hosts ask one after the other."""
_pauses: list[Pause] = []


def is_attended() -> bool:
    """Return whether somebody is at the terminal to answer a question.

    This is true if the process is in the terminal's foreground, and is not a CI job. A background job cannot read from
    its terminal, and nobody watches the terminal of a CI job.
    """
    try:
        return os.tcgetpgrp(0) == os.getpgrp() and not os.environ.get("CI")
    except OSError:
        return False


@contextmanager
def pause_during_prompts(pause: Pause) -> Iterator[None]:
    """Register a live display's `pause` function for the duration of the `with` block.

    `read_secret` then hides the display whenever it prompts.
    """
    _pauses.append(pause)
    try:
        yield
    finally:
        _pauses.remove(pause)


def read_secret(prompt: str, is_interrupted: Callable[[], bool]) -> str:
    """Show the prompt, and return the line that the user types, without echoing it.

    The result is empty if the user presses Ctrl-D. It is also empty if `is_interrupted` returns True, which happens
    after Ctrl-C.
    """
    with _prompt_lock, work_clock.pause(), ExitStack() as stack:
        if is_interrupted():
            return ""

        for pause in reversed(_pauses):
            stack.enter_context(pause())
        terminal = stack.enter_context(open("/dev/tty", "wb", buffering=0))
        stack.enter_context(_without_echo())
        terminal.write(os.fsencode(f"{prompt}: "))
        stack.callback(terminal.write, b"\n")

        # Poll file descriptor 0 (standard input, which is the terminal). Give up if the main thread has ended, because
        # this thread would otherwise keep the process alive.
        while not is_interrupted() and threading.main_thread().is_alive():
            if select.select([0], [], [], POLL_SECONDS)[0]:
                return os.read(0, 4096).decode(errors="replace").rstrip("\r\n")
    return ""


def show_notice(text: str) -> None:
    """Print a message from a login on standard error, such as a request to touch a hardware key."""
    with _prompt_lock, ExitStack() as stack:
        for pause in reversed(_pauses):
            stack.enter_context(pause())
        with suppress(OSError):  # nobody reads standard error any more
            os.write(2, f"{text}\n".encode(errors="replace"))


@contextmanager
def _without_echo() -> Iterator[None]:
    """Turn off the terminal's echo while the `with` block runs.

    Anything that was typed earlier is discarded, because it would otherwise be taken as the password.
    """
    before, silent = termios.tcgetattr(0), termios.tcgetattr(0)
    local_modes = 3  # the index of `lflag` in the list of attributes
    # Read whole lines (ICANON), and do not show what is typed (ECHO).
    silent[local_modes] = (silent[local_modes] | termios.ICANON) & ~termios.ECHO
    termios.tcsetattr(0, termios.TCSAFLUSH, silent)
    try:
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, before)
