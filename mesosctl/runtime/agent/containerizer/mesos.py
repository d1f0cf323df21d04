"""The mesos containerizer, which runs executors as plain processes of the host.

A helper process of the agent, the "fork server", starts the processes. Isolators (see `base.py`) restrict them, for
example with cgroups, mounts or resource limits. This containerizer calls each isolator at every step in the life of a
container. `base.Containerizer` describes the public methods.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from mesosctl.runtime.agent.containerizer.base import Isolator, LimitExceededCallback, compute_allocated_resources
from mesosctl.runtime.agent.fork_server_client import ForkServer
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, LaunchError
from mesosctl.runtime.agent.statistics import read_process_usage
from mesosctl.runtime.background import skip_on_failure
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.container_info import runs_in_docker
from mesosctl.runtime.process.spawn import EXECUTOR_KIND_VARIABLE, TASK_USER_VARIABLE, Preparation, SpawnRequest
from mesosctl.runtime.process.task_process import command_line
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.protocol.tasks import ExecutorInfo

log = logging.getLogger(__name__)

_LIMITS_SECONDS = 1.0
"""How often containers are checked for exceeded limits."""
_RECONNECT_SECONDS = 15.0
"""How long containers keep their raised CPU limits after a restart of the agent.

The CPU isolator raises the limits when the restarted agent takes a container over. Otherwise a busy task could use up
the CPU time that its executor needs to reconnect.
"""
_CLEAN_UP_TRIES = 100
_CLEAN_UP_SECONDS = 0.05


class MesosContainerizer:
    """The `Containerizer` for tasks without an image.

    If a container exceeds a limit, the callback `limited` is called with the container's id and the reason.
    """

    def __init__(
        self, isolators: Sequence[Isolator], fork_server: ForkServer, clock: Clock, limited: LimitExceededCallback
    ) -> None:
        self._isolators = isolators
        self._limiting_isolators = [
            isolator for isolator in isolators if type(isolator).find_exceeded_limit is not Isolator.find_exceeded_limit
        ]
        """The isolators that can report an exceeded limit. They are asked about every container each second."""
        self._fork_server = fork_server
        self._clock = clock
        self._on_limit_exceeded = limited
        self._destroy_errors = 0
        self._containers: set[str] = set()
        self._is_check_scheduled = False

    def supports(self, container: ContainerInfo | None) -> bool:
        return not runs_in_docker(container)

    async def launch(self, executor: ExecutorRecord, environment: Mapping[str, str]) -> None:
        """Let every isolator prepare the container, and then have the fork server start the executor.

        Raises LaunchError if an isolator fails, or if the executor's command is invalid.
        """
        self._start_tracking(executor.container_id)
        preparation: dict[str, Any] = {}
        held = compute_allocated_resources(executor)
        command = None
        variables = dict(environment)

        try:
            for isolator in self._isolators:
                for name, value in isolator.prepare(executor, held).items():
                    # Several isolators may return the same field, such as "mounts". Their tuples are then concatenated.
                    preparation[name] = preparation[name] + value if name in preparation else value

            # There are three kinds of executors. The built-in command executor needs no further settings. The built-in
            # default executor, which runs task groups, is selected by a variable. A custom executor is started by its
            # own command.
            if executor.info.type is ExecutorInfo.Type.DEFAULT:
                variables[EXECUTOR_KIND_VARIABLE] = "default"
            elif not executor.is_command:
                if executor.info.command is None:
                    raise LaunchError("The executor has no command")
                command = command_line(executor.info.command)
        except (OSError, ValueError, LookupError) as error:
            raise LaunchError(str(error)) from None

        if executor.is_command and executor.user is not None:
            variables[TASK_USER_VARIABLE] = executor.user
        self._fork_server.launch(
            SpawnRequest(
                container_id=executor.container_id,
                directory=executor.directory,
                environment=variables,
                preparation=Preparation(**preparation),
                command=command,
                user=executor.user,
            )
        )

    def update(self, executor: ExecutorRecord) -> None:
        held = compute_allocated_resources(executor)
        for isolator in self._isolators:
            try:
                isolator.update(executor.container_id, held)
            except OSError as error:
                log.error("Cannot change the limits of container %s: %s", executor.container_id, error)

    def destroy(self, executor: ExecutorRecord) -> None:
        for isolator in self._isolators:
            with suppress(OSError):
                isolator.destroy(executor.container_id)

    async def clean_up(self, container_id: str) -> None:
        """Let each isolator undo its work, in reverse order.

        An isolator's `clean_up` returns False while processes are still running, and is then called again.
        """
        self._containers.discard(container_id)
        for isolator in reversed(self._isolators):
            for _ in range(_CLEAN_UP_TRIES):
                try:
                    if isolator.clean_up(container_id):
                        break
                except OSError as error:
                    self._destroy_errors += 1
                    log.error("Cannot remove what is left of container %s: %s", container_id, error)
                    break
                await asyncio.sleep(_CLEAN_UP_SECONDS)

    def find_exceeded_limit(self, container_id: str) -> Ending | None:
        for isolator in self._limiting_isolators:
            with suppress(OSError):
                if ending := isolator.find_exceeded_limit(container_id):
                    return ending
        return None

    def metrics(self) -> dict[str, float]:
        return {"containerizer/mesos/container_destroy_errors": float(self._destroy_errors)}

    async def read_usage(self, executors: Sequence[ExecutorRecord]) -> dict[str, ResourceStatistics]:
        pids = {executor.container_id: executor.pid for executor in executors if executor.pid is not None}
        return await asyncio.to_thread(self._collect_usage, pids) if pids else {}

    def _collect_usage(self, pids: Mapping[str, int]) -> dict[str, ResourceStatistics]:
        """Return the resource usage of containers, by container id.

        `pids` maps each container's id to the pid of its first process. The usage is first summed over each container's
        processes. Where an isolator has its own figure, for example from a cgroup, that figure replaces the sum.
        """
        usage_by_pid: dict[int, ResourceStatistics] = {}
        with suppress(OSError):
            usage_by_pid = read_process_usage(pids.values())

        statistics = {}
        for container_id, pid in pids.items():
            fields: dict[str, Any] = {}
            for isolator in self._isolators:
                with suppress(OSError):
                    fields |= isolator.read_usage(container_id)
            statistics[container_id] = replace(usage_by_pid.get(pid, ResourceStatistics(timestamp=0.0)), **fields)
        return statistics

    async def recover(self, executors: Sequence[ExecutorRecord]) -> None:
        for executor in executors:
            self._start_tracking(executor.container_id)
            for isolator in self._isolators:
                with skip_on_failure(log, f"take over the limits of container {executor.container_id}"):
                    isolator.adopt(executor, compute_allocated_resources(executor))
        if executors:
            self._clock.after(_RECONNECT_SECONDS, lambda: self._restore_usual_limits(executors))

        container_ids = {executor.container_id for executor in executors}
        orphans: set[str] = set()
        for isolator in self._isolators:
            with suppress(OSError):
                orphans |= isolator.find_orphans(container_ids)
        # A container that was launched since the restart is in `_containers`, and is no orphan.
        for orphan in orphans - self._containers:
            log.warning("Removing container %s, which has no executor", orphan)
            await self.clean_up(orphan)

    def _restore_usual_limits(self, executors: Sequence[ExecutorRecord]) -> None:
        """Undo the raised CPU limits (see `_RECONNECT_SECONDS`) for each of these executors that is still running."""
        for executor in executors:
            if executor.container_id in self._containers:
                self.update(executor)

    async def close(self) -> None:
        """Let the isolators prepare the containers for a restart of the agent. The containers keep running."""
        for isolator in self._isolators:
            isolator.hand_over()

    def _start_tracking(self, container_id: str) -> None:
        """Include a container in the regular checks of limits, and start the checks if they are not running."""
        self._containers.add(container_id)
        if self._limiting_isolators and not self._is_check_scheduled:
            self._is_check_scheduled = True
            self._clock.after(_LIMITS_SECONDS, self._check_limits)

    def _check_limits(self) -> None:
        """Report the containers that have exceeded a limit, and schedule the next check if other containers remain."""
        for container_id in list(self._containers):
            with skip_on_failure(log, f"check the limits of container {container_id}"):
                if ending := self.find_exceeded_limit(container_id):
                    self._containers.discard(container_id)
                    self._on_limit_exceeded(container_id, ending)
        self._is_check_scheduled = bool(self._containers)
        if self._is_check_scheduled:
            self._clock.after(_LIMITS_SECONDS, self._check_limits)
