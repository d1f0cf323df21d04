"""Checks or applies a list of resources on one host.

`HostProgram` compiles the resources into a sh program, runs the program on the host, and reads the results from its
output. The caller provides the function that executes the program, so that either mesosctl's own SSH connection or
Ansible's can be used.
"""

import secrets
from collections.abc import Callable, Sequence

from mesosctl.engine.failure_causes import classify_failure, make_connection_lost_error, make_lock_error
from mesosctl.resources.program import Lock, Mode, compile_program
from mesosctl.resources.reader import LockWaitCallback, ResultCallback, ResultReader, StartCallback, ignore_progress
from mesosctl.resources.types import Resource

Execute = Callable[[str, Callable[[str], None]], None]
"""A function that runs a sh program on the host as root, and passes each line of output to a callback.

It raises MesosctlError on failure.
"""


class HostProgram:
    """A compiled program that checks or changes a host's resources, together with the reader of its output."""

    def __init__(
        self,
        host: str,
        resources: Sequence[Resource],
        mode: Mode,
        *,
        mask: Callable[[str], str],
        step_timeout: int,
        lock: Lock | None = None,
        unlock: bool = False,
        dirty: frozenset[str] = frozenset(),
        started: StartCallback = ignore_progress,
        finished: ResultCallback = ignore_progress,
        on_lock_wait: LockWaitCallback = ignore_progress,
    ) -> None:
        """Compile the program. Nothing is sent yet.

        `mode` says whether the program changes the host or only checks it. `step_timeout` is the number of seconds that
        one package installation or service start may take. `mask` hides secrets in the output.

        `lock` keeps other operators away from the host. The program takes or renews that lock, and releases it at the
        end if `unlock` is true.

        `dirty` has the names of services that are due for a restart, and is needed only in a dry run. A real run notes
        pending restarts on the host, where its later programs find them. A dry run must not write to the host, so the
        caller passes the names from each program to the next.

        The last three arguments are progress callbacks. `started` and `finished` are called when the work on a resource
        begins and ends. `on_lock_wait` is called if the program has to wait for the lock.
        """
        # The program begins each line of results with this random word, so the reader can ignore any other output.
        nonce = secrets.token_hex(8)
        self._host = host
        self._program = compile_program(
            resources, mode, nonce=nonce, step_timeout=step_timeout, lock=lock, unlock=unlock, dirty=dirty
        )

        self.reader = ResultReader(
            resources,
            nonce,
            revert=mode.revert,
            diff=mode.diff,
            mask=mask,
            started=started,
            finished=finished,
            on_lock_wait=on_lock_wait,
        )

    def run(self, execute: Execute) -> ResultReader:
        """Run the program, and return the reader with its results.

        Raises TransportError if the host is locked, a resource has failed, or the output is incomplete.
        """
        reader = self.reader
        execute(self._program, reader.read_line)
        if reader.locked:
            raise make_lock_error(self._host, reader.locked, reader.cause, reader.holder)
        if reader.failed:
            raise classify_failure(self._host, reader.failed)
        if not reader.complete:
            raise make_connection_lost_error(self._host)
        return reader
