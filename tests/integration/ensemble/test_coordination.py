"""Detection and election on a real ZooKeeper."""

import asyncio
import itertools
import os
import signal
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from unittest.mock import Mock

import pytest
from kazoo.client import KazooClient
from kazoo.protocol.connection import _SESSION_EXPIRED

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.master_link import MasterLink
from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.coordination import detection
from mesosctl.runtime.coordination.address import parse_zookeeper
from mesosctl.runtime.coordination.detection import detect, format_endpoint
from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.coordination.session import ZooKeeperSession
from mesosctl.runtime.protocol.basics import Address, AgentID
from mesosctl.runtime.protocol.cluster import AgentInfo, MasterInfo
from mesosctl.runtime.protocol.codec import encode
from tests.helpers import processes
from tests.helpers.waiting import eventually, eventually_async
from tests.integration.candidate import candidate_process
from tests.integration.fake_master import AGENT_ID, FakeMaster
from tests.integration.zookeeper import ZooKeeper

WAIT_SECONDS = 60.0
TIMEOUT, SHORT_TIMEOUT = 30.0, 3.0
"""Of sessions; the short one is for tests that wait until it has passed."""
_paths = itertools.count()


def master(name: str, port: int = 5050) -> MasterInfo:
    return MasterInfo(id=name, ip=16777343, port=port, address=Address(ip="127.0.0.1", port=port))


@pytest.fixture
def path(zookeeper: ZooKeeper) -> str:
    """A path that no other test uses."""
    return f"mesos-{next(_paths)}"


Next = Callable[[], Awaitable[MasterInfo | None]]


@asynccontextmanager
async def detected(url: str, timeout: float = TIMEOUT) -> AsyncIterator[Next]:
    """What waits for the next thing that detection tells."""
    async with aclosing(detect(url, timeout)) as found:
        yield lambda: asyncio.wait_for(anext(found), WAIT_SECONDS)


@asynccontextmanager
async def another_client(zookeeper: ZooKeeper) -> AsyncIterator[KazooClient]:
    """Apache Mesos' own master, as far as ZooKeeper sees it."""
    client = KazooClient(zookeeper.server, timeout=TIMEOUT)
    await asyncio.to_thread(client.start)
    try:
        yield client
    finally:
        await asyncio.to_thread(client.stop)
        client.close()


def test_the_lowest_candidate_leads(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with detected(zookeeper.url(path)) as leader, another_client(zookeeper) as other:
            assert await leader() is None
            prefix = f"/{path}/json.info_"
            other.create(f"/{path}/log_replicas", makepath=True)
            first = other.create(prefix, encode(master("a")), ephemeral=True, sequence=True)
            assert await leader() == master("a")
            other.create(prefix, encode(master("b")), ephemeral=True, sequence=True)
            other.delete(first)
            assert await leader() == master("b")
            other.delete(prefix + "0000000002")
            assert await leader() is None

    asyncio.run(scenario())


def test_a_silent_zookeeper_knows_no_leader_after_the_session_timeout(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with detected(zookeeper.url(path), SHORT_TIMEOUT) as leader, another_client(zookeeper) as other:
            await leader()
            other.create(f"/{path}/json.info_", encode(master("a")), sequence=True, makepath=True)
            assert await leader() == master("a")
            zookeeper.pause()
            try:
                assert await leader() is None
            finally:
                zookeeper.resume()
            assert await leader() == master("a")

    asyncio.run(scenario())


@asynccontextmanager
async def candidate(url: str, name: str, timeout: float = TIMEOUT) -> AsyncIterator[Election]:
    election = Election(parse_zookeeper(url), master(name), timeout)
    task = asyncio.create_task(election.run())
    try:
        yield election
    finally:
        task.cancel()
        await asyncio.wait([task])


async def until(election: Election, condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(WAIT_SECONDS):
        while not condition():
            await election.changed.wait()
            election.changed.clear()


def test_a_candidate_that_stops_between_two_connections_frees_its_place(
    zookeeper: ZooKeeper, path: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("mesosctl.runtime.coordination.election.RECONNECT_SECONDS", WAIT_SECONDS)

    async def scenario() -> None:
        async with candidate(zookeeper.url(path), "a") as election:
            await until(election, lambda: election.leads)
            zookeeper.kill()
            await asyncio.to_thread(eventually, lambda: not election.session.connected)
            restart = asyncio.create_task(asyncio.to_thread(zookeeper.start))
        await restart
        async with another_client(zookeeper) as other:
            assert other.get_children(f"/{path}") == []

    asyncio.run(scenario())


@pytest.mark.parametrize(("requested", "granted"), [(TIMEOUT, TIMEOUT), (600.0, 60.0)])
def test_a_lease_ends_before_the_session_that_zookeeper_has_granted(
    zookeeper: ZooKeeper, path: str, requested: float, granted: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = Mock(return_value=0.0)
    monkeypatch.setattr("mesosctl.runtime.coordination.election.monotonic", clock)

    async def scenario() -> None:
        async with candidate(zookeeper.url(path), "a", requested) as election:
            await until(election, lambda: election.leads)
            clock.return_value = granted / 2
            assert election.has_valid_lease
            clock.return_value = granted
            assert not election.has_valid_lease

    asyncio.run(scenario())


def test_candidates_follow_each_other(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        url = zookeeper.url(path, "mesos:secret")
        async with candidate(url, "b") as second, detected(url) as leader:
            await until(second, lambda: second.leads)
            async with candidate(url, "c") as third:
                await until(third, lambda: third.leader is not None)
                assert (third.leader, third.leads) == (master("b"), False)
                assert await leader() == master("b")
                async with candidate(url, "d") as fourth:
                    await until(fourth, lambda: fourth.leader is not None)
                    await second.session.close()
                    await until(fourth, lambda: fourth.leader == master("c"))
                    assert await leader() == master("c")
                await until(third, lambda: third.leads)

    asyncio.run(scenario())


def test_a_candidate_whose_session_ended_stands_again_at_the_end(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        url = zookeeper.url(path)
        async with candidate(url, "a") as first, candidate(url, "b") as second:
            await until(first, lambda: first.leader is not None)
            await until(second, lambda: second.leader is not None)
            follower, leader = (first, second) if second.leads else (second, first)
            async with another_client(zookeeper) as other:
                (last,) = sorted(other.get_children(f"/{path}"))[1:]
                other.delete(f"/{path}/{last}")
                deleted = int(last.removeprefix("json.info_"))
                only_leader = [f"json.info_{deleted - 1:010}"]
                await eventually_async(lambda: other.get_children(f"/{path}") != only_leader, WAIT_SECONDS)
                assert f"json.info_{deleted + 1:010}" in other.get_children(f"/{path}")
            assert leader.leads
            assert not follower.leads

    asyncio.run(scenario())


def test_a_candidate_with_other_credentials_gives_up(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with candidate(zookeeper.url(path, "mesos:secret"), "a") as election:
            await until(election, lambda: election.leads)
            other = Election(parse_zookeeper(zookeeper.url(path, "mesos:wrong")), master("b"), TIMEOUT)
            with pytest.raises(PermissionError, match=path):
                await asyncio.wait_for(other.run(), WAIT_SECONDS)

    asyncio.run(scenario())


def test_without_zookeeper_there_is_no_leader_once_the_session_may_have_ended(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with candidate(zookeeper.url(path), "a", SHORT_TIMEOUT) as election:
            await until(election, lambda: election.leads)
            assert election.has_valid_lease
            zookeeper.pause()
            try:
                await until(election, lambda: not election.leads)
                assert not election.has_valid_lease
                assert election.leader is None
            finally:
                zookeeper.resume()

    asyncio.run(scenario())


def test_only_the_session_of_a_process_that_has_exited_is_released(
    zookeeper: ZooKeeper, path: str, tmp_path: Path
) -> None:
    async def scenario() -> None:
        url, log = zookeeper.url(path, "mesos:secret"), tmp_path / "log"
        with candidate_process(url, log) as first:
            async with candidate(url, "b") as second, another_client(zookeeper) as other:
                await until(second, lambda: second.leader is not None)
                nodes, session = sorted(other.get_children(f"/{path}")), second.session.id
                (shell,) = processes.children(first.pid)
                assert "secret" not in processes.command_line(shell) + processes.read(shell, "environ")

                first.send_signal(signal.SIGSTOP)
                processes.kill(shell, number=signal.SIGTERM)  # as systemd does
                assert sorted(other.get_children(f"/{path}")) == nodes

                first.kill()
                await asyncio.to_thread(first.stdout.read)
                assert other.get_children(f"/{path}") == nodes[1:]
                await until(second, lambda: second.leads)
                assert second.session.id == session
        assert log.read_text().endswith("of the exited process was closed\n")
        assert "Sending request" in log.read_text()
        assert "passwd" not in log.read_text()

    asyncio.run(scenario())


def test_a_candidate_that_withdraws_leaves_no_process(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        before = set(processes.children(os.getpid()))
        async with candidate(zookeeper.url(path), "a") as election:
            await until(election, lambda: election.leads)
            (shell,) = set(processes.children(os.getpid())) - before
        assert not processes.is_alive(shell)
        assert not election.has_valid_lease

    asyncio.run(scenario())


class AgentWithNothing:
    """What an agent's connection works for."""

    def make_registration(self) -> agent_protocol.Register:
        return agent_protocol.Register(AgentInfo(hostname="localhost", id=AGENT_ID), "1.11.0")

    def on_registered(self, agent_id: AgentID, master: MasterInfo) -> None: ...

    def on_disconnected(self) -> None: ...

    def handle_master_message(self, message: agent_protocol.ToAgent) -> None: ...


def leading(master: FakeMaster) -> bytes:
    host, _, port = master.address.partition(":")
    return encode(MasterInfo(id=port, ip=0, port=int(port), address=Address(ip=host, port=int(port))))


def test_an_agent_whose_session_ends(zookeeper: ZooKeeper, path: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """It stays with a master that leads on, and finds one that has begun to lead meanwhile."""
    sessions: list[ZooKeeperSession] = []

    class Remembered(ZooKeeperSession):
        def start(self) -> None:
            sessions.append(self)
            super().start()

    monkeypatch.setattr(detection, "ZooKeeperSession", Remembered)

    async def end_session() -> None:
        (session,) = sessions
        before = session.id
        session._client._call(_SESSION_EXPIRED, None)  # as kazoo's own test harness does
        await eventually_async(lambda: session.connected and session.id != before, WAIT_SECONDS)

    async def scenario(one: FakeMaster, two: FakeMaster) -> None:
        link = MasterLink(zookeeper.url(path), 0.01, AgentWithNothing(), LoopClock(), TIMEOUT)
        connection = asyncio.create_task(link.run())
        try:
            async with another_client(zookeeper) as other:
                node = f"/{path}/json.info_"
                first = other.create(node, leading(one), sequence=True, makepath=True)
                await asyncio.to_thread(one.registrations.get, timeout=WAIT_SECONDS)
                await end_session()
                link.send(agent_protocol.Pong())
                await asyncio.to_thread(one.wait_for, agent_protocol.Pong, WAIT_SECONDS)
                assert one.registrations.empty()

                other.create(node, leading(two), sequence=True)
                await asyncio.gather(end_session(), asyncio.to_thread(other.delete, first))
                await asyncio.to_thread(two.registrations.get, timeout=WAIT_SECONDS)
        finally:
            connection.cancel()
            await asyncio.wait([connection])

    with FakeMaster() as one, FakeMaster() as two:
        asyncio.run(scenario(one, two))


def test_watching_a_node_again_adds_no_watcher(zookeeper: ZooKeeper) -> None:
    """An election lists its candidates several times a minute, and kazoo keeps each watcher until the list changes."""

    async def count_watchers() -> int:
        session = ZooKeeperSession(parse_zookeeper(zookeeper.url("unused")), TIMEOUT, lambda: None)
        session.start()
        try:
            await eventually_async(lambda: session.connected, WAIT_SECONDS)
            for _ in range(5):
                await session.children("/zookeeper", watch=True)
            return len(session._client._child_watchers["/zookeeper"])
        finally:
            await session.close()

    assert asyncio.run(count_watchers()) == 1


def test_an_address_is_a_master_for_good() -> None:
    async def scenario() -> None:
        async with detected("localhost:5052") as leader:
            found = await leader()
            assert found is not None
            assert (format_endpoint(found), found.hostname, found.pid) == (
                "127.0.0.1:5052",
                "localhost",
                "master@127.0.0.1:5052",
            )
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(leader(), 0.05)

    asyncio.run(scenario())
