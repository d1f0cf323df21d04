"""Quick detection in large clusters, its flags and its probes. Its rules are in `simulation/test_lost_hosts.py`."""

from __future__ import annotations

import asyncio
import errno
import socket
import struct
from unittest import mock

import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.master import host_probe, host_watch
from mesosctl.runtime.master.actions import Action, HostAnswer, Persist, ProbeHost, ToAgent
from mesosctl.runtime.master.core import Master
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.program import build_master_options
from mesosctl.runtime.master.registrar import commit
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.cluster import AgentInfo, MasterInfo
from tests.helpers.clock import SimulatedClock

AGENTS = 100
SCALE = 100
"""With limits that are this much lower, these agents stand for ten thousand."""


class Swarm:
    """A master whose agents answer at once, except for the silent ones. An agent's id is also that of its stream."""

    def __init__(self, **changes: float) -> None:
        self.clock = SimulatedClock()
        info = MasterInfo(id="m", ip=0, port=5050)
        self.master = Master(MasterOptions(info=info, watch_hosts=True, **changes), self.clock, self._carry_out)
        self.silent: set[str] = set()
        self.pings = self.probes = 0
        self.registry: dict[str, bytes | None] = {}
        self.master.start()
        for number in range(AGENTS):
            agent = AgentInfo(hostname="host", port=number, id=AgentID(str(number)))
            self.master.register_agent(str(number), "127.0.0.1", agent_protocol.Register(agent, "1.11.0"))
            self.clock.advance(15 / AGENTS)
        self.clock.advance(120)
        self.pings = self.probes = 0

    def _carry_out(self, action: Action) -> None:
        match action:
            case Persist(changes):
                self.registry |= changes
                self.clock.after(0, self.master.on_persisted)
            case ToAgent(stream, agent_protocol.Ping()) if stream not in self.silent:
                self.pings += 1
                self.clock.after(0, lambda: self.master.handle_agent_message(stream, agent_protocol.Pong()))
            case ProbeHost(agent_id):
                self.probes += 1
                answer = HostAnswer.SILENT if agent_id in self.silent else HostAnswer.ALIVE
                self.clock.after(host_probe.PROBE_SECONDS, lambda: self.master.on_host_probed(agent_id, answer))


@pytest.fixture
def large(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host_watch, "PINGS_PER_ROUND", host_watch.PINGS_PER_ROUND // SCALE)
    monkeypatch.setattr(host_watch, "PROBES_PER_ROUND", host_watch.PROBES_PER_ROUND // SCALE)


@pytest.mark.usefixtures("large")
def test_a_large_cluster_costs_no_more_than_its_usual_pings() -> None:
    swarm = Swarm()
    swarm.clock.advance(150)
    assert (swarm.pings, swarm.probes) == (10 * AGENTS, 0)


@pytest.mark.usefixtures("large")
@pytest.mark.parametrize(("silent", "unreachable"), [(1, 1), (2, 2), (34, 0), (AGENTS, 0)])
def test_a_large_cluster_counts_all_hosts_that_fell_silent_together(silent: int, unreachable: int) -> None:
    swarm = Swarm()
    swarm.silent = {str(number * AGENTS // silent) for number in range(silent)}
    swarm.clock.advance(44)
    assert len(swarm.master.state.unreachable) == unreachable
    swarm.clock.advance(30)
    assert len(swarm.master.state.unreachable) == unreachable
    assert swarm.probes <= 37 * host_watch.PROBES_PER_ROUND


def test_the_rate_limit_holds_and_an_answer_cancels_a_waiting_removal() -> None:
    swarm = Swarm(agent_removal_interval=60)
    swarm.silent = {"1", "2"}
    swarm.clock.advance(14)
    (first,) = swarm.master.state.unreachable
    swarm.silent = {first}
    swarm.clock.advance(100)
    assert list(swarm.master.state.unreachable) == [first]


def mark_gone(master: Master, agent_id: str) -> None:
    commit(master.draining.mark_gone(agent_id), master.state.registrar)


def replace_agent(master: Master, agent_id: str) -> None:
    successor = AgentInfo(hostname="host", port=int(agent_id))
    master.register_agent("successor", "127.0.0.1", agent_protocol.Register(successor, "1.11.0"))


@pytest.mark.parametrize("remove", [mark_gone, replace_agent])
def test_the_result_of_a_late_probe_does_not_store_a_removed_agent_again(remove) -> None:
    swarm = Swarm()
    swarm.silent = {"1"}
    swarm.master.on_agent_disconnected("1")
    while not swarm.probes:
        swarm.clock.advance(0.1)
    assert swarm.registry["agents/1"]

    remove(swarm.master, "1")
    swarm.clock.advance(host_watch.ROUND_SECONDS)

    assert swarm.registry["agents/1"] is None


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", (False, False)),
        ("--quick_agent_detection", (True, True)),
        ("--quick_agent_detection --agent_ping_timeout=15secs", (False, False)),
        ("--quick_agent_detection --max_slave_ping_timeouts=9", (False, False)),
        ("--quick_agent_detection --agent_reregister_timeout=10mins", (True, False)),
        ("--quick_agent_detection --recovery_agent_removal_limit=10%", (True, False)),
    ],
)
def test_timers_that_are_set_take_precedence(arguments: str, expected: tuple[bool, bool]) -> None:
    flags, _ = load(MasterFlags, ["--ip=127.0.0.1", "--hostname=localhost", *arguments.split()], {})
    chosen = build_master_options(flags, flags.address())
    assert (chosen.watch_hosts, chosen.watch_hosts_after_failover) == expected


def test_a_kernel_answers_for_a_program_that_is_frozen_or_gone() -> None:
    with socket.create_server(("127.0.0.1", 0)) as never_accepts:
        port = never_accepts.getsockname()[1]
        assert asyncio.run(host_probe.probe_host("127.0.0.1", port, None)) is HostAnswer.ALIVE
    assert asyncio.run(host_probe.probe_host("127.0.0.1", port, None)) is HostAnswer.REFUSED


def test_an_acknowledged_stream_shows_a_host_whose_port_is_silent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host_probe, "PROBE_SECONDS", 0.1)

    async def answers(port: int) -> list[HostAnswer]:
        _, writer = await asyncio.open_connection("127.0.0.1", port)  # fills the queue, so further SYNs are dropped
        try:
            return [await host_probe.probe_host("127.0.0.1", port, stream) for stream in (None, writer.transport)]
        finally:
            writer.close()

    with socket.create_server(("127.0.0.1", 0), backlog=0) as server:
        assert asyncio.run(answers(server.getsockname()[1])) == [HostAnswer.SILENT, HostAnswer.ALIVE]


@pytest.mark.parametrize(
    ("unanswered_probes", "unacknowledged", "expected"),
    [(0, 0, HostAnswer.ALIVE), (0, 1, HostAnswer.SILENT), (3, 0, HostAnswer.SILENT)],
    ids=["answered", "dropped on the way", "dropped by the master's firewall"],
)
def test_a_ping_that_has_not_left_the_master_is_not_acknowledged(unanswered_probes, unacknowledged, expected):
    stream = mock.Mock(is_closing=lambda: False)
    tcp_info = struct.pack("=8B5I", 1, 0, 0, unanswered_probes, 0, 0, 0, 0, 0, 0, 0, 0, unacknowledged)
    stream.get_extra_info("socket").getsockopt.return_value = tcp_info

    with mock.patch.object(host_probe, "_try_connect", return_value=HostAnswer.SILENT):
        assert asyncio.run(host_probe.probe_host("127.0.0.1", 1, stream)) is expected


def test_a_master_without_file_descriptors_blames_no_host() -> None:
    async def answer() -> HostAnswer:
        with mock.patch.object(socket, "socket", side_effect=OSError(errno.EMFILE, "Too many open files")):
            return await host_probe.probe_host("127.0.0.1", 1, None)

    assert asyncio.run(answer()) is HostAnswer.UNKNOWN
