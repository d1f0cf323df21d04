"""mesos-docker-executor: runs one task in a Docker container.

This is the command executor (see `command_core`), with a container in place of the task's process.

A framework may bring its own ("custom") executor, and ask for that executor to run in a container. In that case, this
program only starts the container, waits for it, and exits with the container's exit status.

The agent chooses settings for the container, such as its name, sandbox and limits, and passes them in an environment
variable. `_read_container_settings` decodes that variable.
"""

from __future__ import annotations

import asyncio
import math
import os
import sys
from collections.abc import Mapping
from signal import SIGTERM
from typing import Any

import msgspec

from mesosctl.runtime.container_info import limit_of
from mesosctl.runtime.docker.container import DockerContainer
from mesosctl.runtime.docker.create import LABEL_TASK, ContainerSettings, build_create_request
from mesosctl.runtime.docker.engine import Engine, EngineAway, EngineError
from mesosctl.runtime.executor.checks.probes import IndirectProber
from mesosctl.runtime.executor.checks.targets import NotTried
from mesosctl.runtime.executor.command import CommandProgram
from mesosctl.runtime.executor.log import log
from mesosctl.runtime.executor.task_life import grace_seconds
from mesosctl.runtime.process.spawn import CUSTOM_EXECUTOR_VARIABLE, DOCKER_SETTINGS_VARIABLE
from mesosctl.runtime.protocol.codec import decode
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo

Json = dict[str, Any]

_DEFAULT_STOP_TIMEOUT_SECONDS = 10
"""How long Docker waits by default between SIGTERM and SIGKILL when it stops a container."""


def build_task_request(settings: ContainerSettings, task: TaskInfo) -> Json:
    """Return the body of the call that creates a task's container. Raises ValueError if the task is invalid."""
    if task.container is None:
        raise ValueError("The task has no container")
    limits = (limit_of(task.limits, "cpus"), limit_of(task.limits, "mem"))
    request = build_create_request(
        settings, task.container, task.command or CommandInfo(shell=False), task.resources, limits
    )
    request["Labels"][LABEL_TASK] = task.task_id.value

    # The Docker engine may stop the container by itself, for example when the engine restarts without live-restore. If
    # the task's grace period is longer than Docker's default, make the engine wait for the whole grace period.
    if (grace := grace_seconds(task.kill_policy)) > _DEFAULT_STOP_TIMEOUT_SECONDS:
        request.setdefault("StopTimeout", math.ceil(grace))
    return request


class DockerProgram(CommandProgram):
    """Connects a `CommandExecutor` to the agent, and to a container instead of a process."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        super().__init__(environment)
        self._settings = _read_container_settings(environment)
        self._container = DockerContainer(Engine(self._settings.socket), self._settings)

    def start(self, task: TaskInfo) -> None:
        """Start the container in the background. The `CommandExecutor` is told the result later.

        Raises ValueError if the task asks for a container that cannot be created.
        """
        variables = task.command.environment.variables if task.command and task.command.environment else ()
        request = build_task_request(self._settings, task)
        secret_names = {variable.name for variable in variables if variable.secret}
        self.spawn(self._run_container(request, secret_names))

    def signal(self, number: int) -> None:
        self.spawn(self._stop_container() if number == SIGTERM else self._kill_container())

    def terminate_rest(self) -> None:
        """Do nothing, because a container's first process decides when its children stop."""

    def prober(self) -> IndirectProber:
        return IndirectProber(self._run_check_command, NotTried.NO_ENGINE, self._container.address)

    async def _run_container(self, request: Json, secret_names: set[str]) -> None:
        """Run the container until it exits. `secret_names` has the names of its secret environment variables."""
        try:
            ended = await self._container.run(
                request,
                lambda report: self._executor.on_started(report.container_status, report.data, report.labels),
                secret_names,
            )
        except EngineError as error:
            # An error with an HTTP status means that the Docker engine refused the call. An error without a status
            # means that the engine stopped answering, and may have started the container first.
            self._executor.on_failed(str(error), may_have_started=not error.status)
        else:
            self._executor.on_exited(ended.status, ended.message, ended.reason)

    async def _stop_container(self) -> None:
        """Send the container its stop signal. The grace period before SIGKILL starts when the signal is delivered."""
        self._executor.on_stop_signal_pending()
        try:
            await self._container.stop(self._executor.on_stop_signal_delivered)
        except EngineError as error:
            log(str(error))
            # The engine has refused the stop signal. Start the grace period anyway, so that SIGKILL follows when it
            # ends.
            self._executor.on_stop_signal_delivered()

    async def _kill_container(self) -> None:
        try:
            await self._container.kill()
        except EngineError as error:
            log(str(error))

    async def _run_check_command(self, command: CommandInfo, running: asyncio.Event) -> int | NotTried:
        """Run a check's command in the container, and return its exit code, or `NO_ENGINE` if the engine is down."""
        try:
            return await self._container.execute(command, running)
        except EngineAway as error:
            self.log_once(f"Cannot run a check without Docker's engine: {error}")
            return NotTried.NO_ENGINE


async def _run_custom_executor(environment: Mapping[str, str]) -> int:
    """Run a framework's executor in its container, and return its exit status."""
    settings = _read_container_settings(environment)
    info = decode(ExecutorInfo, environment[CUSTOM_EXECUTOR_VARIABLE].encode())
    command = info.command or CommandInfo(shell=False)
    # The custom executor needs Mesos' variables to reach the agent.
    variables = {name: value for name, value in environment.items() if name.startswith(("MESOS_", "LIBPROCESS_"))}
    variables["MESOS_DIRECTORY"] = settings.mapped_sandbox
    assert info.container is not None
    request = build_create_request(settings, info.container, command, info.resources, environment=variables)
    ended = await DockerContainer(Engine(settings.socket), settings).run(request, lambda report: None)
    log(ended.message)
    return os.waitstatus_to_exitcode(ended.status)


def _read_container_settings(environment: Mapping[str, str]) -> ContainerSettings:
    """Decode the container settings that the agent has put into the environment."""
    return msgspec.json.decode(environment[DOCKER_SETTINGS_VARIABLE], type=ContainerSettings)


def main() -> None:
    """Run the task or the custom executor that the environment describes.

    With a custom executor, this process exits with that executor's status. With a task, it exits with 0.
    """
    environment = dict(os.environ)
    if CUSTOM_EXECUTOR_VARIABLE not in environment:
        asyncio.run(_run_command_task(environment))
        return
    try:
        sys.exit(asyncio.run(_run_custom_executor(environment)))
    except (EngineError, ValueError) as error:
        log(f"Failed to run the executor's container: {error}")
        sys.exit(1)


async def _run_command_task(environment: Mapping[str, str]) -> None:
    await DockerProgram(environment).run()
