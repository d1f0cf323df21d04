"""Frees the layers of interrupted pulls, which containerd's image store keeps for eight hours without listing them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from mesosctl.runtime.docker.engine import Engine, EngineAway


class PartialPulls:
    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._discarding = asyncio.Lock()
        self.running_pulls = 0
        self.may_exist = True
        """This starts as true, because the agent's previous process may have exited during a pull."""

    @asynccontextmanager
    async def track_pull(self) -> AsyncIterator[None]:
        """Protect the pull in this block from `discard`, and note if it is interrupted."""
        async with self._discarding:
            self.running_pulls += 1
        try:
            yield
        except (asyncio.CancelledError, EngineAway):
            self.may_exist = True
            raise
        finally:
            self.running_pulls -= 1

    async def discard(self) -> None:
        """Free the layers, unless a pull is running, which would lose its layers too. Raises EngineError."""
        async with self._discarding:
            if not self.running_pulls:
                await self._engine.release_pull_leases()
                self.may_exist = False
