"""A leader keeps its lease while ZooKeeper is slow, and steps down in time when ZooKeeper is silent."""

import asyncio
import random
import selectors
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from mesosctl.runtime.coordination import election
from mesosctl.runtime.coordination.address import parse_zookeeper
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.codec import encode

SESSION_TIMEOUT = 10
MASTER = MasterInfo(id="a", ip=16777343, port=5050)


class SkippingSelector(selectors.SelectSelector):
    """Advances a clock instead of waiting."""

    now = 0.0

    def select(self, timeout=None):
        self.now += timeout + 1e-6
        return []


class SlowSession:
    """A session whose node leads. Each answer takes `delay()` seconds."""

    id = key = 1
    connected = True
    timeout = SESSION_TIMEOUT

    def __init__(self, *_):
        self.delay = lambda: 0
        self.last_request_at = 0

    async def answer(self, result=None):
        sent_at = election.monotonic()
        await asyncio.sleep(self.delay())
        self.last_request_at = max(self.last_request_at, sent_at)
        return result

    def start(self): ...

    async def close(self): ...

    async def ensure_path(self, path): ...

    async def children(self, path, watch):
        return await self.answer(["json.info_0000000000"])

    async def exists(self, path):
        return await self.answer(SimpleNamespace(owner_session_id=self.id))

    async def get(self, path):
        return await self.answer((encode(MASTER), None))

    async def set(self, path, value):
        await self.answer()


@pytest.mark.parametrize("seed", range(5))
def test_the_lease_outlasts_slow_answers_but_not_the_session(seed, monkeypatch):
    selector, chance = SkippingSelector(), random.Random(seed)
    loop = asyncio.SelectorEventLoop(selector)
    monkeypatch.setattr(loop, "time", lambda: selector.now)
    monkeypatch.setattr(election, "monotonic", loop.time)
    monkeypatch.setattr(election, "ZooKeeperSession", SlowSession)
    monkeypatch.setattr(election, "SessionReleaser", Mock())

    async def scenario():
        candidate = election.Election(parse_zookeeper("zk://127.0.0.1:1/mesos"), MASTER, SESSION_TIMEOUT)
        running = asyncio.create_task(candidate.run())
        await candidate.changed.wait()
        candidate.changed.clear()

        candidate.session.delay = lambda: chance.uniform(0, SESSION_TIMEOUT / 5)
        await asyncio.sleep(300)
        assert candidate.leads
        assert not candidate.changed.is_set()

        candidate.session.delay = lambda: 1000
        await candidate.changed.wait()
        assert not candidate.leads
        assert loop.time() < candidate.session.last_request_at + SESSION_TIMEOUT
        running.cancel()

    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        runner.run(scenario())
