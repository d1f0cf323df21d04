"""Limits how many downloads and image pulls each app may run at once on an agent.

Every app has its own limit, its "share", so an app with many slow downloads delays only itself.
"""

from __future__ import annotations

import asyncio
from contextlib import AbstractAsyncContextManager
from weakref import WeakValueDictionary

from mesosctl.runtime.agent.records import ExecutorRecord, app_of

FETCHES, PULLS = 16, 2
"""How many fetches and image pulls one app may run at once.

`PULLS` is low, because Docker downloads only three layers at a time, for all images together.
"""


def owner_of(executor: ExecutorRecord) -> str:
    """Return whose share a container uses: the id of its Marathon app, pod or job, or else that of its framework."""
    return app_of(executor) or (executor.info.framework_id.value if executor.info.framework_id else "")


class Shares:
    """A semaphore with `size` slots for each owner."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._shares: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()

    def take_slot(self, owner: str) -> AbstractAsyncContextManager[None]:
        """Wait until the owner has a free slot, and occupy it for the duration of the block."""
        return self._shares.setdefault(owner, asyncio.Semaphore(self._size))
