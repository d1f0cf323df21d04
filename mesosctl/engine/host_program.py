"""Applies resources to one host: compiles the program, has it run there, and reads its results.

The caller provides the connection: that of a run, or Ansible's.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Sequence

from mesosctl.engine.failure_causes import classify_failure, lost, why_not_locked
from mesosctl.resources.program import Lock, Mode, compile_program
from mesosctl.resources.reader import Awaited, Finished, ResultReader, Started, unheard
from mesosctl.resources.types import Resource

Execute = Callable[[str, Callable[[str], None]], None]
"""Runs a sh program on the host as root, and passes on each line that it prints. Raises MesosctlError."""


class HostProgram:
    """The program that checks or changes a host's resources. For the options see `compile_program` and
    `ResultReader`."""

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
        started: Started = unheard,
        finished: Finished = unheard,
        awaited: Awaited = unheard,
    ) -> None:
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
            awaited=awaited,
        )

    def run(self, execute: Execute) -> ResultReader:
        """Run the program. Raises TransportError if the host is locked, a resource failed, or the answer is
        incomplete."""
        reader = self.reader
        execute(self._program, reader.line)
        if reader.locked:
            raise why_not_locked(self._host, reader.locked, reader.cause, reader.holder)
        if reader.failed:
            raise classify_failure(self._host, reader.failed)
        if not reader.complete:
            raise lost(self._host)
        return reader
