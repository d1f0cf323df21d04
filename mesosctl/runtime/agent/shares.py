"""Gives each app its own share of an agent's downloads, so that one with many slow ones delays only itself."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from weakref import WeakValueDictionary

from mesosctl.runtime.agent.records import ExecutorRecord, app_of

FETCHES, PULLS = 16, 2
"""For each app at a time. The engine downloads three layers at a time, for all images together."""


def owner_of(executor: ExecutorRecord) -> str:
    """Return whose share a container uses: that of its app, pod or job, or else of its framework."""
    return app_of(executor) or (executor.info.framework_id.value if executor.info.framework_id else "")


class Shares:
    def __init__(self, size: int) -> None:
        self._size = size
        self._shares: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    @asynccontextmanager
    async def turn(self, owner: str) -> AsyncIterator[None]:
        """Wait until less than a whole share of this owner is in use."""
        share = self._shares.setdefault(owner, asyncio.Semaphore(self._size))
        async with share:
            yield
