"""Reads a secret from the terminal in the middle of a run.

`getpass` does not do for that: the question comes from a host's thread, which Ctrl-C does not reach, and a live table
may be on the screen.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

POLL = 0.1
"""Seconds between checks whether the run was interrupted."""

Pause = Callable[[], AbstractContextManager[None]]

_turn = threading.Lock()
_pauses: list[Pause] = []


def is_attended() -> bool:
    """Whether somebody can answer. A background job cannot read its terminal, and nobody watches that of a CI job."""
    try:
        return os.tcgetpgrp(0) == os.getpgrp() and not os.environ.get("CI")
    except OSError:
        return False


@contextmanager
def pausing(pause: Pause) -> Iterator[None]:
    """While the body runs, each question is asked inside `pause`, which takes a live display off the screen."""
    _pauses.append(pause)
    try:
        yield
    finally:
        _pauses.remove(pause)


def read_secret(prompt: str, is_interrupted: Callable[[], bool]) -> str:
    """Ask, and return the typed line. It is empty after Ctrl-C or Ctrl-D."""
    import select

    with _turn, ExitStack() as stack:
        if is_interrupted():
            return ""
        for pause in reversed(_pauses):
            stack.enter_context(pause())
        terminal = stack.enter_context(open("/dev/tty", "wb", buffering=0))
        stack.enter_context(_without_echo())
        terminal.write(os.fsencode(f"{prompt}: "))
        stack.callback(terminal.write, b"\n")
        while not is_interrupted() and threading.main_thread().is_alive():
            if select.select([0], [], [], POLL)[0]:
                return os.read(0, 4096).decode(errors="replace").rstrip("\r\n")
    return ""


@contextmanager
def _without_echo() -> Iterator[None]:
    """Also drops what was typed before the question, which would otherwise be sent as a password."""
    import termios

    before, silent = termios.tcgetattr(0), termios.tcgetattr(0)
    silent[3] = (silent[3] | termios.ICANON) & ~termios.ECHO
    termios.tcsetattr(0, termios.TCSAFLUSH, silent)
    try:
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, before)
