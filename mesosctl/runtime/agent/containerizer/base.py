"""The interfaces of containerizers and isolators, and the calculation of a container's limits.

A `Containerizer` starts and destroys the containers of an agent. The "mesos" containerizer (`mesos.py`) runs them as
plain processes, and the "docker" containerizer (`docker.py`) runs them in Docker.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

import msgspec

from mesosctl.runtime.agent.records import Ending, ExecutorRecord
from mesosctl.runtime.container_info import limit_of
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.resources import Resources

MB = 2**20
Json = dict[str, Any]


class AllocatedResources(msgspec.Struct, frozen=True):
    """The resources of a container, summed over its executor and tasks, and any higher limits that the tasks set.

    Memory and disk are in bytes.
    """

    cpus: float
    memory: int
    disk: int
    cpus_limit: float | None = None
    """The CPU limit. Infinity means unlimited. None means that no task sets a limit, and `cpus` applies instead."""
    memory_limit: float | None = None
    """The memory limit, with the same special values as `cpus_limit`."""
    executor_cpus: float = 0.0
    """The CPUs that the agent has added to `cpus` and `cpus_limit` for its built-in command executor.

    The framework did not ask for these CPUs, and they were not part of any offer.
    """


def compute_allocated_resources(executor: ExecutorRecord) -> AllocatedResources:
    """Return the resources and limits of an executor's container, with its current tasks."""
    held = executor.sum_resources()
    memory_limit_mb = _sum_limits(executor, "mem")
    return AllocatedResources(
        cpus=held.scalar("cpus"),
        memory=int(held.scalar("mem") * MB),
        disk=int(held.scalar("disk") * MB),
        cpus_limit=_sum_limits(executor, "cpus"),
        memory_limit=None if memory_limit_mb is None else memory_limit_mb * MB,
        executor_cpus=executor.own_resources.scalar("cpus") if executor.is_command else 0.0,
    )


def compute_nested_resources(resources: Resources, limits: Mapping[str, Value.Scalar]) -> AllocatedResources:
    """Return the resources and limits of a nested container that has cgroups of its own."""
    memory_limit_mb = limit_of(limits, "mem")
    return AllocatedResources(
        cpus=resources.scalar("cpus"),
        memory=int(resources.scalar("mem") * MB),
        disk=int(resources.scalar("disk") * MB),
        cpus_limit=limit_of(limits, "cpus"),
        memory_limit=None if memory_limit_mb is None else memory_limit_mb * MB,
    )


def make_used_resource(name: str, used_bytes: int) -> tuple[Resource, ...]:
    """Return the `mem` or `disk` that a container has used, as the Mesos resources for a task status.

    `used_bytes` is converted to MB. The result is a tuple with a single resource.
    """
    return (Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(float(used_bytes // MB))),)


def _sum_limits(executor: ExecutorRecord, name: str) -> float | None:
    """Return the container's limit for `cpus` or `mem`, or None if none of its tasks sets a limit.

    The result is a sum over the executor and its tasks. A task with a limit contributes that limit. The executor and
    the other tasks contribute the amounts that they requested.
    """
    tasks = list(executor.tasks())
    if not any(name in task.info.limits for task in tasks):
        return None

    amounts = [executor.own_resources.scalar(name)]
    for task in tasks:
        limit = limit_of(task.info.limits, name)
        amounts.append(task.resources.scalar(name) if limit is None else limit)
    return math.fsum(amounts)


LimitExceededCallback = Callable[[str, Ending], None]
"""Called when a container has exceeded a limit and must be destroyed, with the container's id and the reason."""


class Containerizer(Protocol):
    """Starts and destroys containers. A container has ended once its first process has exited."""

    def supports(self, container: ContainerInfo | None) -> bool:
        """Check whether this containerizer can run a container with this `ContainerInfo`."""

    async def launch(self, executor: ExecutorRecord, environment: Mapping[str, str]) -> None:
        """Launch an executor, whose sandbox already exists. Raises LaunchError. May be cancelled."""

    def update(self, executor: ExecutorRecord) -> None:
        """Set the container's limits to the resources that the executor and its tasks have now."""

    def destroy(self, executor: ExecutorRecord) -> None:
        """Kill the container's processes.

        The caller kills the session of the container's first process, so this method may skip the processes in that
        session.
        """

    async def clean_up(self, container_id: str) -> None:
        """Kill and remove what is left of a container."""

    def find_exceeded_limit(self, container_id: str) -> Ending | None:
        """Return the reason to end a container if it has exceeded a resource limit, or else None."""

    async def read_usage(self, executors: Sequence[ExecutorRecord]) -> dict[str, ResourceStatistics]:
        """Return the resource usage of each container, by container id.

        Figures that cannot be read are left unset. The field `timestamp` is left at 0.
        """

    def metrics(self) -> dict[str, float]:
        """Return the containerizer's metrics, by the names that Mesos uses."""

    async def recover(self, executors: Sequence[ExecutorRecord]) -> None:
        """After a restart of the agent, take over the containers of these executors, and remove all others."""

    async def close(self) -> None:
        """Close connections and files. Containers keep running."""


class Isolator:
    """One kind of limit or separation for the containers of the mesos containerizer.

    The methods of this base class do nothing, so an isolator overrides only the methods that it needs. The argument
    `held` has the resources that the container holds.
    """

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        """Prepare a container before its first process starts.

        Returns settings that this process applies to itself, such as the cgroups to join. The keys are fields of
        `spawn.Preparation`. Raises OSError, and ValueError if the executor asks for something impossible.
        """
        return {}

    def update(self, container_id: str, held: AllocatedResources) -> None:
        """Set the limits to these resources. Raises OSError."""

    def prepare_nested(self, name: str, held: AllocatedResources | None) -> None:
        """Prepare a container that is nested in another container. Raises OSError.

        The nested container gets limits of its own if `held` is given. `name` is built from the ids of its parents and
        its own id, for example `PARENT/nested-CHILD`.
        """

    def list_cgroups(self, name: str) -> list[str]:
        """Return the directories of the cgroups that a new process of a container must join."""
        return []

    def list_processes(self, name: str) -> set[int] | None:
        """Return all processes of a container, or None if this isolator does not track them."""
        return None

    def find_exceeded_limit(self, container_id: str) -> Ending | None:
        """Return the reason to end the container if it has exceeded a resource limit, or else None."""
        return None

    def read_usage(self, container_id: str) -> Json:
        """Return the fields of the container's ResourceStatistics that this isolator knows.

        This is called in another thread. Raises OSError.
        """
        return {}

    def destroy(self, container_id: str) -> None:
        """Kill all processes of the container, even if they have started a session of their own. Raises OSError."""

    def clean_up(self, container_id: str) -> bool:
        """Undo `prepare`. Raises OSError.

        Returns False if the call must be repeated later, because a process is still running.
        """
        return True

    def adopt(self, executor: ExecutorRecord, held: AllocatedResources) -> None:
        """Take over a container that was prepared before the agent restarted."""

    def hand_over(self) -> None:
        """Prepare the running containers for a restart of the agent. This is called when the agent exits."""

    def find_orphans(self, container_ids: set[str]) -> set[str]:
        """Return the ids of leftover containers, which were prepared before the agent restarted and have no executor.

        `container_ids` are the containers that still have an executor. Raises OSError.
        """
        return set()
