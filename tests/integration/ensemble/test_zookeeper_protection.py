"""What ZooKeeper keeps for programs that are given credentials for it later, on a real ZooKeeper."""

import asyncio
import itertools
import logging
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

import pytest
from kazoo.exceptions import NoAuthError

from mesosctl.runtime.coordination import protection
from mesosctl.runtime.coordination.address import parse_zookeeper
from mesosctl.runtime.coordination.detection import read_leader
from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.coordination.registry_zookeeper import ZooKeeperStorage
from mesosctl.runtime.coordination.session import ZooKeeperSession
from mesosctl.runtime.protocol.cluster import MasterInfo
from tests.helpers.waiting import eventually_async
from tests.integration.zookeeper import ZooKeeper

TIMEOUT = 30.0
"""Of sessions."""
VALUES = {f"agents/{number}": b"x" for number in range(20)}
_paths = itertools.count()


@asynccontextmanager
async def session(zookeeper: ZooKeeper, credentials: str = "") -> AsyncIterator[ZooKeeperSession]:
    found = ZooKeeperSession(parse_zookeeper(zookeeper.url("any", credentials)), TIMEOUT, lambda: None)
    found.start()
    await eventually_async(lambda: found.connected)
    try:
        yield found
    finally:
        await found.close()


@asynccontextmanager
async def candidate(zookeeper: ZooKeeper, path: str, name: str, credentials: str = "") -> AsyncIterator[Election]:
    info = MasterInfo(id=name, ip=16777343, port=5050)
    election = Election(parse_zookeeper(zookeeper.url(path, credentials)), info, TIMEOUT)
    running = asyncio.create_task(election.run())
    try:
        await eventually_async(lambda: election.leader)
        yield election
    finally:
        running.cancel()
        await asyncio.wait([running])


async def writable(stranger: ZooKeeperSession, path: str) -> list[str]:
    """The nodes that a client without credentials can change. Those that it cannot list are not looked into."""
    found = []
    try:
        await stranger.set(path, (await stranger.get(path))[0])
        found.append(path)
    except NoAuthError:
        pass
    try:
        names = await stranger.children(path)
    except NoAuthError:
        return found
    below = await asyncio.gather(*(writable(stranger, f"{path}/{name}") for name in names))
    return sum(below, found)


@pytest.mark.parametrize("is_marathon", [False, True])
def test_the_leader_protects_what_was_open(
    zookeeper: ZooKeeper, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, is_marathon: bool
) -> None:
    """But only when all candidates have credentials: until then each of them can lead."""
    monkeypatch.setattr(protection, "RETRY_SECONDS", 0.1)
    caplog.set_level(logging.DEBUG)
    path = f"protection-{next(_paths)}"
    election = f"{path}/leader" if is_marathon else path

    def storage(leader: Election) -> ZooKeeperStorage:
        return ZooKeeperStorage(leader.session, f"/{path}", f"/{election}" if is_marathon else None)

    async def scenario() -> None:
        async with AsyncExitStack() as stack:
            stranger = await stack.enter_async_context(session(zookeeper))
            async with candidate(zookeeper, election, "open") as other:
                before = storage(other)
                await before.take_over()
                await before.apply(VALUES)
                secured = await stack.enter_async_context(candidate(zookeeper, election, "secured", "u:pa55word"))
                after = storage(secured)
                assert await after.take_over() == VALUES
                await after.apply({"agents/0": b"y", "agents/new": b"z"})
                await eventually_async(lambda: "These have none: json.info_" in caplog.text)
                back = storage(other)
                assert await back.take_over() == {**VALUES, "agents/0": b"y", "agents/new": b"z"}
                await back.apply({"agents/new": None})
            last = storage(secured)
            assert await last.take_over() == {**VALUES, "agents/0": b"y"}
            await eventually_async(lambda: "Only clients with the credentials" in caplog.text)
            await last.apply({"agents/newer": b"z"})
            assert await writable(stranger, f"/{path}") == []
            leader = await read_leader(stranger, f"/{election}", watch=False)
            assert leader
            assert leader.id == "secured"
            if is_marathon:
                with pytest.raises(NoAuthError):
                    await stranger.children(f"/{path}/registry")
            else:
                assert await stranger.children(f"/{path}/registry")
            assert await storage(secured).take_over() == {**VALUES, "agents/0": b"y", "agents/newer": b"z"}

    asyncio.run(scenario())
    assert "pa55word" not in caplog.text
