"""Stores the Mesos master's list of agents in the registry, its durable storage in ZooKeeper or a file.

Each admitted agent has one record. If the agent is unreachable, the record also says since when. A newly elected master
reads the records to learn which agents to expect.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct, field

from mesosctl.runtime.master.records import RegisteredAgent
from mesosctl.runtime.master.registrar import Done, RecordKind, Registrar
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.resources import Resources


class AgentRecord(Struct, frozen=True, omit_defaults=True):
    """The stored record of an agent. Times are in seconds since the epoch."""

    info: AgentInfo = field(name="info")
    ip: str = field(name="ip")
    registered: float = field(name="registered")
    unreachable: float | None = field(name="unreachable", default=None)
    answers_probes: bool = field(name="answers_probes", default=False)
    """Whether the agent's host has ever answered when a master probed the agent's port.

    An answer shows that no firewall blocks the probes. If such a host later stops answering, the master can conclude
    that the host is lost.
    """


AGENTS = RecordKind("agents", AgentRecord)
"""The agent records in the registry, keyed by agent id."""


class AgentRecords:
    """Reads and writes agent records, and remembers the stored records in order to skip writes that change nothing."""

    def __init__(self, registrar: Registrar) -> None:
        self._registrar = registrar
        self._durable: dict[str, AgentRecord] = {}

    def recover(self) -> Iterator[tuple[RegisteredAgent, float | None]]:
        """Yield each agent that earlier masters have stored, together with the time when the agent became unreachable.

        The time is None for an agent that is not unreachable.
        """
        self._durable = self._registrar.read_recovered(AGENTS)
        for agent_id, record in self._durable.items():
            total = Resources.from_messages(record.info.resources)
            agent = RegisteredAgent(
                id=agent_id, info=record.info, ip=record.ip, version="", total=total, registered=record.registered
            )
            agent.answers_probes = record.answers_probes
            yield agent, record.unreachable

    def find_storage_problem(self, agent: RegisteredAgent) -> str | None:
        """Return why the agent's record would be too large to store, or None if it fits."""
        # Check the largest form of the record, with all optional fields set, because a later update may set them.
        record = AgentRecord(agent.info, agent.ip, agent.registered, unreachable=agent.registered, answers_probes=True)
        return self._registrar.find_size_problem(AGENTS, agent.id, record)

    def store(self, agent: RegisteredAgent, unreachable: float | None, done: Done) -> None:
        """Store an agent's record. `unreachable` is when the agent became unreachable, or None if it is reachable.

        `done` is called once the record is durable. If the same record is stored already, `done` is called immediately.
        """
        record = AgentRecord(agent.info, agent.ip, agent.registered, unreachable, agent.answers_probes)
        if record == self._durable.get(agent.id):
            done()
            return

        def on_stored() -> None:
            self._durable[agent.id] = record
            done()

        self._registrar.put(AGENTS, agent.id, record, on_stored)

    def drop(self, agent_id: str, done: Done = lambda: None) -> None:
        """Delete an agent's record, and call `done` once that is durable."""
        self._durable.pop(agent_id, None)
        self._registrar.put(AGENTS, agent_id, None, done)
