"""Marathon in the simulated cluster: its real core and store, as a scheduler of the real master."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from random import Random
from typing import Any

from mesosctl.runtime.marathon.core.effects import Probe, ProbeResult, StateChange
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.master.validation.call_limits import check_limits
from mesosctl.runtime.protocol.basics import AgentID, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.offers import Filters, Offer
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.limits import ServerLimits
from tests.unit.simulation.books import Books
from tests.unit.simulation.coordination import ZooKeeper
from tests.unit.simulation.schedulers import Framework, Scheduler
from tests.unit.simulation.world import World

ROLE, PRINCIPAL = "r", "marathon"
_Type = Call.Type
_PASSED = ProbeResult(connected=True, status=200)


class MarathonFramework(Framework):
    """What outlives a Marathon: its id and its store."""

    def __init__(self, world: World, zookeeper: ZooKeeper, books: Books, limits: ServerLimits) -> None:
        super().__init__(world, zookeeper, books, "marathon")
        aware = FrameworkInfo.Capability(FrameworkInfo.Capability.Type.PARTITION_AWARE)
        self.info = FrameworkInfo(
            user="root",
            name="marathon",
            role=ROLE,
            principal=PRINCIPAL,
            checkpoint=True,
            failover_timeout=1e6,
            capabilities=(aware,),
        )
        self.calm = True
        self.options = Options(role=ROLE, principal=PRINCIPAL, limits=limits)
        self.store: dict[str, bytes] = {}
        self.answer_probe: Callable[[Probe], tuple[float, ProbeResult]] = lambda probe: (1, _PASSED)
        """Gives the seconds that a probe takes, and its result."""

    def start_scheduler(self) -> None:
        self._runs += 1
        self.schedulers.append(MarathonProcess(self, f"marathon.{self._runs}"))


class MarathonProcess(Scheduler):
    def __init__(self, framework: MarathonFramework, name: str) -> None:
        super().__init__(framework, name)
        self.archive = Archive(dict(framework.store), max_versions=5)
        self.core = Marathon(framework.options, self, _Effects(self, framework.store), Random(name))
        self.core.start(self.archive.snapshot())

    def disconnect(self) -> None:
        if self.subscribed:
            self.core.on_disconnected()
        super().disconnect()

    def event(self, event: Event) -> None:
        self._heard = self.now()
        match event.type:
            case Event.Type.SUBSCRIBED:
                self._framework.id, self.subscribed = event.subscribed.framework_id, True
                self.core.on_connected(None, self._framework.id.value)
            case Event.Type.OFFERS:
                self.core.handle_offers(event.offers.offers)
            case Event.Type.UPDATE:
                self.core.handle_status(event.update.status)
            case Event.Type.ERROR:
                raise AssertionError(event.error.message)


class _Effects:
    def __init__(self, process: MarathonProcess, store: dict[str, bytes]) -> None:
        self._process = process
        self._store = store

    def accept(self, offers: Sequence[Offer], operations: Sequence[Offer.Operation], refuse_seconds: float) -> None:
        accept = Call.Accept(tuple(offer.id for offer in offers), tuple(operations), Filters(refuse_seconds))
        check_limits(accept, ServerLimits())  # what is within Marathon's limits must be within the master's
        self._process.call(type=_Type.ACCEPT, accept=accept)

    def decline(self, offers: Sequence[Offer], refuse_seconds: float) -> None:
        decline = Call.Decline(tuple(offer.id for offer in offers), Filters(refuse_seconds))
        self._process.call(type=_Type.DECLINE, decline=decline)

    def kill(self, task_id: str, agent_id: str | None, policy: KillPolicy | None) -> None:
        self._process.call(type=_Type.KILL, kill=Call.Kill(TaskID(task_id), _agent(agent_id), policy))

    def revive(self) -> None:
        self._process.call(type=_Type.REVIVE)

    def suppress(self) -> None:
        """Calls may overtake each other here, so a suppress could undo a later revive."""

    def reconcile(self, tasks: Iterable[tuple[str, str | None]] | None) -> None:
        asked = tuple(Call.Reconcile.Task(TaskID(task_id), _agent(agent_id)) for task_id, agent_id in tasks or ())
        self._process.call(type=_Type.RECONCILE, reconcile=Call.Reconcile(asked))

    def acknowledge(self, status: TaskStatus) -> None:
        if status.uuid:
            self._process._acknowledge(status)

    def check(self, changes: Sequence[StateChange]) -> None: ...

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        for key, value in self._process.archive.record(changes).items():
            if value is None:
                self._store.pop(key, None)
            else:
                self._store[key] = value
        self._process.after(0, then)

    def publish(self, event: dict[str, Any]) -> None: ...

    def probe(self, probe: Probe) -> None:
        seconds, result = self._process._framework.answer_probe(probe)
        self._process.after(seconds, lambda: self._process.core.handle_probe_result(probe, result))


def _agent(agent_id: str | None) -> AgentID | None:
    return None if agent_id is None else AgentID(agent_id)
