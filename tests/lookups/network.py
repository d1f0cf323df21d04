"""A network namespace for a test: it has port 53 to itself, and no packet can leave it."""

import ctypes
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


@contextmanager
def private_network() -> Iterator[None]:
    """For this thread, and for the threads and processes that it starts."""
    with open("/proc/thread-self/ns/net", "rb") as original:
        assert _libc.unshare(_CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            yield
        finally:
            _kill_inhabitants()
            assert _libc.setns(original.fileno(), _CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())


def _kill_inhabitants() -> None:
    """Some outlast their parent on purpose."""
    network = os.stat("/proc/thread-self/ns/net")
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if int(process.name) != os.getpid() and os.path.samestat((process / "ns" / "net").stat(), network):
                os.kill(int(process.name), signal.SIGKILL)
