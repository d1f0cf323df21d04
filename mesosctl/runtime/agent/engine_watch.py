"""Keeps track of whether the Docker engine is down, so that the agent gets no containers that it cannot start.

The engine is pinged before each launch, and regularly while it is down. While the engine is up, the regular check does
not connect to the engine. It only looks whether something listens on the engine's socket. The reason is systemd's
socket activation: if an operator has stopped `docker.service` but not `docker.socket`, every connection would start
Docker again.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable
from pathlib import Path

from mesosctl.runtime.agent.records import EngineDown
from mesosctl.runtime.docker.engine import Engine, EngineError

log = logging.getLogger(__name__)

_WATCH_SECONDS = 2.0
_ANSWER_SECONDS = 20.0
"""The timeout of a ping. It is generous, because an engine on an overloaded host is slow, but not down."""
_UNIX_SOCKET_TABLE = Path("/proc/net/unix")
_LISTENING = "00010000"
"""The flags of a listening socket in /proc/net/unix."""


class EngineWatch:
    """Keeps the attribute `is_down` up to date, and calls `on_change` whenever its value changes."""

    def __init__(self, engine: Engine, socket: str) -> None:
        self._engine = engine
        self._socket = socket.removeprefix("unix://")
        self.is_down = False
        self.on_change: Callable[[], None] = lambda: None

    async def run(self) -> None:
        """Notice when the engine stops, and when it is back. Never returns."""
        while True:
            if self.is_down or not await asyncio.to_thread(_has_listener, self._socket):
                await self._ping_engine()
            await asyncio.sleep(_WATCH_SECONDS)

    async def require_engine(self) -> None:
        """Ping the engine and update `is_down`. Raises EngineDown if the engine does not answer."""
        if problem := await self._ping_engine():
            raise EngineDown(f"Docker is down on this agent: {problem}")

    async def _ping_engine(self) -> str:
        """Ping the engine, and update `is_down`. Returns what is wrong, or "" if the engine has answered."""
        problem = ""
        try:
            async with asyncio.timeout(_ANSWER_SECONDS):
                await self._engine.ping()
        except EngineError as error:
            problem = str(error) or f"the engine answers with status {error.status}"
        except TimeoutError:
            problem = f"the engine has not answered for {_ANSWER_SECONDS:g} s"

        if self.is_down != bool(problem):
            self.is_down = bool(problem)
            if problem:
                log.warning("Docker is down, so this agent takes no tasks with an image: %s", problem)
            else:
                log.info("Docker is back, so this agent takes tasks with an image again")
            self.on_change()
        return problem


def _has_listener(socket: str) -> bool:
    """Check whether a Unix socket is listening at this path. Sockets of other network namespaces are not found."""
    # The columns are Num, RefCount, Protocol, Flags (index 3), Type, St, Inode and, if there is one, Path (index 7).
    try:
        rows = [line.split(maxsplit=7) for line in _UNIX_SOCKET_TABLE.read_text(errors="replace").splitlines()]
    except OSError:
        return False

    # Compare real paths, because /var/run is usually a link to /run.
    target = os.path.realpath(socket)
    paths = (row[7] for row in rows if len(row) == 8 and row[3] == _LISTENING)
    return any(os.path.realpath(path) == target for path in paths if os.path.basename(path) == os.path.basename(target))
