"""Distinguishes a task that does not answer from a host that Marathon cannot reach.

If a health check gets no connection, the network between Marathon and the host may be at fault, and not the task. So
after such a failure, Marathon connects to the port of the Mesos agent on that host. If that connection succeeds, the
host is reachable and the task is to blame.

A firewall may block the agent's port permanently. The host would then always seem unreachable, and Marathon would never
kill the hanging tasks on that host. To detect such a firewall, Marathon also tests the port right after a task on the
host has answered a health check. At that moment the network is known to work. If two of these tests fail, the port is
considered firewalled, and the host is assumed to be reachable.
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


class HostReachability:
    """Finds out whether Marathon can reach a host, by connecting to the port of its agent."""

    def __init__(self, clock: Clock, effects: MarathonEffects) -> None:
        self._clock = clock
        self._effects = effects
        self._ports: dict[str, int] = {}
        """The port of each agent. This and all following collections are keyed by agent id."""
        self._open: set[str] = set()
        """Agents whose port has accepted a connection."""
        self._failed_once: set[str] = set()
        """Agents whose port has failed a test at least once, right after a task on their host had answered."""
        self._firewalled_at: dict[str, float] = {}
        """Agents whose port is considered firewalled, each with the time of the latest failed test.

        One failed test is not enough, because a network fault may have begun just after the task answered.
        """
        self._waiting: dict[str, list[Callable[[bool], None]]] = {}
        """For each connection attempt that is under way, the callbacks that wait for its result."""

    def note_port(self, agent_id: str, port: int) -> None:
        self._ports[agent_id] = port

    def with_agent_port(self, instance: Instance) -> Instance:
        """Return the instance with its agent's port filled in.

        Marathon learns the port from the agent's resource offers. The port is stored with the instance, because the
        next leading Marathon may get no offer from that agent.
        """
        port = self._ports.get(instance.agent.id) if instance.agent else None
        if instance.task is None or port in (None, instance.task.agent_port):
            return instance
        return replace(instance, task=replace(instance.task, agent_port=port))

    def note_answer(self, instance: Instance) -> None:
        """Note that the instance has answered a health check, and test whether a firewall blocks its agent's port.

        The test is skipped if the port is known to be open, is being tested, or was recently found to be firewalled.
        """
        assert instance.agent
        agent_id = instance.agent.id
        is_due = self._clock.monotonic() - self._firewalled_at.get(agent_id, -math.inf) >= RETRY_SECONDS
        if is_due and agent_id not in self._open and agent_id not in self._waiting:
            self._connect(instance, partial(self._count_port_failure, agent_id))

    def check(self, instance: Instance, then: Callable[[bool], None]) -> None:
        """Call `then(True)` if Marathon can reach the instance's host, and `then(False)` if it cannot.

        If the agent's port is unknown or firewalled, there is no way to tell, and the host is assumed to be reachable.
        """
        assert instance.agent
        if instance.agent.id in self._firewalled_at:
            then(True)
            return

        is_port_known = self._connect(instance, then)
        if not is_port_known:
            then(True)

    def handle_probe_result(self, probe: Probe, result: ProbeResult) -> None:
        """Record the result of a connection to an agent's port, and pass it to the waiting callbacks."""
        agent_id = probe.task_id
        if result.connected:
            self._open.add(agent_id)
            self._firewalled_at.pop(agent_id, None)
        for then in self._waiting.pop(agent_id, ()):
            then(result.connected)

    def _count_port_failure(self, agent_id: str, is_connected: bool) -> None:
        """Count a failed test of the agent's port. From the second failure on, the port is considered firewalled."""
        if is_connected:
            return
        if agent_id in self._failed_once:
            self._firewalled_at[agent_id] = self._clock.monotonic()
        self._failed_once.add(agent_id)

    def _connect(self, instance: Instance, then: Callable[[bool], None]) -> bool:
        """Connect to the port of the instance's agent, and later call `then` with whether that succeeded.

        If a connection attempt is already under way, `then` gets the result of that attempt. If the port is unknown,
        return False and never call `then`.
        """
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
