"""Performs the I/O that Marathon's core asks for: calls to the Mesos master, writes to the store, events and probes.

The core is the part of Marathon that makes the decisions. It is synchronous and does no I/O itself, but calls the
interface `core.effects.MarathonEffects`. The class `Effects` implements that interface, and the methods are documented
there.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine, Iterable, Sequence
from typing import Any

from mesosctl.runtime.framework.errors import RefusedError
from mesosctl.runtime.framework.scheduler import Scheduler
from mesosctl.runtime.marathon.core.effects import Probe, ProbeResult, StateChange
from mesosctl.runtime.marathon.event_bus import Bus
from mesosctl.runtime.marathon.probes import Prober
from mesosctl.runtime.marathon.store.writer import Writer
from mesosctl.runtime.protocol.basics import AgentID, TaskID
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.tasks import TaskStatus

log = logging.getLogger(__name__)


class Effects:
    """Queues the core's calls to the master, and forwards its other requests to the store, event bus and prober."""

    def __init__(self, scheduler: Scheduler, writer: Writer, bus: Bus, prober: Prober) -> None:
        self._scheduler = scheduler
        self._writer = writer
        self._bus = bus
        self._prober = prober
        self._calls: asyncio.Queue[Coroutine[Any, Any, object]] = asyncio.Queue()
        self.probed: Callable[[Probe, ProbeResult], None]
        """The core's callback, which is called with each finished probe and its result.

        The attribute is assigned later, once the core has been created.
        """

    async def run(self) -> None:
        """Send the queued calls to the master one at a time, forever.

        A call that gets lost is not repeated here. Task reconciliation later shows the core what has really happened.
        """
        while True:
            call = await self._calls.get()
            try:
                await call
            except RefusedError as error:
                log.error("The master rejected a call: %s", error)

    def accept(self, offers: Sequence[Offer], operations: Sequence[Offer.Operation], refuse_seconds: float) -> None:
        self._calls.put_nowait(self._accept(offers, operations, refuse_seconds))

    async def _accept(
        self, offers: Sequence[Offer], operations: Sequence[Offer.Operation], refuse_seconds: float
    ) -> None:
        """Perform operations on offers. If the master rejects the call, decline the offers and raise the error."""
        try:
            await self._scheduler.operate(offers, operations, refuse_seconds=refuse_seconds)
        except RefusedError:
            # Otherwise Marathon would hold these offers forever.
            await self._scheduler.decline(offers, refuse_seconds=refuse_seconds)
            raise

    def decline(self, offers: Sequence[Offer], refuse_seconds: float) -> None:
        self._calls.put_nowait(self._scheduler.decline(offers, refuse_seconds=refuse_seconds))

    def kill(self, task_id: str, agent_id: str | None, policy: KillPolicy | None) -> None:
        agent = None if agent_id is None else AgentID(agent_id)
        # The writer calls the callback once all earlier writes have been stored. So this empty write delays the kill
        # until the decision to kill is in the store. Without the delay, the kill could be sent just before this
        # Marathon dies. The next leader would not know of the kill, would count the task as serving, and might stop
        # other tasks too.
        self._writer.write({}, lambda: self._calls.put_nowait(self._scheduler.kill(TaskID(task_id), agent, policy)))

    def revive(self) -> None:
        self._calls.put_nowait(self._scheduler.revive())

    def suppress(self) -> None:
        self._calls.put_nowait(self._scheduler.suppress())

    def reconcile(self, tasks: Iterable[tuple[str, str | None]] | None) -> None:
        task_ids = None
        if tasks is not None:
            task_ids = [(TaskID(task), None if agent is None else AgentID(agent)) for task, agent in tasks]
        self._calls.put_nowait(self._scheduler.reconcile(task_ids))

    def acknowledge(self, status: TaskStatus) -> None:
        self._calls.put_nowait(self._scheduler.acknowledge(status))

    def check(self, changes: Sequence[StateChange]) -> None:
        """Raise ValidationError if these changes are too large to be stored. Nothing is written."""
        self._writer.check(changes)

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        self._writer.persist(changes, then)

    def publish(self, event: dict[str, Any]) -> None:
        self._bus.publish(event)

    def probe(self, probe: Probe) -> None:
        self._prober.start(probe, self.probed)
