"""Reads and writes the Mesos master's registry, the durable records that the next leader reads after a failover.

Each record has a kind and a name. A change takes effect only after it is durable:

    WEIGHTS = RecordKind("weights", WeightInfo)                    # declared next to the code that uses it
    for role, weight in registrar.read_recovered(WEIGHTS).items():  # during `Master.recover`, before the master leads
        ...
    registrar.put(WEIGHTS, role, weight, done=lambda: ...)         # None in place of the record deletes it

This module does no I/O. It collects changes into batches, and hands one batch at a time to `server.py` as a `Persist`
action. `server.py` writes the batch and reports back. The `done` callbacks are then called in the order of the changes.
Callers need not handle failures, because a master that cannot write exits.

Records must be small. So store a separate record for each role, machine or agent, and not a list of them all.
`Registrar.find_size_problem` checks whether a record is too large.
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
"""The size limit for the name of a record, such as a role or an agent's id.

The limit lets ZooKeeper list hundreds of names within its message limit of 1 MB.
"""

Done = Callable[[], object]


@dataclass(frozen=True)
class RecordKind(Generic[T]):
    """A kind of record, such as the weights of roles.

    `name` is part of the stored keys, so it must never change. `type` is the struct of the records. A new field of that
    struct needs a default, so that older records without the field can still be read.
    """

    name: str
    type: type[T]


class Registrar:
    """Queues changes to the registry, and holds the records that were read when this master became the leader."""

    def __init__(self, emit: Emit, clock: Clock) -> None:
        self._emit = emit
        self._clock = clock
        self._encode = msgspec.json.Encoder().encode
        self._recovered: dict[str, dict[str, bytes]] = {}
        self.unreadable: dict[str, str] = {}
        """The records that could not be decoded. Maps the key of each record to the reason."""
        self._queued_changes: dict[str, bytes | None] = {}
        """The changes for the next batch, by key. A value of None deletes the record."""
        self._sizes: dict[str, int] = {}
        """The size of each record in bytes, by key."""
        self._queued_callbacks: list[Done] = []
        self._batch_callbacks: list[Done] | None = None
        """The callbacks of the batch that is being written, or None while no write is under way."""

    def recover(self, content: Mapping[str, bytes]) -> None:
        """Load the stored records, keyed by `kind/name`, when this master becomes the leader."""
        self._recovered = {}
        for key, value in content.items():
            kind, _, name = key.partition("/")
            self._recovered.setdefault(kind, {})[name] = value
            self._sizes[key] = len(value)

    def read_recovered(self, kind: RecordKind[T]) -> dict[str, T]:
        """Return the records of one kind that earlier masters stored, by name.

        A record that cannot be decoded is skipped and listed in `unreadable`. The damaged record stays in the registry
        until a record of the same name is written.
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

    def find_size_problem(self, kind: RecordKind[T], name: str, record: T | None) -> str | None:
        """Return why `put` would refuse this record, or None. Deleting a record is always possible."""
        if record is None:
            return None
        if (length := len(name.encode())) > MAX_NAME_BYTES:
            return f"The name '{name[:32]}...' is {length} bytes long; the limit is {MAX_NAME_BYTES}"
        if (length := len(self._encode(record))) > MAX_VALUE_BYTES:
            return f"The stored record of '{name}' would be {length} bytes, larger than the limit of {MAX_VALUE_BYTES}"
        return None

    def put(self, kind: RecordKind[T], name: str, record: T | None, done: Done | None = None) -> None:
        """Queue a record to be written, or to be deleted if it is None, and call `done` once that is durable.

        Raises ValueError if the name or the record is too large.
        """
        if problem := self.find_size_problem(kind, name, record):
            raise ValueError(problem)

        value = None if record is None else self._encode(record)
        key = f"{kind.name}/{name}"
        self._queued_changes[key] = value
        self.unreadable.pop(key, None)
        if value is None:
            self._sizes.pop(key, None)
        else:
            self._sizes[key] = len(value)

        if done:
            self._queued_callbacks.append(done)
        self._write_next_batch()

    @property
    def queued(self) -> int:
        """The number of changes that are waiting because another batch is being written."""
        return len(self._queued_changes)

    @property
    def size_bytes(self) -> int:
        """The size of all records, including those that are being written."""
        return sum(self._sizes.values())

    def on_persisted(self) -> None:
        """Call the callbacks of the batch that has just become durable, and then write the next batch.

        The callbacks can take long: after a failover, one batch may register all agents of a cluster with their tasks.
        So `each_in_turn` calls them one by one, and lets the event loop do other work in between if necessary.
        """
        assert self._batch_callbacks is not None
        each_in_turn(self._clock, lambda done: done(), [*self._batch_callbacks, self._finish_batch])

    def _finish_batch(self) -> None:
        self._batch_callbacks = None
        self._write_next_batch()

    def _write_next_batch(self) -> None:
        """Emit the waiting changes as one batch, unless another batch is still being written."""
        if self._batch_callbacks is None and self._queued_changes:
            changes, self._queued_changes = self._queued_changes, {}
            self._batch_callbacks, self._queued_callbacks = self._queued_callbacks, []
            self._emit(Persist(changes))


class Record(NamedTuple):
    """A record to write. If `value` is None, the record is deleted instead."""

    kind: RecordKind[Any]
    name: str
    value: msgspec.Struct | None


class RegistryChange(NamedTuple):
    """An operator's request that has passed its checks: the records to write, and what to do once they are durable.

    A method that returns a change has changed nothing yet. Its caller passes the change to `commit`.
    """

    records: tuple[Record, ...]
    take_effect: Callable[[], None]


def commit(change: RegistryChange, registrar: Registrar, done: Callable[[], None] = lambda: None) -> None:
    """Write a change's records, let the change take effect once they are all durable, and then call `done`.

    Raises Refusal (400), and writes nothing, if a record is too large.
    """
    for record in change.records:
        if problem := registrar.find_size_problem(*record):
            raise Refusal(400, problem)

    def on_stored() -> None:
        change.take_effect()
        done()

    if not change.records:
        on_stored()
        return

    # Records become durable in order. So when the last record's callback runs, all the records are durable.
    *earlier, last = change.records
    for record in earlier:
        registrar.put(*record)
    registrar.put(*last, on_stored)
