"""Tells the master not to offer resources that the agent has, but cannot give to a task right now.

The agent "withholds" three kinds of resources. It withholds a port on which another program listens. It withholds a
MOUNT disk (a file system for a single volume) while the data of a destroyed volume is still kept there, in the trash.
And it withholds everything while the host is shutting down.

Frameworks then place their next tasks elsewhere. The agent's report to the master also says whether Docker is down.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from typing import TYPE_CHECKING

from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.listeners import any_is_bound, describe_listener, find_listeners
from mesosctl.runtime.agent.master_link import MasterLink
from mesosctl.runtime.agent.records import ExecutorRecord, LaunchError
from mesosctl.runtime.agent.volume_keeper import VolumeKeeper
from mesosctl.runtime.agent.volumes import disk_root, is_whole_disk
from mesosctl.runtime.agent_protocol import Withheld
from mesosctl.runtime.protocol.resources import Resource

if TYPE_CHECKING:
    from mesosctl.runtime.agent.engine_watch import EngineWatch

log = logging.getLogger(__name__)

_WATCH_SECONDS = 2.0
_CLOSING_SECONDS = 1.0
"""How long to wait before a port counts as occupied. Docker's proxy may still hold the port of a task that just
ended.
"""
_LAST_PORT = 65535


class Withholding:
    """Keeps track of what the agent must withhold, and reports each change to the master."""

    def __init__(
        self, agent: Agent, master: MasterLink, volumes: VolumeKeeper, ip: str, engine: EngineWatch | None
    ) -> None:
        """`engine` watches whether the Docker engine is up. It is None if the agent does not use Docker."""
        self._agent = agent
        self._master = master
        self._volumes = volumes
        self._ip = ip
        self._withheld_ports: set[int] = set()
        """The agent's ports on which another program was found listening."""
        self._engine = engine
        if engine:
            engine.on_change = self.report_if_changed

    async def require_free_ports(self, executor: ExecutorRecord) -> None:
        """Raise LaunchError if a program already listens on one of the ports of a container that is about to start.

        If the container started anyway, that program would answer the task's health checks in the task's place.

        To prevent more failed launches, the agent also withholds every one of its ports that has a listener. Ports that
        are assigned to other tasks are not withheld.
        """
        ports = _ports_of(executor.resources())
        if not ports or not await asyncio.to_thread(any_is_bound, ports):
            return

        await asyncio.sleep(_CLOSING_SECONDS)
        listeners_by_port = await asyncio.to_thread(find_listeners, self._ip)
        if not (occupied := ports & listeners_by_port.keys()):
            return

        others = (other for _, other in self._agent.registry.executors() if other is not executor)
        ports_of_others = _ports_of(resource for other in others for resource in other.resources())
        self._withheld_ports |= (_ports_of(self._agent.info.resources) & listeners_by_port.keys()) - ports_of_others
        self.report_if_changed()

        program = await asyncio.to_thread(describe_listener, listeners_by_port[min(occupied)])
        log.warning(
            "Not offering %d ports that are in use, such as %d by %s", len(self._withheld_ports), min(occupied), program
        )
        raise LaunchError(f"Port {min(occupied)} is already in use by {program}")

    def on_volumes_changed(self) -> None:
        """Send a report to the master after volumes have changed, even if the report is the same as before.

        When a volume on a MOUNT disk is destroyed, the master stops offering that disk until the agent's next report.
        So an agent with such a disk must always report.
        """
        if any(map(is_whole_disk, self._agent.info.resources)):
            self._master.withhold(self._compute_withheld())

    async def run(self) -> None:
        """Regularly stop withholding the ports and disks that have become free. Never returns.

        The loop has a second job, which matters if the machine has lost memory or CPUs. The agent then reports
        ("claims") more resources than it has, as long as tasks and reservations still hold the old amounts (see
        `capacity.py`). Once tasks or reservations have released resources, the loop lowers the claim, and makes the
        agent register again to tell the master.
        """
        while True:
            if self._agent.master and self._agent.release_claims():
                self._master.register_again()
            if watched := set(self._withheld_ports):
                freed = watched - (await asyncio.to_thread(find_listeners, self._ip)).keys()
                self._withheld_ports -= freed
            self.report_if_changed()
            await asyncio.sleep(_WATCH_SECONDS)

    def report_if_changed(self) -> None:
        if (withheld := self._compute_withheld()) != self._master.withheld:
            self._master.withhold(withheld)

    def _compute_withheld(self) -> Withheld:
        occupied = self._volumes.trash.list_occupied_disks()
        disks = (disk for disk in self._agent.info.resources if is_whole_disk(disk))
        roots = (_get_mount_root(disk) for disk in disks if disk_root(self._volumes.work_dir, disk) in occupied)
        is_stopping = self._agent.host_shutdown.has_begun
        return Withheld(
            disks=frozenset(roots),
            ports=frozenset(self._withheld_ports),
            everything=is_stopping,
            containers=self._engine is not None and self._engine.is_down,  # Docker is down
        )


def _get_mount_root(disk: Resource) -> str:
    """Return the root of a MOUNT disk as the master knows it, which may be relative to the work directory."""
    source = disk.disk.source if disk.disk else None
    return (source.mount.root if source and source.mount else None) or ""


def _ports_of(resources: Iterable[Resource]) -> set[int]:
    ports: set[int] = set()
    for resource in resources:
        if resource.name == "ports" and resource.ranges:
            for span in resource.ranges.range:
                ports.update(range(span.begin, min(span.end, _LAST_PORT) + 1))
    return ports
