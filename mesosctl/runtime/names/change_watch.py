"""Has the kernel report changed files and exited processes, so that an idle controller need not poll for them.

Files are watched with F_NOTIFY of fcntl(2). inotify would use up one of root's 128 instances, which all containers of a
machine share.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
import signal
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

_CHANGES = fcntl.DN_MODIFY | fcntl.DN_CREATE | fcntl.DN_DELETE


@contextmanager
def watch_for_change(event: asyncio.Event, files: Iterable[str], pids: Iterable[int]) -> Iterator[None]:
    """Set `event` when something changes in the folder of a file or of its link's target, or when a process exits.

    If the kernel cannot watch them, the event is set at once, so that the caller polls. A file that is a mount point,
    or whose folder does not exist yet, can change unnoticed.
    """
    loop = asyncio.get_running_loop()
    # The handler is never removed, because a late signal would then kill the process.
    loop.add_signal_handler(signal.SIGIO, event.set)
    folders = {os.path.dirname(path) for file in files for path in (os.path.abspath(file), os.path.realpath(file))}

    def note_exit(descriptor: int) -> None:
        loop.remove_reader(descriptor)
        event.set()

    with ExitStack() as cleanup:
        try:
            for folder in filter(os.path.isdir, folders):
                cleanup.callback(os.close, descriptor := os.open(folder, os.O_RDONLY))
                fcntl.fcntl(descriptor, fcntl.F_NOTIFY, _CHANGES)
            for pid in pids:
                cleanup.callback(os.close, descriptor := os.pidfd_open(pid))
                loop.add_reader(descriptor, note_exit, descriptor)
                cleanup.callback(loop.remove_reader, descriptor)
        except (OSError, AttributeError):  # a Python that was built for Linux before 5.3 has no pidfd_open
            event.set()
        yield
