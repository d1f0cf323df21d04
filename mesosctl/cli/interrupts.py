"""Makes a Ctrl-C end the command, whatever code it hits.

Python raises KeyboardInterrupt in whatever code is running. Inside Paramiko or `threading`, that can leave a lock held
or a packet half sent, so that the command's cleanup waits forever. Inside a finalizer, such as `__del__` or the
callback of a weak reference, Python only reports the exception, and the command carries on.
"""

import _thread
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from types import FrameType
lazy import traceback

# After the last delay, the interrupt is raised wherever the thread is. If it is still inside those libraries, it is
# most likely waiting, and a wait is safe to interrupt.
MAX_DELAYS, DELAY_SECONDS = 50, 0.002
_delays = 0


def treat_as_interrupt(*names: str) -> None:
    """Make these signals raise KeyboardInterrupt from now on, if called in the main thread.

    A signal that is being ignored, as SIGHUP is under nohup, stays ignored.
    """
    for name in names:
        if signal.getsignal(signal.Signals[name]) in (signal.SIG_DFL, signal.default_int_handler):
            with suppress(ValueError):  # only the main thread may set a handler
                signal.signal(signal.Signals[name], _interrupt_when_safe)


def _interrupt_when_safe(number: int, frame: FrameType | None) -> None:
    """Raise KeyboardInterrupt, or have the signal repeated if `frame` or one of its callers must not be interrupted."""
    global _delays
    packages = {caller.f_globals.get("__name__", "").partition(".")[0] for caller, _ in traceback.walk_stack(frame)}
    if packages.isdisjoint({"paramiko", "threading"}) or _delays >= MAX_DELAYS:
        _delays = 0
        raise KeyboardInterrupt

    _delays += 1
    # A thread of `threading` could need a lock that the interrupted code holds.
    _thread.start_new_thread(_repeat_signal, (_thread.get_ident(), number))


def _repeat_signal(thread: int, number: int) -> None:
    time.sleep(DELAY_SECONDS)
    signal.pthread_kill(thread, number)


@contextmanager
def repeat_lost_interrupts() -> Iterator[None]:
    """Raise a KeyboardInterrupt again after a finalizer in the `with` block has swallowed it."""
    report = sys.unraisablehook

    def repeat_or_report(unraisable: sys.UnraisableHookArgs) -> None:
        if issubclass(unraisable.exc_type, KeyboardInterrupt):
            # Sending the signal again would interrupt this hook, whose exceptions are lost too.
            sys.setprofile(_interrupt_next_call)
        else:
            report(unraisable)

    sys.unraisablehook = repeat_or_report
    try:
        yield
    finally:
        sys.unraisablehook = report


def _interrupt_next_call(frame: FrameType, event: str, argument: object) -> None:
    if event in ("call", "c_call"):
        sys.setprofile(None)
        raise KeyboardInterrupt
