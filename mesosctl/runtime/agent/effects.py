"""The interface through which `core` acts: it sends, launches and kills only through this."""

from __future__ import annotations

from typing import Protocol

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, UnusableVolume
from mesosctl.runtime.protocol import executor as api
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource


class AgentEffects(Protocol):
    """Implemented by `Containers`. The outcomes of `launch`, `destroy` and `adopt` come back as calls of `Agent`."""

    def to_master(self, message: agent_protocol.FromAgent) -> None: ...

    def to_executor(self, container_id: str, event: api.Event) -> None: ...

    def launch(self, framework: FrameworkInfo, executor: ExecutorRecord) -> None:
        """Start the executor's container: `container_launched` or `container_failed` follows."""

    def hold(self, executor: ExecutorRecord) -> None:
        """Set the limits of the container to the resources of the tasks that it has now."""

    def limitation(self, executor: ExecutorRecord) -> Ending | None:
        """Return the limit that the container exceeded, if it did."""

    def destroy(self, executor: ExecutorRecord) -> None:
        """Kill all processes of the container: `container_exited` follows, unless it came before."""

    def adopt(self, executor: ExecutorRecord) -> None:
        """Watch a container that the previous agent launched, by its `pid` and `started`.

        `container_exited` follows once it has ended, which may be now.
        """

    def release_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        """Note durably which persistent volumes are gone, before the checkpoint forgets them. Raises OSError."""

    def prepare_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> list[UnusableVolume]:
        """Create the persistent volumes that are missing. Returns those for which that fails."""

    def keep_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        """Move the released volumes to the trash, and give new ones the data that wait for them."""

    def show_volumes(self, executor: ExecutorRecord) -> None:
        """Link the persistent volumes of tasks that came later into the sandbox."""

    def sandbox(self, agent_id: AgentID, framework_id: str, executor_id: str, container_id: str) -> str:
        """Return the path that the sandbox of a container will have."""
