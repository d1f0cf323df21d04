"""How long agents and frameworks keep their master while ZooKeeper is away."""

from __future__ import annotations

import asyncio
from contextlib import aclosing
from unittest import mock

from mesosctl.runtime.coordination import detection
from mesosctl.runtime.protocol.cluster import MasterInfo

LEADER = MasterInfo(id="a", ip=0, port=5050)


def test_the_session_timeout_counts_from_the_loss_of_the_connection(monkeypatch):
    session = mock.Mock(connected=True, close=mock.AsyncMock())
    connect = mock.Mock(return_value=session)
    monkeypatch.setattr(detection, "ZooKeeperSession", connect)
    monkeypatch.setattr(detection, "read_leader", mock.AsyncMock(return_value=LEADER))

    async def scenario():
        loop, now = asyncio.get_running_loop(), [0.0]
        monkeypatch.setattr(loop, "time", lambda: now[0])

        async def advance(seconds):
            now[0] += seconds
            for _ in range(10):
                await asyncio.sleep(0)

        async with aclosing(detection.detect("zk://127.0.0.1:2181/mesos", 10)) as leaders:
            assert await anext(leaders) == LEADER
            change = asyncio.ensure_future(anext(leaders))
            await advance(0)
            await advance(3600)
            session.connected = False
            connect.call_args.args[2]()
            await advance(0)
            await advance(9)
            assert not change.done(), "a server that restarts after a quiet hour costs nobody the master"
            await advance(2)
            assert change.result() is None

    asyncio.run(scenario())
