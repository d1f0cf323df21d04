"""A connected session of the runtime's ZooKeeper client."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from mesosctl.runtime.coordination.address import parse_zookeeper
from mesosctl.runtime.coordination.session import ZooKeeperSession

WAIT_SECONDS = 60.0


@asynccontextmanager
async def connected(url: str) -> AsyncIterator[ZooKeeperSession]:
    changed = asyncio.Event()
    session = ZooKeeperSession(parse_zookeeper(url), 60.0, changed.set)
    session.start()
    async with asyncio.timeout(WAIT_SECONDS):
        while not session.connected:
            await changed.wait()
            changed.clear()
    try:
        yield session
    finally:
        await session.close()
