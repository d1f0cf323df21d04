"""The interfaces of containerizers and isolators, and the calculation of a container's limits.

A `Containerizer` starts and destroys the containers of an agent, either as plain processes (`mesos.py`) or in Docker
(`docker.py`). An `Isolator` adds one kind of restriction to the plain processes, such as a memory limit. Both take
their limits from a `Holding`, the resources that a container holds. If a container exceeds a limit, they return an
`Ending`: the reason and the message for the last status of its tasks.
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


class Holding(msgspec.Struct, frozen=True):
    """The resources of a container, summed over its executor and tasks, and any higher limits that the tasks set.

    Memory and disk are in bytes.
    """

    cpus: float
    memory: int
    disk: int
    cpus_limit: float | None = None
    """The CPU limit. Infinity means unlimited. None means that the tasks do not say, so that `cpus` applies."""
    memory_limit: float | None = None
    """The memory limit, with the same special values as `cpus_limit`."""
    executor_cpus: float = 0.0
    """The part of `cpus`, and of `cpus_limit`, that the agent adds for its built-in command executor.

    That part was not in any offer.
    """


def compute_holding(executor: ExecutorRecord) -> Holding:
    """Return the resources and limits of an executor's container, with its current tasks."""
    held = executor.sum_resources()
    memory_limit_mb = _sum_limits(executor, "mem")
    return Holding(
        cpus=held.scalar("cpus"),
        memory=int(held.scalar("mem") * MB),
        disk=int(held.scalar("disk") * MB),
        cpus_limit=_sum_limits(executor, "cpus"),
        memory_limit=None if memory_limit_mb is None else memory_limit_mb * MB,
        executor_cpus=executor.own_resources.scalar("cpus") if executor.is_command else 0.0,
    )


def compute_nested_holding(resources: Resources, limits: Mapping[str, Value.Scalar]) -> Holding:
    """Return the resources and limits of a nested container that has cgroups of its own."""
    memory_limit_mb = limit_of(limits, "mem")
    return Holding(
        cpus=resources.scalar("cpus"),
        memory=int(resources.scalar("mem") * MB),
        disk=int(resources.scalar("disk") * MB),
        cpus_limit=limit_of(limits, "cpus"),
        memory_limit=None if memory_limit_mb is None else memory_limit_mb * MB,
    )


def make_used_resource(name: str, amount: int) -> tuple[Resource, ...]:
    """Convert the bytes of `mem` or `disk` that a container has used to a Mesos resource in MB, for a task status."""
    return (Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(float(amount // MB))),)


def _sum_limits(executor: ExecutorRecord, name: str) -> float | None:
    """Return the container's limit for `cpus` or `mem`, or None if none of its tasks sets one.

    It is the sum over the executor and its tasks. The executor, and each task without a limit, contributes the amount
    that it requested.
    """
    tasks = list(executor.tasks())
    if not any(name in task.info.limits for task in tasks):
        return None

    amounts = [executor.own_resources.scalar(name)]
    for task in tasks:
        limit = limit_of(task.info.limits, name)
        amounts.append(task.resources.scalar(name) if limit is None else limit)
    return math.fsum(amounts)


Limited = Callable[[str, Ending], None]
"""A callback for a container that has exceeded a limit and must be destroyed. It gets the id and the reason."""


class Containerizer(Protocol):
    """Starts and destroys containers. A container has ended once its first process has exited."""

    def supports(self, container: ContainerInfo | None) -> bool:
        """Check whether this containerizer runs such containers."""

    async def launch(self, executor: ExecutorRecord, environment: Mapping[str, str]) -> None:
        """Launch an executor, whose sandbox already exists. Raises LaunchError. May be cancelled."""

    def update(self, executor: ExecutorRecord) -> None:
        """Set the container's limits to the resources that the executor and its tasks have now."""

    def destroy(self, executor: ExecutorRecord) -> None:
        """Kill the container's processes. The caller itself kills those in the session of the first process."""

    async def clean_up(self, container_id: str) -> None:
        """Kill and remove what is left of a container."""

    def find_exceeded_limit(self, container_id: str) -> Ending | None:
        """Return the reason to end a container if it has exceeded a resource limit, or else None."""

    async def read_usage(self, executors: Sequence[ExecutorRecord]) -> dict[str, ResourceStatistics]:
        """Return the resource usage of the containers by id, as far as it can be read. `timestamp` is left at 0."""

    def metrics(self) -> dict[str, float]:
        """Return the containerizer's metrics, by the names that Mesos uses."""

    async def recover(self, executors: Sequence[ExecutorRecord]) -> None:
        """Take over these executors from the previous agent process, and remove all other containers that it left."""

    async def close(self) -> None:
        """Close connections and files. Containers keep running."""


class Isolator:
    """One kind of limit or separation for the containers of the mesos containerizer.

    Every method of this base class does nothing, so an isolator overrides only those that it needs.
    """

    def prepare(self, executor: ExecutorRecord, held: Holding) -> Json:
        """Prepare a container before its first process starts.

        Returns fields for `spawn.Preparation`, which tells that process how to isolate itself, such as the cgroups to
        join. Raises OSError, and ValueError if the executor asks for something impossible.
        """
        return {}

    def update(self, container_id: str, held: Holding) -> None:
        """Set the limits to these resources. Raises OSError."""

    def prepare_nested(self, name: str, held: Holding | None) -> None:
        """Prepare a nested container, with limits of its own if `held` is given. Raises OSError.

        `name` identifies the container and its parents (see `cgroups.group_name`).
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
        """Kill all processes of the container, in whatever session they are. Raises OSError."""

    def clean_up(self, container_id: str) -> bool:
        """Undo `prepare`. Raises OSError.

        Returns False if the call must be repeated later, because a process is still running.
        """
        return True

    def adopt(self, executor: ExecutorRecord, held: Holding) -> None:
        """Take over a container that the previous agent prepared."""

    def hand_over(self) -> None:
        """Prepare the containers for the next agent process, which may be of an earlier release. Called on exit."""

    def find_orphans(self, container_ids: set[str]) -> set[str]:
        """Return the ids of the containers that the previous agent prepared, except `container_ids`. Raises OSError."""
        return set()
