"""Keeps track of the agent's sessions in Docker containers.

A session is an extra command that a client runs inside a task's container, for example with `mesos task exec`. The
agent's API treats a session as a nested container with an id of its own. If the task runs in Docker, the Docker engine
runs the command (see `DockerSession`).
"""

from __future__ import annotations

import asyncio
import signal
from contextlib import suppress

from mesosctl.runtime.agent.nested.containers import NotFoundError, RunningError, name_of, root_of
from mesosctl.runtime.agent.nested.docker_session import DockerSession
from mesosctl.runtime.agent.records import LaunchError
from mesosctl.runtime.docker.create import NAME_PREFIX
from mesosctl.runtime.docker.engine import Engine, EngineError
from mesosctl.runtime.protocol.basics import ContainerID
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo

_CLOSE_SECONDS = 5.0


class DockerSessions:
    """The sessions in Docker containers, indexed by their full name, such as `PARENT_ID.SESSION_ID`.

    The class `NestedContainers` keeps track of the sessions outside Docker. Methods with the same name behave alike in
    both classes, and raise the same errors.
    """

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._sessions: dict[str, DockerSession] = {}
        self._launching: dict[str, asyncio.Task[None]] = {}

    async def launch(self, container_id: ContainerID, command: CommandInfo, info: ContainerInfo | None) -> bool:
        """Start a session. It runs in the Docker container of the top-level ancestor of `container_id`.

        Returns False if the session already exists. Raises LaunchError.
        """
        name = name_of(container_id)
        if name in self._sessions or name in self._launching:
            return False

        docker_name = NAME_PREFIX + root_of(container_id).value
        session = DockerSession(self._engine, docker_name, info.tty_info if info else None)
        starting = self._launching[name] = asyncio.create_task(session.start(command))
        starting.add_done_callback(lambda _: self._launching.pop(name))

        try:
            await asyncio.shield(starting)
        except asyncio.CancelledError:
            # The client has disconnected, but the engine starts the command anyway. Kill it once it has started.
            starting.add_done_callback(lambda _: None if starting.exception() else session.kill(signal.SIGKILL))
            raise
        except (EngineError, ValueError) as error:
            raise LaunchError(str(error)) from None
        self._sessions[name] = session
        return True

    def has(self, container_id: ContainerID) -> bool:
        return name_of(container_id) in self._sessions

    def find(self, container_id: ContainerID) -> DockerSession:
        if not self.has(container_id):
            raise NotFoundError(container_id)
        return self._sessions[name_of(container_id)]

    async def wait(self, container_id: ContainerID) -> int | None:
        """Wait until a session has exited, and return its wait status, or None if that is unknown."""
        return await asyncio.shield(self.find(container_id).ended)

    def kill(self, container_id: ContainerID, number: int = signal.SIGKILL) -> None:
        self.find(container_id).kill(number)

    def remove(self, container_id: ContainerID) -> None:
        """Forget a session that has exited. Raises NotFoundError and RunningError."""
        if not self.find(container_id).ended.done():
            raise RunningError
        del self._sessions[name_of(container_id)]

    async def close(self) -> None:
        """Kill all sessions when the agent stops, because a restarted agent would not know about them."""
        running = (session for session in self._sessions.values() if not session.ended.done())
        with suppress(TimeoutError):
            async with asyncio.timeout(_CLOSE_SECONDS):
                await asyncio.gather(*(session.close() for session in running), return_exceptions=True)

    def forget_within(self, root: str) -> None:
        """Forget the sessions of a Docker container that has ended. `root` is that container's id in Mesos."""
        self._sessions = {name: session for name, session in self._sessions.items() if not name.startswith(f"{root}.")}
