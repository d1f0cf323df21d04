"""A leading Marathon: the real core and the real encoding of the store, connected to the simulated agents."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from random import Random

from mesosctl.runtime.marathon.core.effects import HistoryChanged, StateChange
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import AppHistory
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.archive import Archive, Values
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseStatus
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from tests.helpers.clock import SimulatedClock
from tests.helpers.runtime.marathon_core import FakeEffects
from tests.unit.marathon.releases.agents import Agents, Task
from tests.unit.marathon.residents import FRAMEWORK, OPTIONS

MAX_VERSIONS = 2
"""So few that the store soon deletes a definition that Marathon has not asked it to keep."""
FIELDS_OF_0_8 = {
    records.HISTORY: ("changes", "incidents", "ended", "images"),
    records.DEPLOYMENT: ("version", "original", "target", "steps", "kills", "startupCheck"),
}
MAX_PENDING_WRITES = 300


class EndlessWrites(BaseException):
    """Marathon keeps changing its state while no time passes. It would catch an ordinary Exception."""


class Leader(FakeEffects):
    """One term of a leader. Whatever it has not flushed to `store` is lost with it."""

    judges_releases = True

    def __init__(self, store: dict[str, bytes], agents: Agents, on_kill: Callable[[Task], None]) -> None:
        super().__init__()
        self._store = store
        self._agents = agents
        self._on_kill = on_kill
        self._pending: deque[tuple[Values, Callable[[], None]]] = deque()
        self._archive = Archive(self._read_store(), MAX_VERSIONS)
        assert not self._archive.unreadable

        self._clock = SimulatedClock(agents.now)
        self.marathon = Marathon(OPTIONS, self._clock, self, Random(agents.now))
        # The simulated ingress applies each change at once, so no kill has to wait for it.
        self.marathon.departures.begin = lambda *_, **__: False
        self.marathon.start(self._archive.snapshot())
        self.marathon.on_connected(None, FRAMEWORK)

    def read_check(self, check: StartupCheck | None) -> StartupCheck | None:
        """Return what this leader understands of a request's query parameters."""
        return check

    def find_release(self, app_id: str) -> ReleaseStatus | None:
        """Return what Marathon reports about the app's latest release. Unlike a diagnosis, this starts no probe."""
        release = self.marathon.release_records.get(app_id).release
        return release.to_status() if release and self.judges_releases else None

    def advance(self) -> None:
        """Let one second pass for Marathon, and store what it has decided."""
        self._clock.advance(1)
        self.flush()

    def deliver_news(self) -> None:
        """Let one second pass for the agents, and send Marathon their statuses, probe results and offers."""
        statuses = self._agents.advance()
        requests, self.reconciled = self.reconciled, []
        for tasks in requests:
            statuses += map(self._agents.report, self._agents.tasks if tasks is None else dict(tasks))
        for status in statuses:
            self.marathon.handle_status(status)

        probes, self.probes = self.probes, []
        for probe in probes:
            self.marathon.handle_probe_result(probe, self._agents.answer(probe))
        is_waiting = any(instance.task is None and not instance.suspended for instance in self.marathon.instances())
        if is_waiting or self.marathon._launcher.resizer.wants_offers:
            self.marathon.handle_offers(self._agents.make_offers())
        self._clock.advance(0)

    def flush(self) -> None:
        while self._pending:
            values, then = self._pending.popleft()
            for key, value in values.items():
                if value is None:
                    self._store.pop(key, None)
                else:
                    self._write(key, value)
            then()

    def _read_store(self) -> dict[str, bytes]:
        return dict(self._store)

    def _write(self, key: str, value: bytes) -> None:
        self._store[key] = value

    # The core's effects.

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        self._pending.append((self._archive.record(changes), then))
        if len(self._pending) > MAX_PENDING_WRITES:
            raise EndlessWrites(", ".join(self._pending[-1][0]))

    def accept(self, offers: Sequence[Offer], operations: Sequence[Offer.Operation], refuse_seconds: float) -> None:
        for operation in operations:
            self._agents.perform(offers[0].hostname, operation)

    def kill(self, task_id: str, agent_id: str | None, policy: KillPolicy | None) -> None:
        def send() -> None:
            if task := self._agents.tasks.get(task_id):
                self._on_kill(task)
                task.is_killed = True
            else:
                self.reconcile([(task_id, agent_id)])

        self._pending.append(({}, send))


class EarlierLeader(Leader):
    """Treats the store and the requests as Marathon 0.8.0 does, although today's core makes the decisions.

    It does not see the fields that were added later. They disappear from a record that it changes, and go out of date
    in the others. It also deletes old definitions to which only those fields refer.
    """

    judges_releases = False

    def read_check(self, check: StartupCheck | None) -> StartupCheck | None:
        return check and StartupCheck(stable_seconds=check.stable_seconds, is_move=check.is_move)

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        super().persist(list(map(_drop_release_record, changes)), then)

    def _read_store(self) -> dict[str, bytes]:
        return {key: _drop_later_fields(key, value) for key, value in self._store.items()}

    def _write(self, key: str, value: bytes) -> None:
        value = _drop_later_fields(key, value)
        if key not in self._store or value != _drop_later_fields(key, self._store[key]):
            self._store[key] = value


def _drop_release_record(change: StateChange) -> StateChange:
    if not (isinstance(change, HistoryChanged) and change.history):
        return change
    fields = {name: getattr(change.history, name) for name in FIELDS_OF_0_8[records.HISTORY]}
    return HistoryChanged(change.app_id, AppHistory(**fields))


def _drop_later_fields(key: str, value: bytes) -> bytes:
    known = FIELDS_OF_0_8.get(key.partition(":")[0] + ":")
    if known is None:
        return value

    record = {name: field for name, field in records.decode_value(value, dict).items() if name in known}
    if check := record.get("startupCheck"):
        record["startupCheck"] = {name: check[name] for name in ("stableSeconds", "move") if name in check}
    return records.encode_value(record)
