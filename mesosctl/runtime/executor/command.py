"""The command executor, which runs one task as a child process.

The class `CommandExecutor` in `command_core` makes the decisions. This module supplies the I/O: the connection to the
agent, the task's process, and the probes for the task's checks.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.executor.agent_link import (
    HOSTNAME_VARIABLE,
    TLS_FILE_VARIABLE,
    TOKEN_VARIABLE,
    AgentEndpoint,
    AgentLink,
)
from mesosctl.runtime.executor.command_core import CommandExecutor
from mesosctl.runtime.process.spawn import TASK_USER_VARIABLE
from mesosctl.runtime.process.task_process import TaskProcess
from mesosctl.runtime.protocol.tasks import TaskInfo

if TYPE_CHECKING:
    from mesosctl.runtime.executor.checks.machine import CheckProber

_PRIVATE_VARIABLES = frozenset(
    (
        TASK_USER_VARIABLE,
        TOKEN_VARIABLE,
        HOSTNAME_VARIABLE,
        TLS_FILE_VARIABLE,
        "LIBPROCESS_SSL_KEY_FILE",
        "LIBPROCESS_SSL_CERT_FILE",
    )
)
"""The executor's environment variables that its task does not inherit."""


class CommandProgram(AgentLink):
    """Connects a `CommandExecutor` to the agent and to the task's process.

    The `CommandExecutor` calls the methods of this class to act on its decisions (see the protocol `CommandEffects`).
    """

    def __init__(self, environment: Mapping[str, str], agent: AgentEndpoint | None = None) -> None:
        super().__init__(environment, agent)
        self._executor = CommandExecutor(self.identity, self.shutdown_grace_seconds, LoopClock(), self)
        inherited = {name: value for name, value in environment.items() if name not in _PRIVATE_VARIABLES}
        self._process = TaskProcess(inherited, environment.get(TASK_USER_VARIABLE), self._executor.on_exited)

    def start(self, task: TaskInfo) -> None:
        self._process.start(task)
        self._executor.on_started()

    def signal(self, number: int) -> None:
        self._process.signal(number)

    def terminate_rest(self) -> None:
        self._process.terminate_rest()

    def prober(self) -> CheckProber:
        """Return the object that carries out the task's checks and health checks."""
        # Imported only here, because most tasks have no checks.
        from mesosctl.runtime.executor.checks.probes import LoopProber

        return LoopProber(self._process.run)

    def adopt_orphans(self) -> None:
        """Make this process a subreaper (see prctl(2)), so that it becomes the parent of the task's orphaned
        processes.
        """
        self._process.adopt_orphans()

    async def run(self) -> None:
        await self.serve_or_fail(self._executor, self._executor.on_crashed)
