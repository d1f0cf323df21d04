"""ZooKeeper as the masters use it: sessions, who leads, and the registry with its fence."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from mesosctl.runtime.coordination.election import LEASE_FRACTION
from mesosctl.runtime.coordination.registry import Changes, apply_changes
from tests.unit.simulation.world import ViolationError, World

if TYPE_CHECKING:
    from tests.unit.simulation.masters import MasterProcess

HOST = "zk"
SESSION_SECONDS = 10.0
_CHECK_SECONDS = 2.0


class ZooKeeper:
    def __init__(self, world: World) -> None:
        self._world = world
        self._candidates: dict[MasterProcess, float] = {}
        """In the order of their nodes, and when ZooKeeper heard of them last."""
        self._leases: dict[MasterProcess, float] = {}
        """Until when each master believes in its session. It does not learn that the session was closed."""
        self.registry: dict[str, bytes] = {}
        self.epoch = 0
        self._writers: dict[int, MasterProcess] = {}
        self._leader: MasterProcess | None = None
        self._watchers: list[Callable[[MasterProcess | None], None]] = []
        world.clock.after(_CHECK_SECONDS, self._check)

    @property
    def leader(self) -> MasterProcess | None:
        return self._leader

    def enter(self, master: MasterProcess) -> None:
        self._hear(master)
        self._elect()

    def release(self, master: MasterProcess) -> None:
        """Its host closes its session, if the process has exited."""
        if self.has_exited(master) and self._candidates.pop(master, None) is not None:
            self._elect()

    def has_exited(self, master: MasterProcess) -> bool:
        return not master.alive

    def watch(self, changed: Callable[[MasterProcess | None], None]) -> None:
        self._watchers.append(changed)

    def reaches(self, master: MasterProcess) -> bool:
        return not {(master.host, HOST), (HOST, master.host)} & self._world.blocked

    def valid(self, master: MasterProcess) -> bool:
        """Whether the master may go on in the belief that it leads."""
        return self._world.clock.now() < self._leases[master]

    def take_over(self, master: MasterProcess) -> tuple[int, dict[str, bytes]]:
        self.epoch += 1
        self._writers[self.epoch] = master
        return self.epoch, dict(self.registry)

    def write(self, master: MasterProcess, epoch: int, changes: Changes) -> bool:
        """False where another master has taken over."""
        if self._writers.get(epoch) is not master:
            raise ViolationError(f"{master} writes in epoch {epoch}, which is not its own")
        if epoch != self.epoch:
            return False
        apply_changes(self.registry, changes)
        return True

    def _hear(self, master: MasterProcess) -> None:
        self._candidates[master] = self._world.clock.now()
        self._leases[master] = self._world.clock.now() + SESSION_SECONDS * LEASE_FRACTION

    def _check(self) -> None:
        self._world.clock.after(_CHECK_SECONDS, self._check)
        now = self._world.clock.now()
        for master, heard in [*self._candidates.items()]:
            if master.alive and not master.stopped and self.reaches(master):
                self._hear(master)
            elif now - heard >= SESSION_SECONDS:
                del self._candidates[master]
        self._elect()

    def _elect(self) -> None:
        leader = next(iter(self._candidates), None)
        if leader is self._leader:
            return
        self._leader = leader
        self._world.log(HOST, "leader", leader)
        for watcher in self._watchers:
            watcher(leader)
        if leader is not None:
            leader.elected()
