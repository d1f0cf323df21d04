"""The registry in a real ZooKeeper: what a deposed master, a broken connection and many agents do to it."""

import asyncio
import itertools
from operator import methodcaller
from unittest.mock import patch

import pytest
from kazoo.exceptions import NoAuthError, NoNodeError

from mesosctl.runtime.coordination.registry import DeposedError, TooLargeError
from mesosctl.runtime.coordination.registry_zookeeper import SHARDS, ZooKeeperStorage
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.stored_data import UnknownFormatError
from tests.helpers.recordings import recorded
from tests.integration.zookeeper import ZooKeeper
from tests.integration.zookeeper_session import WAIT_SECONDS, connected

_paths = itertools.count()


@pytest.fixture
def path() -> str:
    return f"registry-{next(_paths)}"


def test_a_successor_finds_what_was_written_and_shuts_the_old_one_out(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with connected(zookeeper.url(path)) as session, connected(zookeeper.url(path)) as other:
            old = ZooKeeperStorage(session, f"/{path}")
            assert await old.take_over() == {}
            await old.apply({"agents/1": b"a", "weights/eng/dev": b"b", "agents/2": b"c"})
            await old.apply({"agents/1": b"d", "agents/2": None, "agents/3": None})
            new = ZooKeeperStorage(other, f"/{path}")
            expected = {"agents/1": b"d", "weights/eng/dev": b"b"}
            assert await new.take_over() == expected
            with pytest.raises(DeposedError):
                await old.apply({"agents/1": b"wrong", "agents/4": b"wrong"})
            await new.apply({"agents/5": b"e"})
            assert await ZooKeeperStorage(session, f"/{path}").take_over() == expected | {"agents/5": b"e"}

    asyncio.run(scenario())


@pytest.mark.parametrize("program", ["mesos", "marathon"])
def test_reads_data_of_a_released_version(zookeeper: ZooKeeper, path: str, program: str) -> None:
    async def scenario() -> None:
        async with connected(zookeeper.url(path)) as session:
            await session.ensure_path(f"/{path}")
            create = [
                methodcaller("create", f"/{path}{node}", value, acl=session.acl)
                for node, value in recorded.nodes().items()
                if node.startswith(f"/{program}")
            ]
            await session.transaction(create)
            found = await ZooKeeperStorage(session, f"/{path}/{program}").take_over()
            assert found == recorded.values_in_zookeeper(f"/{program}") != {}

    asyncio.run(scenario())


def test_a_registry_of_a_later_release_is_left_alone(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with connected(zookeeper.url(path)) as session:
            root = f"/{path}/registry"
            await session.ensure_path(root)
            await session.transaction([methodcaller("set_data", root, b'7 {"format":2}')])
            _, before = await session.get(root)
            with pytest.raises(UnknownFormatError, match=f"The ZooKeeper node {root} is in format 2"):
                await ZooKeeperStorage(session, f"/{path}").take_over()
            assert (await session.get(root))[1] == before

    asyncio.run(scenario())


def test_a_large_registry_is_written_in_parts_and_read_with_few_requests(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with connected(zookeeper.url(path)) as session:
            storage = ZooKeeperStorage(session, f"/{path}")
            await storage.take_over()
            changes = {f"agents/6404909b-6247-4b89-9aff-d7f5151416b6-S{number}": b"x" * 1500 for number in range(1000)}
            changes["empty"] = b""
            await storage.apply(changes)
            with patch.object(session, "_wait", wraps=session._wait) as requests:
                assert await ZooKeeperStorage(session, f"/{path}").take_over() == changes
            assert len(requests.call_args_list) < SHARDS + 25
            with pytest.raises(NoNodeError):
                await session.get_many([f"/{path}", f"/{path}/missing", f"/{path}"])

    asyncio.run(scenario())


def test_a_write_outlasts_a_restart_of_zookeeper(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with connected(zookeeper.url(path)) as session:
            storage = ZooKeeperStorage(session, f"/{path}")
            await storage.take_over()
            zookeeper.pause()
            write = asyncio.create_task(storage.apply({"agents/1": b"a"}))
            await asyncio.sleep(0)  # it is handed to kazoo
            zookeeper.kill()
            zookeeper.start()
            async with asyncio.timeout(WAIT_SECONDS):
                await write
            await storage.apply({"agents/1": b"b"})
            assert await ZooKeeperStorage(session, f"/{path}").take_over() == {"agents/1": b"b"}

    asyncio.run(scenario())


def test_only_who_has_the_credentials_may_write(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with (
            connected(zookeeper.url(path, "mesos:secret")) as session,
            connected(zookeeper.url(path)) as stranger,
        ):
            await ZooKeeperStorage(session, f"/{path}").take_over()
            assert await stranger.get(f"/{path}/registry")
            with pytest.raises(NoAuthError):
                await stranger.create(f"/{path}/registry/x")
            with pytest.raises((NoAuthError, OSError)):
                await ZooKeeperStorage(stranger, f"/{path}").take_over()

    asyncio.run(scenario())


def test_a_value_that_zookeeper_never_takes_is_given_up(zookeeper: ZooKeeper, path: str) -> None:
    async def scenario() -> None:
        async with connected(zookeeper.url(path)) as session:
            storage = ZooKeeperStorage(session, f"/{path}")
            await storage.take_over()
            with pytest.raises(TooLargeError, match=r"jute\.maxbuffer"):
                await storage.apply({"apps/1": b"x" * 1_100_000})
            largest = {"apps/2": b"x" * int(MarathonFlags.declarations()["zk_max_node_size"].default or 0)}
            await storage.apply(largest)
            assert await ZooKeeperStorage(session, f"/{path}").take_over() == largest

    asyncio.run(scenario())
