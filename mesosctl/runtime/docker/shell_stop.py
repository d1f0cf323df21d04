"""Gracefully stops the programs in a Docker container whose first process is a shell, as with `sh -c COMMAND`.

The engine signals only the first process, and a shell does not forward signals. Killing the shell would make the kernel
kill everything else in the container. So the shell is frozen with SIGSTOP instead. The container stays alive, but the
shell cannot start its next command. The programs below the shell are then signalled from the host.

Only the shell's direct children are signalled at first. A deeper process is signalled only after its parent has exited.
This lets a server stop its own workers in an orderly way. Celery's workers, for example, abandon their jobs if they are
signalled directly.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from signal import Signals

from mesosctl.runtime.process.processes import find_descendants
from mesosctl.runtime.process.stop_order import ProcessStatus, read_status

_POLL_SECONDS = 0.1


def freeze_shell(pid: int, container_id: str, stop_signal: int, *, has_init: bool) -> bool:
    """Freeze a container's first process if its programs would miss the stop signal. Return whether it was frozen.

    `pid` is the id of the first process on the host. The programs would miss the signal if the container's command is a
    shell without a `trap`. A shell with a `trap` is expected to stop its programs itself. With `has_init`, the first
    process is Docker's init program, and the container's command is the child of that process.
    """
    try:
        if container_id not in Path(f"/proc/{pid}/cgroup").read_text():
            # The engine runs in a virtual machine, so on this host the pid belongs to another process.
            return False
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        command = read_status(int(children[0]) if has_init and children else pid)
        if command is None or not command.is_shell or _has_trap(command, stop_signal):
            return False
        os.kill(pid, Signals.SIGSTOP)
    except OSError:  # the process has exited, or this agent is not root
        return False
    return True


async def stop_programs(frozen_pid: int, stop_signal: int) -> None:
    """Send the stop signal to the descendants of `frozen_pid`, parents first, and return when all have exited."""
    signalled: set[int] = set()
    living: dict[int, ProcessStatus] = {}
    listed: set[int] | None = None
    while True:
        # Also include the processes that were found in earlier rounds. If the container shares the host's PID
        # namespace, orphans are adopted by the host's init, and are no longer descendants of the frozen process.
        previously_listed, listed = listed, {*living, *find_descendants(frozen_pid, *living)}
        living = {pid: process for pid in listed if (process := read_status(pid))}
        # Finish only after two equal listings in a row, because a single listing can miss the children of a process
        # that is just exiting.
        if not living and listed == previously_listed:
            return

        for pid, process in living.items():
            # Signal a process only if its parent is not in `living`. That is true for the children of the frozen
            # process, and for processes whose parent has exited.
            if process.parent not in living and pid not in signalled:
                signalled.add(pid)
                with suppress(OSError):
                    # The image's stop signal is meant for the image's main program. Programs without a handler for that
                    # signal get SIGTERM, because SIGQUIT, for example, would make them dump core.
                    os.kill(pid, stop_signal if process.handles(stop_signal) else Signals.SIGTERM)
        await asyncio.sleep(_POLL_SECONDS)


def parse_signal(name: str) -> int:
    """Return the number of an image's STOPSIGNAL, such as `SIGQUIT`, `quit` or `3`; SIGTERM if it is unknown."""
    if name.isdecimal():
        return int(name) or Signals.SIGTERM
    return Signals.__members__.get(f"SIG{name.upper().removeprefix('SIG')}", Signals.SIGTERM)


def _has_trap(shell: ProcessStatus, stop_signal: int) -> bool:
    """Return whether a shell handles the stop signal or ignores SIGTERM."""
    return shell.handles(stop_signal) or bool(shell.ignored >> (Signals.SIGTERM - 1) & 1)
