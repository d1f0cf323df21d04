"""Keeps track of whether the Docker engine is down, so that the agent gets no containers that it cannot start.

An engine that is up is not asked regularly. If an operator has stopped `docker.service` but not `docker.socket`, every
connection makes systemd start it again. So the watch only looks whether something listens on the socket, and the engine
is asked before each launch, and for as long as it is down.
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
"""An engine on an overloaded host is slow, but not down."""
_SOCKETS = Path("/proc/net/unix")
_LISTENING = "00010000"
"""The flags of a listening socket in that table."""


class EngineWatch:
    def __init__(self, engine: Engine, socket: str) -> None:
        self._engine = engine
        self._socket = socket.removeprefix("unix://")
        self.is_down = False
        self.on_change: Callable[[], None] = lambda: None

    async def run(self) -> None:
        """Notice when the engine stops, and when it is back. Never returns."""
        while True:
            if self.is_down or not await asyncio.to_thread(_has_listener, self._socket):
                await self._ask_engine()
            await asyncio.sleep(_WATCH_SECONDS)

    async def require_engine(self) -> None:
        """Raise EngineDown unless the engine answers now. `on_change` has been called by then."""
        if problem := await self._ask_engine():
            raise EngineDown(f"Docker is down on this agent: {problem}")

    async def _ask_engine(self) -> str:
        """Ping the engine, and update `is_down`. Returns what is wrong, or "" if it has answered."""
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
    """Whether the kernel lists a listening socket at this path. It omits those of other network namespaces."""
    try:
        rows = [line.split(maxsplit=7) for line in _SOCKETS.read_text(errors="replace").splitlines()]
    except OSError:
        return False

    # /var/run is usually a link to /run.
    wanted = os.path.realpath(socket)
    paths = (row[7] for row in rows if len(row) == 8 and row[3] == _LISTENING)
    return any(os.path.realpath(path) == wanted for path in paths if os.path.basename(path) == os.path.basename(wanted))
