"""A master that ZooKeeper names as the leader, and that has not noticed yet: it sends to the leader before it.

That one may hang, so agents and schedulers ask the elected one again.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import msgspec
import pytest
from aiohttp import web

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import master_link
from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.framework import scheduler as client
from mesosctl.runtime.framework.backoff import Backoff
from mesosctl.runtime.protocol.basics import Address, AgentID
from mesosctl.runtime.protocol.cluster import AgentInfo, MasterInfo
from mesosctl.runtime.protocol.recordio import frame
from tests.helpers.runtime.fake_server import play, served
from tests.unit.protocol.played_master import INFO, SUBSCRIBED, PlayedMaster, serving


def elected(port: int) -> MasterInfo:
    return MasterInfo(id="m2", ip=0, port=port, address=Address(ip="127.0.0.1", port=port))


def detects(monkeypatch: pytest.MonkeyPatch, module: object, port: int) -> None:
    async def detect(*_: object) -> AsyncIterator[MasterInfo]:
        yield elected(port)
        await asyncio.Event().wait()

    monkeypatch.setattr(module, "detect", detect)


def test_a_scheduler(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "FIRST_RETRY_SECONDS", 0.01)

    async def scenario() -> None:
        before = PlayedMaster([SUBSCRIBED])
        async with serving(before):
            master = PlayedMaster((307, f"//{before.address}/api/v1/scheduler"), [SUBSCRIBED])
            async with serving(master):
                detects(monkeypatch, client, int(master.address.partition(":")[2]))
                async with client.Scheduler("zk://zk1/mesos", INFO) as scheduler:
                    assert await anext(scheduler) == SUBSCRIBED.subscribed
        assert not before.subscriptions
        assert len(master.subscriptions) == 2

    play(scenario)


def test_a_scheduler_does_not_wait_out_its_backoff_for_a_new_leader(monkeypatch: pytest.MonkeyPatch) -> None:
    backs_off = asyncio.Event()

    def for_an_hour(backoff: Backoff) -> float:
        backs_off.set()
        return 3600.0

    async def scenario() -> None:
        old, new = PlayedMaster((503, "No leader elected")), PlayedMaster([SUBSCRIBED])

        async def detect(*_: object) -> AsyncIterator[MasterInfo]:
            yield elected(int(old.address.partition(":")[2]))
            await backs_off.wait()
            yield elected(int(new.address.partition(":")[2]))
            await asyncio.Event().wait()

        monkeypatch.setattr(client, "detect", detect)
        async with serving(old), serving(new), client.Scheduler("zk://zk1/mesos", INFO) as scheduler:
            assert await anext(scheduler) == SUBSCRIBED.subscribed

    monkeypatch.setattr(Backoff, "next", for_an_hour)
    play(scenario)


def test_a_scheduler_neither_subscribes_nor_calls_before_its_guard_lets_it() -> None:
    async def scenario() -> None:
        master = PlayedMaster([SUBSCRIBED])
        asked, allowed = asyncio.Semaphore(0), asyncio.Semaphore(0)

        async def guard() -> None:
            asked.release()
            await allowed.acquire()

        async with serving(master), client.Scheduler(master.address, INFO, guard=guard) as scheduler:
            await asked.acquire()
            assert not master.subscriptions
            allowed.release()
            assert await anext(scheduler) == SUBSCRIBED.subscribed
            reviving = asyncio.create_task(scheduler.revive())
            await asked.acquire()
            assert not master.calls
            allowed.release()
            assert await reviving

    play(scenario)


@pytest.mark.parametrize(("agents", "seconds"), [(1, 0.1), (500, 1.0), (1000, 2.0), (10_000, 2.0), (None, 2.0)])
def test_agents_spread_their_first_attempts_by_the_size_of_the_cluster(agents: int | None, seconds: float) -> None:
    assert master_link.compute_initial_backoff(2.0, agents) == seconds


class Agent:
    """What the connection of an agent works for."""

    def __init__(self) -> None:
        self.admitted = asyncio.Event()

    def make_registration(self) -> agent_protocol.Register:
        return agent_protocol.Register(AgentInfo(hostname="localhost"), "1.11.0")

    def on_registered(self, agent_id: AgentID, master: MasterInfo) -> None:
        self.admitted.set()

    def on_disconnected(self) -> None: ...

    def handle_master_message(self, message: agent_protocol.ToAgent) -> None: ...


def test_an_agent(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario() -> None:
        asked = []

        async def hang(request: web.Request) -> web.StreamResponse:
            await asyncio.Event().wait()
            return web.Response()

        async def handle(request: web.Request) -> web.StreamResponse:
            asked.append(request.host)
            if len(asked) == 1:
                return web.Response(status=307, headers={"Location": f"//127.0.0.1:{before}{agent_protocol.PATH}"})
            response = web.StreamResponse()
            await response.prepare(request)
            port = request.url.port or 0
            await response.write(
                frame(msgspec.json.encode(agent_protocol.Registered(AgentID("a1"), elected(port), 15.0)))
            )
            await asyncio.Event().wait()
            return response

        async with served(agent_protocol.PATH, hang) as before, served(agent_protocol.PATH, handle) as port:
            detects(monkeypatch, master_link, port)
            agent = Agent()
            link = asyncio.create_task(master_link.MasterLink("zk://zk1/mesos", 0.01, agent, LoopClock()).run())
            await agent.admitted.wait()
            link.cancel()
            await asyncio.wait([link])
        assert asked == [f"127.0.0.1:{port}"] * 2

    play(scenario)
