"""The interfaces of containerizers and isolators, and the limits that they set."""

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
    """The resources of an executor with its tasks, and their limits if these are higher. Memory in bytes."""

    cpus: float
    memory: int
    disk: int
    cpus_limit: float | None = None
    """Infinite: no limit. None: the limit is `cpus`."""
    memory_limit: float | None = None
    executor_cpus: float = 0.0
    """The part of `cpus` and of its limit that the agent adds for a command's executor. No offer included it."""


def holding(executor: ExecutorRecord) -> Holding:
    held = executor.held()
    return Holding(
        cpus=held.scalar("cpus"),
        memory=int(held.scalar("mem") * MB),
        disk=int(held.scalar("disk") * MB),
        cpus_limit=_limit(executor, "cpus"),
        memory_limit=None if (limit := _limit(executor, "mem")) is None else limit * MB,
        executor_cpus=executor.own_resources.scalar("cpus") if executor.is_command else 0.0,
    )


def holding_of(resources: Resources, limits: Mapping[str, Value.Scalar]) -> Holding:
    """Return what a nested container holds that does not share its parent's control groups."""
    memory = limit_of(limits, "mem")
    return Holding(
        cpus=resources.scalar("cpus"),
        memory=int(resources.scalar("mem") * MB),
        disk=int(resources.scalar("disk") * MB),
        cpus_limit=limit_of(limits, "cpus"),
        memory_limit=None if memory is None else memory * MB,
    )


def used_of(name: str, amount: int) -> tuple[Resource, ...]:
    """Make a resource of the bytes of `mem` or `disk` that a container used."""
    return (Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(float(amount // MB))),)


def _limit(executor: ExecutorRecord, name: str) -> float | None:
    """Sum up the limits of the executor's tasks; one without a limit counts as its resources. None: no limits."""
    tasks = list(executor.tasks())
    if not any(name in task.info.limits for task in tasks):
        return None
    amounts = [executor.own_resources.scalar(name)]
    for task in tasks:
        limit = limit_of(task.info.limits, name)
        amounts.append(task.resources.scalar(name) if limit is None else limit)
    return math.fsum(amounts)


Limited = Callable[[str, Ending], None]
"""Called with the id of a container that exceeded a limit: it must be destroyed."""


class Containerizer(Protocol):
    """Starts and ends containers. A container has ended when its first process has exited."""

    def supports(self, container: ContainerInfo | None) -> bool:
        """Check whether this containerizer runs such containers."""

    async def launch(self, executor: ExecutorRecord, environment: Mapping[str, str]) -> None:
        """Launch an executor, whose sandbox already exists. Raises LaunchError. May be cancelled."""

    def update(self, executor: ExecutorRecord) -> None:
        """Set the limits to the resources that the executor has now."""

    def destroy(self, executor: ExecutorRecord) -> None:
        """Kill the processes that are not in the session of the first process."""

    async def clean_up(self, container_id: str) -> None:
        """Kill and remove what is left of a container."""

    def limitation(self, container_id: str) -> Ending | None:
        """Return the limit that a container exceeded, if it did."""

    async def usage(self, executors: Sequence[ExecutorRecord]) -> dict[str, ResourceStatistics]:
        """Read what containers use, by container id, as far as possible. `timestamp` is not set."""

    def metrics(self) -> dict[str, float]:
        """Return its metrics, by the names that Mesos uses."""

    async def recover(self, executors: Sequence[ExecutorRecord]) -> None:
        """Adopt these executors of the previous agent, and remove all other containers that it left."""

    async def close(self) -> None:
        """Close connections and files. Containers keep running."""


class Isolator:
    """One kind of limit or separation for containers of the mesos containerizer. This base class does nothing."""

    def prepare(self, executor: ExecutorRecord, held: Holding) -> Json:
        """Prepare a container. Returns fields of the `Preparation` for its first process.

        Raises OSError, and ValueError if the executor asks for something impossible.
        """
        return {}

    def update(self, container_id: str, held: Holding) -> None:
        """Set the limits to these resources. Raises OSError."""

    def nest(self, name: str, held: Holding | None) -> None:
        """Prepare a nested container, with limits of its own if `held` is given. `name`: see `cgroups.group_name`.

        Raises OSError.
        """

    def cgroups(self, name: str) -> list[str]:
        """Return the directories of the control groups that a new process of a container joins."""
        return []

    def processes(self, name: str) -> set[int] | None:
        """Return all processes of a container, or None if this isolator does not track them."""
        return None

    def limitation(self, container_id: str) -> Ending | None:
        """Return the limit that the container exceeded, if it did."""
        return None

    def usage(self, container_id: str) -> Json:
        """Return fields of its ResourceStatistics. Called in another thread. Raises OSError."""
        return {}

    def destroy(self, container_id: str) -> None:
        """Kill all processes of the container, in whatever session they are. Raises OSError."""

    def clean_up(self, container_id: str) -> bool:
        """Undo `prepare`. Returns False if that must wait, because a process is still running. Raises OSError."""
        return True

    def adopt(self, executor: ExecutorRecord, held: Holding) -> None:
        """Take over a container that the previous agent prepared."""

    def hand_over(self) -> None:
        """Prepare the containers for the next agent, which may be of an earlier release."""

    def orphans(self, container_ids: set[str]) -> set[str]:
        """Return the containers that the previous agent prepared, except these. Raises OSError."""
        return set()
