"""Starts, watches and ends nested and standalone containers.

A nested container has its sandbox in that of its parent (`containers/ID`), runs as the parent's user unless its command
names one, and ends when its parent does. A session (`mesos task exec` starts one) runs in its parent's sandbox with its
parent's environment. Containers that have ended are remembered until they are removed or their parent ends.

A container is all of its processes. They are in a control group of its own if the agent can create one. Otherwise the
shell that runs the command (`KEEP_STATUS`) is their subreaper.
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import subprocess
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import BinaryIO

import msgspec

from mesosctl.runtime.agent.containerizer.base import Holding
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.fetching import Destination
from mesosctl.runtime.agent.nested.checkpoint import KEEP_STATUS, Kept, NestedCheckpoint, wait_status
from mesosctl.runtime.agent.nested.entry import entry
from mesosctl.runtime.agent.nested.groups import NestedGroups
from mesosctl.runtime.agent.nested.switchboard import Switchboard
from mesosctl.runtime.agent.nested.volumes import make_volumes
from mesosctl.runtime.agent.records import ExecutorState, LaunchError
from mesosctl.runtime.agent.sandbox import directory_within, open_output
from mesosctl.runtime.agent.secret_files import SecretFiles
from mesosctl.runtime.agent.statistics import usages_of_processes
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.process.exits import exit_of
from mesosctl.runtime.process.processes import (
    adopt_orphans,
    descendants,
    forgo_new_privileges,
    kill_all,
    kill_tree,
    members,
    signal_all,
    start_time,
)
from mesosctl.runtime.process.task_process import command_line, in_session, with_environment
from mesosctl.runtime.process.user import identity, user_variables
from mesosctl.runtime.protocol.basics import ContainerID
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo, TTYInfo
from mesosctl.runtime.protocol.statistics import ResourceStatistics

log = logging.getLogger(__name__)

CONTAINERS = "containers"
_POLL_SECONDS = 0.05
_KILL_TRIES = 100
"""A killed process may be stuck in the kernel."""


class NotFoundError(Exception):
    """There is no such container."""

    def __init__(self, container_id: ContainerID) -> None:
        super().__init__(f"Container {name_of(container_id)} cannot be found")


class RunningError(Exception):
    """The container has not ended yet."""


@dataclass(frozen=True)
class Surroundings:
    """The place and settings in which a container runs. A session within it gets the same."""

    directory: str
    user: str | None
    environment: Mapping[str, str]
    inside: int | None = None
    """A process in the parent container."""
    outlives: bool = False
    """Whether it keeps running while there is no agent."""


@dataclass
class NestedContainer:
    """A container, running or ended."""

    id: ContainerID
    surroundings: Surroundings
    pid: int
    switchboard: Switchboard | None
    is_forking: bool = False
    """See `ContainerEntry`."""
    started: int | None = None
    """When its process started (see `start_time`). Set only if the previous agent launched it."""
    is_wrapped: bool = False
    """Whether its first process is the shell `KEEP_STATUS`."""
    is_stopping: bool = False
    """Between SIGTERM and SIGKILL: its other processes may outlive the first."""
    has_first_process: bool = True
    ended: asyncio.Future[int | None] = field(default_factory=lambda: asyncio.get_running_loop().create_future())
    """The status of its first process, as of waitpid(2). None: unknown, because it was not a child of this agent."""


def name_of(container_id: ContainerID) -> str:
    """Join the ids from the outermost container on with dots."""
    return f"{name_of(container_id.parent)}.{container_id.value}" if container_id.parent else container_id.value


def root_of(container_id: ContainerID) -> ContainerID:
    return root_of(container_id.parent) if container_id.parent else container_id


def base_environment(sandbox: str, ip: str) -> dict[str, str]:
    """Return the variables that every container has."""
    return {"MESOS_SANDBOX": sandbox, "MESOS_CONTAINER_IP": ip}


def surroundings_of(agent: Agent, ip: str, container_id: str) -> Surroundings | None:
    """Return the surroundings in the container of an executor, or None if it is not running."""
    owners = agent.registry.find_container(container_id)
    if owners is None or owners[1].state is ExecutorState.TERMINATED:
        return None
    framework, executor = owners
    command = executor.info.command
    environment = with_environment(base_environment(executor.directory, ip), command.environment if command else None)
    return Surroundings(executor.directory, executor.user, environment, executor.pid, framework.info.checkpoint)


class NestedContainers:
    def __init__(
        self,
        executor: Callable[[str], Surroundings | None],
        fetch: Callable[[Sequence[CommandInfo.URI], Destination], Awaitable[None]],
        work_dir: str,
        ip: str,
        *,
        switch_user: bool,
        variables: Mapping[str, str] | None = None,
        groups: NestedGroups | None = None,
        secrets: SecretFiles | None = None,
        confines: Callable[[str | None], bool] = lambda user: False,
    ) -> None:
        """`executor` returns the surroundings in an executor's container while it runs. `fetch` raises LaunchError.

        `variables`: see `host_variables`. `confines` says whose processes must not gain rights.
        """
        self._confines = confines
        self._variables = variables or {"PATH": os.environ.get("PATH", os.defpath)}
        self._groups = groups or NestedGroups()
        self._secrets = secrets or SecretFiles(work_dir)
        self._executor = executor
        self._fetch = fetch
        self._work_dir = work_dir
        self._ip = ip
        self._switch_user = switch_user
        self._containers: dict[str, NestedContainer] = {}
        self._launching: set[str] = set()
        self._checkpoint = NestedCheckpoint(work_dir)
        self._over: list[NestedContainer] = []
        """Those whose first processes have just ended."""

    async def launch(
        self,
        container_id: ContainerID,
        command: CommandInfo,
        info: ContainerInfo | None,
        *,
        session: bool = False,
        held: Holding | None = None,
    ) -> bool:
        """Start a container. `held`: its own limits, if it does not share its parent's.

        Returns False if it already exists. Raises NotFoundError (no parent) and LaunchError.
        """
        if "/" in container_id.value or container_id.value in ("", ".", ".."):
            raise LaunchError(f"'{container_id.value}' cannot be used as a directory name")
        name = name_of(container_id)
        if name in self._containers or name in self._launching:
            return False
        parent = self._surroundings(container_id.parent) if container_id.parent else None
        self._launching.add(name)
        try:
            surroundings = parent if session and parent else self._prepare(container_id, command, info, parent)
            inherited = user_variables(surroundings.user, surroundings.directory) | dict(self._variables)
            environment = with_environment({**inherited, **surroundings.environment}, command.environment)
            surroundings = replace(surroundings, environment=environment)
            if parent:
                surroundings = replace(surroundings, inside=parent.inside, outlives=parent.outlives)
            await self._fetch(command.uris, Destination(name, surroundings.directory, surroundings.user))
            if container_id.parent:
                self._surroundings(container_id.parent)  # raises NotFoundError if it has ended in the meantime
                if not session:
                    self._groups.create(container_id, held)
            self._enter(self._start(container_id, command, info, surroundings, session=session))
        except (OSError, ValueError, LookupError, subprocess.SubprocessError) as error:
            raise LaunchError(str(error)) from None
        finally:
            self._launching.discard(name)
            if name not in self._containers:
                self._secrets.remove(name)
        return True

    def recover(self, roots: Collection[str]) -> None:
        """Adopt the containers that the previous agent started within those of `roots`, and kill all others."""
        for kept in self._checkpoint.all():
            surroundings = Surroundings(kept.directory, kept.user, kept.environment, outlives=True)
            container = NestedContainer(
                id=kept.id,
                surroundings=surroundings,
                pid=kept.pid,
                switchboard=None,
                is_forking=kept.is_forking,
                started=kept.started,
            )
            if start_time(kept.pid) != kept.started:
                container.has_first_process = False
                self._destroy(container)
                self._secrets.remove(name_of(kept.id))
                if root_of(kept.id).value in roots:
                    self._containers[name_of(kept.id)] = container
                    container.ended.set_result(self._checkpoint.status(name_of(kept.id)))
                else:
                    self._checkpoint.forget(name_of(kept.id))
                continue
            self._watch(container)
            if kept.is_attachable or root_of(kept.id).value not in roots:
                log.warning("Killing leftover container %s", name_of(kept.id))
                self._destroy(container)

    def find(self, container_id: ContainerID) -> NestedContainer:
        """Raises NotFoundError."""
        try:
            return self._containers[name_of(container_id)]
        except KeyError:
            raise NotFoundError(container_id) from None

    def user_in(self, container_id: ContainerID) -> str | None:
        """Return the user of a container, or of a session that would get this id. None: the agent's, or unknown."""
        if container := self._containers.get(name_of(container_id)):
            return container.surroundings.user
        with suppress(NotFoundError):
            return self._surroundings(container_id.parent).user if container_id.parent else None
        return None

    async def wait(self, container_id: ContainerID) -> int | None:
        """Wait until a container has ended and return its status, None if it is unknown. Raises NotFoundError."""
        return await asyncio.shield(self.find(container_id).ended)

    def kill(self, container_id: ContainerID, number: int = signal.SIGKILL) -> None:
        """Send a signal to all processes of a container. Raises NotFoundError."""
        container = self.find(container_id)
        if container.ended.done():
            return
        if number == signal.SIGKILL:
            self.destroy_within(name_of(container_id))
            self._destroy(container)
            return
        tracked = self._groups.processes(container_id)
        container.is_stopping = number == signal.SIGTERM and tracked is not None
        if container.is_forking:
            signal_all(None, (tracked or members(container.pid)) - {container.pid}, number)
        elif container.has_first_process:
            signal_all(container.pid, tracked or descendants(container.pid), number)
        else:
            signal_all(None, tracked or (), number)

    def _destroy(self, container: NestedContainer) -> None:
        container.is_stopping = False
        if container.has_first_process:
            kill_tree(container.pid)
        signal_all(None, self._groups.processes(container.id) or (), signal.SIGKILL)

    def remove(self, container_id: ContainerID) -> None:
        """Forget a container that has ended. Raises NotFoundError and RunningError."""
        if not self.find(container_id).ended.done():
            raise RunningError("Nested container has not terminated yet")
        name = name_of(container_id)
        for member in [name, *self._within(name)]:
            self._forget(member)

    def destroy_within(self, name: str) -> None:
        """Kill the containers within another one."""
        for inner in self._within(name):
            if not self._containers[inner].ended.done():
                self._destroy(self._containers[inner])

    def forget_within(self, name: str) -> None:
        """Kill and forget the containers within an outermost container that has ended."""
        self.destroy_within(name)
        for inner in self._within(name):
            self._forget(inner)

    def _forget(self, name: str) -> None:
        del self._containers[name]
        self._checkpoint.forget(name)

    def usage(self, containers: Sequence[NestedContainer]) -> dict[str, ResourceStatistics]:
        """Read what running containers use, by the last part of their ids. Not for an event loop. Raises OSError."""
        by_pid = usages_of_processes([container.pid for container in containers])
        return {
            container.id.value: msgspec.structs.replace(by_pid[container.pid], **self._groups.usage(container.id))
            for container in containers
            if container.pid in by_pid
        }

    def running(self) -> list[NestedContainer]:
        """Return the containers that have not ended."""
        return [container for container in self._containers.values() if not container.ended.done()]

    def _within(self, name: str) -> list[str]:
        return [other for other in self._containers if other.startswith(f"{name}.")]

    def _surroundings(self, container_id: ContainerID) -> Surroundings:
        container = self._containers.get(name_of(container_id))
        if container and not container.ended.done():
            return replace(container.surroundings, inside=container.pid)
        surroundings = self._executor(container_id.value) if container_id.parent is None else None
        if surroundings is None:
            raise NotFoundError(container_id)
        return surroundings

    def _outermost(self, container_id: ContainerID) -> str:
        """Return the directory that holds a container's sandbox, and that no task can replace."""
        executor = self._executor(root_of(container_id).value) if container_id.parent else None
        return executor.directory if executor else self._work_dir

    def _prepare(
        self, container_id: ContainerID, command: CommandInfo, info: ContainerInfo | None, parent: Surroundings | None
    ) -> Surroundings:
        """Create the sandbox. Raises OSError, ValueError and LookupError."""
        own = command.user if self._switch_user else None
        user = own or (parent.user if parent else None)
        directory = Path(parent.directory if parent else self._work_dir, CONTAINERS, container_id.value)
        outermost = self._outermost(container_id)
        with directory_within(outermost, directory, user) as opened:
            for output in ("stdout", "stderr"):
                open_output(str(opened), output, user).close()
        if info:
            secrets = self._secrets.write(name_of(container_id), info, user)
            make_volumes(info, outermost, directory, Path(parent.directory) if parent else None, user, secrets)
        return Surroundings(str(directory), user, base_environment(str(directory), self._ip))

    def _start(
        self,
        container_id: ContainerID,
        command: CommandInfo,
        info: ContainerInfo | None,
        surroundings: Surroundings,
        *,
        session: bool,
    ) -> NestedContainer:
        executable, arguments = command_line(command)
        tty = info.tty_info if info else None
        attachable = session or tty is not None
        surroundings = replace(surroundings, outlives=surroundings.outlives and not attachable)
        adopts = not attachable and surroundings.inside is not None and self._groups.processes(container_id) is None
        is_wrapped = surroundings.outlives or adopts
        if is_wrapped:
            executable, arguments = KEEP_STATUS[0], [*KEEP_STATUS, executable, *arguments[1:]]

        inside, user = surroundings.inside, surroundings.user
        groups = self._groups.directories(container_id)
        way = entry(inside, groups, surroundings.directory, user, surroundings.environment) if inside else None
        if way:
            executable, arguments, user = way.command[0], [*way.command, executable, *arguments[1:]], None
        outside = replace(surroundings, environment=way.environment) if way else surroundings
        preparations = [adopt_orphans] if adopts else []
        if self._confines(surroundings.user):
            preparations.append(forgo_new_privileges)
        spawn = partial(_spawn, executable, arguments, outside, user, tty, preparations)

        switchboard: Switchboard | None = None
        keep = partial(_open_output, self._outermost(container_id), surroundings)
        if attachable:
            switchboard = Switchboard(tty, surroundings.user, None if session else keep)
            pid = self._spawn_attached(spawn, switchboard)
        else:
            with (
                keep("stdout") as stdout,
                keep("stderr") as stderr,
                self._status_file(container_id, surroundings) as file,
            ):
                pid = spawn(file.fileno(), stdout.fileno(), stderr.fileno())
        is_forking = way is not None and way.is_forking
        return NestedContainer(
            id=container_id,
            surroundings=surroundings,
            pid=pid,
            switchboard=switchboard,
            is_forking=is_forking,
            is_wrapped=is_wrapped,
        )

    def _spawn_attached(self, spawn: Callable[[int, int, int], int], switchboard: Switchboard) -> int:
        """Start a process whose input and output go through the agent. Returns its id."""
        ends = switchboard.ends
        try:
            pid = spawn(ends.stdin, ends.stdout, ends.stderr)
        except BaseException:
            ends.close()
            start_one_off(switchboard.finish())
            raise
        ends.close()
        return pid

    def _status_file(self, container_id: ContainerID, surroundings: Surroundings) -> BinaryIO:
        """Open the standard input of a container that nobody can attach to."""
        if surroundings.outlives:
            return self._checkpoint.open_status(name_of(container_id))
        return open(os.devnull, "rb")

    def _enter(self, container: NestedContainer) -> None:
        self._watch(container)
        at, pid = container.surroundings, container.pid
        kept = Kept(
            id=container.id,
            directory=at.directory,
            user=at.user,
            environment=dict(at.environment),
            pid=pid,
            started=start_time(pid),
            is_attachable=container.switchboard is not None,
            is_forking=container.is_forking,
        )
        try:
            self._checkpoint.keep(name_of(container.id), kept)
        except OSError as error:
            log.error("Cannot checkpoint container %s: %s", name_of(container.id), error)

    def _watch(self, container: NestedContainer) -> None:
        self._containers[name_of(container.id)] = container
        exit_of(container.pid).add_done_callback(lambda _: self._ended(container))

    def _ended(self, container: NestedContainer, tries: int = _KILL_TRIES) -> None:
        """The first process has ended. The others get the rest of a grace period, or are killed."""
        container.has_first_process = False
        if tries and self._groups.processes(container.id):
            if not container.is_stopping:
                self._destroy(container)
                tries -= 1
            asyncio.get_running_loop().call_later(_POLL_SECONDS, self._ended, container, tries)
            return
        self.destroy_within(name_of(container.id))
        self._secrets.remove(name_of(container.id))
        if not self._over:
            asyncio.get_running_loop().call_soon(self._clean_up)  # once for all that end together
        self._over.append(container)

    def _clean_up(self) -> None:
        """Kill what is left of containers that have ended, reap their first processes, and report their ends.

        In this order: until a process is reaped, no other session can have its id.
        """
        over, self._over = self._over, []
        kill_all(
            *(first.pid for first in over if first.started is None or start_time(first.pid) in (None, first.started))
        )
        for container in over:
            if container.started is None:
                _, status = os.waitpid(container.pid, 0)
                container.ended.set_result(wait_status(status) if container.is_wrapped else status)
            else:
                container.ended.set_result(self._checkpoint.status(name_of(container.id)))
            if container.switchboard:
                start_one_off(container.switchboard.finish())


def _open_output(outermost: str, surroundings: Surroundings, name: str) -> BinaryIO:
    """Raises OSError and LookupError."""
    with directory_within(outermost, Path(surroundings.directory)) as directory:
        return open_output(str(directory), name, surroundings.user)


def _spawn(
    executable: str,
    arguments: list[str],
    surroundings: Surroundings,
    user: str | None,
    tty: TTYInfo | None,
    preparations: Sequence[Callable[[], None]],
    stdin: int,
    stdout: int,
    stderr: int,
) -> int:
    """Start a process in its own session, with its terminal if it has one. It calls `preparations` first.

    Raises OSError and SubprocessError."""

    def prepare() -> None:
        for preparation in preparations:
            preparation()

    if tty:
        executable, arguments = in_session(executable, arguments)
    process = subprocess.Popen(
        arguments,
        executable=executable,
        cwd=surroundings.directory,
        env=dict(surroundings.environment),
        stdin=stdin,
        stdout=stdout,
        stderr=stderr,
        start_new_session=tty is None,
        preexec_fn=prepare if preparations else None,
        **identity(user),
    )
    process.returncode = 0  # reaped elsewhere, not by Popen
    return process.pid
