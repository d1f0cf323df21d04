"""Writes the registry: typed records by kind and name, which are durable before anybody sees their effect.

    WEIGHTS = Kind("weights", WeightInfo)                       # next to the code that uses it
    for role, weight in registrar.recovered(WEIGHTS).items():   # called by `Master.recover`, before it leads
        ...
    registrar.put(WEIGHTS, role, weight, done=lambda: ...)      # None in place of a record removes it

Changes are written in batches, one at a time. `done` is called once the change is durable, in the order of the changes.
There is no failure to handle: a master that cannot write stops. Records must be small: one for each role, machine or
agent, not one for all. `problem` tells whether a record is too large.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, TypeVar

import msgspec

from mesosctl.runtime.clock import Clock, each_in_turn
from mesosctl.runtime.coordination.registry import MAX_VALUE_BYTES
from mesosctl.runtime.master.actions import Emit, Persist
from mesosctl.runtime.protocol.errors import Refusal

T = TypeVar("T", bound=msgspec.Struct)

log = logging.getLogger(__name__)

MAX_NAME_BYTES = 1024
"""Names are those of roles, machines or agents. ZooKeeper lists hundreds of them in one message of 1 MB."""

Done = Callable[[], object]


@dataclass(frozen=True)
class RecordKind(Generic[T]):
    """A kind of record. `name` is part of the stored keys and never changes. New fields of `type` need defaults."""

    name: str
    type: type[T]


class Registrar:
    def __init__(self, emit: Emit, clock: Clock) -> None:
        self._emit = emit
        self._clock = clock
        self._encode = msgspec.json.Encoder().encode
        self._recovered: dict[str, dict[str, bytes]] = {}
        self.unreadable: dict[str, str] = {}
        """Why, by key."""
        self._waiting: dict[str, bytes | None] = {}
        self._sizes: dict[str, int] = {}
        self._waiting_done: list[Done] = []
        self._written_done: list[Done] | None = None
        """The callbacks of the batch that is being written. None: there is no batch."""

    def recover(self, content: Mapping[str, bytes]) -> None:
        """Take the content of the storage when this master becomes the leader."""
        self._recovered = {}
        for key, value in content.items():
            kind, _, name = key.partition("/")
            self._recovered.setdefault(kind, {})[name] = value
            self._sizes[key] = len(value)

    def recovered(self, kind: RecordKind[T]) -> dict[str, T]:
        """Return the records of a kind that earlier masters stored, by name.

        One that cannot be read is set aside: it stays in the registry until a record of that name is put.
        """
        decode = msgspec.json.Decoder(kind.type).decode
        records = {}
        for name, value in self._recovered.get(kind.name, {}).items():
            try:
                records[name] = decode(value)
            except msgspec.MsgspecError as error:
                log.error(
                    "The record %s/%s of the registry cannot be read, and is set aside: %s", kind.name, name, error
                )
                self.unreadable[f"{kind.name}/{name}"] = f"it cannot be read: {error}"
        return records

    def problem(self, kind: RecordKind[T], name: str, record: T | None) -> str | None:
        """Return why `put` would refuse this record, or None. Records can always be removed."""
        if record is None:
            return None
        if (length := len(name.encode())) > MAX_NAME_BYTES:
            return f"The name '{name[:32]}...' is {length} bytes long; the limit is {MAX_NAME_BYTES}"
        if (length := len(self._encode(record))) > MAX_VALUE_BYTES:
            return f"The stored record of '{name}' would be {length} bytes, larger than the limit of {MAX_VALUE_BYTES}"
        return None

    def put(self, kind: RecordKind[T], name: str, record: T | None, done: Done | None = None) -> None:
        """Write a record, or remove it if it is None. Raises ValueError if there is a `problem`."""
        if problem := self.problem(kind, name, record):
            raise ValueError(problem)
        value = None if record is None else self._encode(record)
        key = f"{kind.name}/{name}"
        self._waiting[key] = value
        self.unreadable.pop(key, None)
        if value is None:
            self._sizes.pop(key, None)
        else:
            self._sizes[key] = len(value)
        if done:
            self._waiting_done.append(done)
        self._write()

    @property
    def queued(self) -> int:
        """The number of changes that wait for the current batch."""
        return len(self._waiting)

    @property
    def size_bytes(self) -> int:
        """The size of all records, including those that are being written."""
        return sum(self._sizes.values())

    def persisted(self) -> None:
        """The batch of the last `Persist` is durable. All agents of a cluster may be in it, with their tasks."""
        assert self._written_done is not None
        each_in_turn(self._clock, lambda done: done(), [*self._written_done, self._go_on])

    def _go_on(self) -> None:
        self._written_done = None
        self._write()

    def _write(self) -> None:
        if self._written_done is None and self._waiting:
            changes, self._waiting = self._waiting, {}
            self._written_done, self._waiting_done = self._waiting_done, []
            self._emit(Persist(changes))


class Record(NamedTuple):
    """A record to write. If `value` is None it is removed."""

    kind: RecordKind[Any]
    name: str
    value: msgspec.Struct | None


class RegistryChange(NamedTuple):
    """A valid change by an operator: the records to write, and what to do once they are durable."""

    records: tuple[Record, ...]
    take_effect: Callable[[], None]


def commit(change: RegistryChange, registrar: Registrar, done: Callable[[], None] = lambda: None) -> None:
    """Let a change take effect once all its records are durable, then call `done`.

    Raises Refusal (400) if a record is too large. Then nothing is written.
    """
    for record in change.records:
        if problem := registrar.problem(*record):
            raise Refusal(400, problem)

    def durable() -> None:
        change.take_effect()
        done()

    if not change.records:
        durable()
        return
    *first, last = change.records
    for record in first:
        registrar.put(*record)
    registrar.put(*last, durable)
