"""The interface through which the agent's state machine acts on the outside world.

The `Agent` in `core.py` does no I/O itself. It sends messages, launches and kills containers, and changes volumes only
through `AgentEffects`, so tests can replace all of that with a fake.
"""

from __future__ import annotations

from typing import Protocol

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, UnusableVolume
from mesosctl.runtime.protocol import executor as api
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource


class AgentEffects(Protocol):
    """The actions of an agent. `Containers` implements them.

    `launch`, `destroy` and `adopt` only start their work. They report the outcome later, by calling a method of
    `Agent`. The methods for volumes take `before` and `now`. These are the agent's reservations and persistent volumes
    before and after a change.
    """

    def send_to_master(self, message: agent_protocol.FromAgent) -> None: ...

    def send_to_executor(self, container_id: str, event: api.Event) -> None: ...

    def launch(self, framework: FrameworkInfo, executor: ExecutorRecord) -> None:
        """Start the executor's container. `Agent.container_launched` or `Agent.container_failed` is called later."""

    def update_limits(self, executor: ExecutorRecord) -> None:
        """Set the limits of the executor's container to the resources of its current tasks."""

    def find_exceeded_limit(self, executor: ExecutorRecord) -> Ending | None:
        """Return the reason to end the container if it has exceeded a resource limit, or else None."""

    def destroy(self, executor: ExecutorRecord) -> None:
        """Kill all processes of the container.

        `Agent.container_exited` is called later, unless the exit has been reported already.
        """

    def adopt(self, executor: ExecutorRecord) -> None:
        """Watch a container that the previous agent process launched, using the executor's pid and start time.

        `Agent.container_exited` is called once the container has exited, which may be at once.
        """

    def record_destroyed_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        """Record on disk which persistent volumes were destroyed. Raises OSError.

        This is called before the agent removes those volumes from its checkpoint, the state that it keeps on disk.
        """

    def prepare_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> list[UnusableVolume]:
        """Create the new persistent volumes. Returns those that cannot be created, and old ones that are lost."""

    def finish_volume_changes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        """Move the data of destroyed volumes to the trash, a folder in which the data is kept for a while.

        An operator may have asked to restore data from the trash into a new volume. That data is moved now too.
        """

    def link_task_volumes(self, executor: ExecutorRecord) -> None:
        """Link persistent volumes into the sandbox for tasks that were added after the executor was launched."""

    def get_sandbox_path(self, agent_id: AgentID, framework_id: str, executor_id: str, container_id: str) -> str:
        """Return the path that the sandbox of a container will have."""
