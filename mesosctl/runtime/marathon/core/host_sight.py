"""Tells a task that does not answer from a host that Marathon cannot reach.

A health check that gets no connection says nothing about the task if the network between Marathon and the host is at
fault. So Marathon then connects to the agent's port. If that fails too, the host is *out of sight*.

A firewall may always keep Marathon from that port, and must not keep it from killing tasks that hang. So the port is
also tried when a task on the host answers. If it is closed twice in a row at such a time, it is not used as evidence.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.effects import MarathonEffects, Probe, ProbeResult, Purpose
from mesosctl.runtime.marathon.core.structs import Instance

CONNECT_SECONDS = 3.0
"""The timeout of a connection to an agent's port."""
RETRY_SECONDS = 300.0
"""A port that seems to be behind a firewall is tried again after this time, because its agent may have been down."""


class HostSight:
    def __init__(self, clock: Clock, effects: MarathonEffects) -> None:
        self._clock = clock
        self._effects = effects
        self._ports: dict[str, int] = {}
        """By agent id, like all of the following."""
        self._open: set[str] = set()
        """Agents whose port has accepted a connection."""
        self._failed_once: set[str] = set()
        """Other agents whose port has failed, although a task on their host had just answered."""
        self._closed_at: dict[str, float] = {}
        """When that last happened again. The first time, a network fault may have begun in between."""
        self._waiting: dict[str, list[Callable[[bool], None]]] = {}
        """The callbacks for each connection that is under way."""

    def note_port(self, agent_id: str, port: int) -> None:
        self._ports[agent_id] = port

    def record_port(self, instance: Instance) -> Instance:
        """Return the instance with the port of its agent, for a later leader that gets no offer from that agent."""
        port = self._ports.get(instance.agent.id) if instance.agent else None
        if instance.task is None or port in (None, instance.task.agent_port):
            return instance
        return replace(instance, task=replace(instance.task, agent_port=port))

    def note_answer(self, instance: Instance) -> None:
        """Find out whether the agent's port is open to Marathon, now that one of its tasks has answered."""
        assert instance.agent
        agent_id = instance.agent.id
        is_due = self._clock.monotonic() - self._closed_at.get(agent_id, -math.inf) >= RETRY_SECONDS
        if is_due and agent_id not in self._open and agent_id not in self._waiting:
            self._connect(instance, partial(self._note_firewall, agent_id))

    def check(self, instance: Instance, then: Callable[[bool], None]) -> None:
        """Call `then` with whether the instance's host is in sight. Without a way to tell, it is taken to be."""
        assert instance.agent
        if instance.agent.id in self._closed_at or not self._connect(instance, then):
            then(True)

    def probed(self, probe: Probe, result: ProbeResult) -> None:
        """Take the result of a connection to an agent's port."""
        agent_id = probe.task_id
        if result.connected:
            self._open.add(agent_id)
            self._closed_at.pop(agent_id, None)
        for then in self._waiting.pop(agent_id, ()):
            then(result.connected)

    def _note_firewall(self, agent_id: str, is_connected: bool) -> None:
        if is_connected:
            return
        if agent_id in self._failed_once:
            self._closed_at[agent_id] = self._clock.monotonic()
        self._failed_once.add(agent_id)

    def _connect(self, instance: Instance, then: Callable[[bool], None]) -> bool:
        """Try the port of the instance's agent, once for all who ask meanwhile. Returns False if it is unknown."""
        agent, task = instance.agent, instance.task
        assert agent
        assert task
        port = self._ports.get(agent.id, task.agent_port)
        if port is None:
            return False

        callbacks = self._waiting.setdefault(agent.id, [])
        callbacks.append(then)
        if len(callbacks) == 1:
            probe = Probe(
                purpose=Purpose.HOST,
                task_id=agent.id,
                number=0,
                protocol="TCP",
                host=agent.address or agent.host,
                port=port,
                timeout=CONNECT_SECONDS,
            )
            self._effects.probe(probe)
        return True
