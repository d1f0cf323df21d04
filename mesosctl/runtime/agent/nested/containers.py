"""Starts, watches and kills the nested and standalone containers that clients request through the agent's API.

A nested container's sandbox is `containers/ID` in its parent's sandbox. It runs as the parent's user unless its command
specifies another user, and it is killed when the parent exits. A container that has exited is remembered until a client
removes it or its parent exits.

A session shares its parent's sandbox and environment. (The sessions of setsid(2) are always called "Unix sessions"
here.) A container is "attachable" if API clients can connect to its input and output. A `Switchboard` in the agent
relays that input and output.

The agent starts a container's "first process", but the container also includes all descendants of that process. To
keep track of the descendants, the agent puts the container into a control group of its own. If that is not possible,
the command is run by a wrapper shell (`WRAPPER_SHELL`). The shell is made a subreaper, so it becomes the parent of any
orphaned descendants.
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

from mesosctl.runtime.agent.containerizer.base import AllocatedResources
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.fetching import Destination
from mesosctl.runtime.agent.nested.checkpoint import WRAPPER_SHELL, ContainerRecord, NestedCheckpoint, unwrap_status
from mesosctl.runtime.agent.nested.entry import build_entry
from mesosctl.runtime.agent.nested.groups import NestedGroups
from mesosctl.runtime.agent.nested.switchboard import Switchboard
from mesosctl.runtime.agent.nested.volumes import make_volumes
from mesosctl.runtime.agent.records import ExecutorState, LaunchError
from mesosctl.runtime.agent.sandbox import directory_within, open_output
from mesosctl.runtime.agent.secret_files import SecretFiles
from mesosctl.runtime.agent.statistics import read_process_usage
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.process.exits import watch_exit
from mesosctl.runtime.process.processes import (
    adopt_orphans,
    find_descendants,
    find_members,
    forgo_new_privileges,
    kill_all,
    kill_tree,
    signal_all,
    start_time,
)
from mesosctl.runtime.process.stop_order import CONTINUE_SIGNAL, PARENTS_FIRST_VARIABLE, OrderedStop
from mesosctl.runtime.process.task_process import command_line, with_environment, wrap_in_setsid
from mesosctl.runtime.process.user import build_user_arguments, user_variables
from mesosctl.runtime.protocol.basics import ContainerID
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo, TTYInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.statistics import ResourceStatistics

log = logging.getLogger(__name__)

CONTAINERS_FOLDER = "containers"
_POLL_SECONDS = 0.05
_KILL_TRIES = 100
"""How many times the agent tries to kill a container's remaining processes, which may be stuck in the kernel."""


class NotFoundError(Refusal):
    """There is no such container."""

    def __init__(self, container_id: ContainerID) -> None:
        super().__init__(404, f"Container {name_of(container_id)} cannot be found")


class RunningError(Refusal):
    """The container has not ended yet."""

    def __init__(self) -> None:
        super().__init__(500, "Nested container has not terminated yet")


@dataclass(frozen=True)
class Surroundings:
    """The directory, user and environment in which a container runs. A session inherits them from its parent."""

    directory: str
    user: str | None
    environment: Mapping[str, str]
    namespace_pid: int | None = None
    """The pid of a process in the parent container. A new process joins the namespaces of the process with this pid."""
    outlives_agent: bool = False
    """Whether the container keeps running while the agent is down."""


@dataclass
class NestedContainer:
    """A nested or standalone container that is running or has exited."""

    id: ContainerID
    surroundings: Surroundings
    pid: int
    switchboard: Switchboard | None
    """Relays the input and output. None if clients cannot attach to the container."""
    is_forking: bool = False
    """Whether the command is a child of the first process. This happens when `nsenter` enters a PID namespace."""
    started: int | None = None
    """When the first process started, in clock ticks since boot.

    This field is set only for a container that was taken over after a restart of the agent. If it is None, this agent
    process has started the container, and can reap the first process as its child.
    """
    is_wrapped: bool = False
    """Whether the first process is the wrapper shell."""
    is_stopping: bool = False
    """Whether the container is in the grace period between SIGTERM and SIGKILL.

    During that period, the container's other processes may outlive its first process.
    """
    ordered_stop: OrderedStop = field(default_factory=OrderedStop)
    has_first_process: bool = True
    """False once the first process has exited."""
    ended: asyncio.Future[int | None] = field(default_factory=lambda: asyncio.get_running_loop().create_future())
    """Resolves to the first process's status, encoded as by waitpid(2).

    The result is None if the status is unknown, because the process was not a child of this agent.
    """


def name_of(container_id: ContainerID) -> str:
    """Return a container's full name, such as `GRANDPARENT.PARENT.ID`."""
    return f"{name_of(container_id.parent)}.{container_id.value}" if container_id.parent else container_id.value


def root_of(container_id: ContainerID) -> ContainerID:
    return root_of(container_id.parent) if container_id.parent else container_id


def base_environment(sandbox: str, ip: str) -> dict[str, str]:
    """Return the variables that every container has."""
    return {"MESOS_SANDBOX": sandbox, "MESOS_CONTAINER_IP": ip}


def surroundings_of(agent: Agent, ip: str, container_id: str) -> Surroundings | None:
    """Return the directory, user and environment of an executor's container, or None if it is not running.

    The result has `outlives_agent` set if the executor's framework has enabled checkpointing.
    """
    framework_and_executor = agent.registry.find_container(container_id)
    if framework_and_executor is None:
        return None
    framework, executor = framework_and_executor
    if executor.state is ExecutorState.TERMINATED:
        return None

    command = executor.info.command
    environment = with_environment(base_environment(executor.directory, ip), command.environment if command else None)
    return Surroundings(
        executor.directory,
        executor.user,
        environment,
        namespace_pid=executor.pid,
        outlives_agent=framework.info.checkpoint,
    )


class NestedContainers:
    """All nested and standalone containers of an agent, indexed by full name (see `name_of`)."""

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
        """Create an empty set of containers.

        - `executor` is a function that returns the surroundings of an executor's container, given the container's id.
          It returns None if that container is not running.
        - `fetch` downloads URIs into a sandbox, and raises LaunchError if that fails.
        - `switch_user` says whether a command may name the user that it runs as.
        - `variables` are the environment variables that every container starts with.
        - `confines` returns whether a user's processes must be prevented from gaining privileges.
        """
        self._is_confined_user = confines
        self._variables = variables or {"PATH": os.environ.get("PATH", os.defpath)}
        self._groups = groups or NestedGroups()
        self._secrets = secrets or SecretFiles(work_dir)
        self._find_executor_surroundings = executor
        self._fetch = fetch
        self._work_dir = work_dir
        self._ip = ip
        self._switch_user = switch_user
        self._containers: dict[str, NestedContainer] = {}
        self._launching: set[str] = set()
        self._checkpoint = NestedCheckpoint(work_dir)
        self._awaiting_cleanup: list[NestedContainer] = []
        """The containers whose first process has exited, but has not been reaped by `_clean_up` yet."""

    async def launch(
        self,
        container_id: ContainerID,
        command: CommandInfo,
        info: ContainerInfo | None,
        *,
        session: bool = False,
        own_limits: AllocatedResources | None = None,
    ) -> bool:
        """Create a container's sandbox, fetch its URIs and start its command. Return False if the container exists.

        `own_limits` has the CPUs and memory for a container with resource limits of its own. If `own_limits` is None,
        the container shares its parent's limits. Raises NotFoundError if the parent is not running, and LaunchError if
        the launch fails.
        """
        if "/" in container_id.value or container_id.value in ("", ".", ".."):
            raise LaunchError(f"'{container_id.value}' cannot be used as a directory name")
        name = name_of(container_id)
        if name in self._containers or name in self._launching:
            return False

        parent = self._find_surroundings(container_id.parent) if container_id.parent else None
        self._launching.add(name)
        try:
            surroundings = parent if session and parent else self._create_sandbox(container_id, command, info, parent)
            defaults = user_variables(surroundings.user, surroundings.directory) | dict(self._variables)
            environment = with_environment({**defaults, **surroundings.environment}, command.environment)
            surroundings = replace(surroundings, environment=environment)
            if parent:
                surroundings = replace(
                    surroundings, namespace_pid=parent.namespace_pid, outlives_agent=parent.outlives_agent
                )

            await self._fetch(command.uris, Destination(name, surroundings.directory, surroundings.user))
            if container_id.parent:
                # Raises NotFoundError if the parent has exited during the fetch.
                self._find_surroundings(container_id.parent)
                if not session:
                    self._groups.create(container_id, own_limits)

            self._register(self._start_process(container_id, command, info, surroundings, session=session))
        except (OSError, ValueError, LookupError, subprocess.SubprocessError) as error:
            raise LaunchError(str(error)) from None
        finally:
            self._launching.discard(name)
            # If the launch has failed, delete any secret files that were written for the container.
            if name not in self._containers:
                self._secrets.remove(name)
        return True

    def recover(self, running_root_ids: Collection[str]) -> None:
        """Take over the containers that were recorded on disk before the agent restarted.

        `running_root_ids` are the container ids of the executors that are still running. Any container that is not
        nested in one of these executors is killed. Attachable containers are killed too, because their input and output
        went through the previous agent process.
        """
        for record in self._checkpoint.read_all():
            surroundings = Surroundings(record.directory, record.user, record.environment, outlives_agent=True)
            container = NestedContainer(
                id=record.id,
                surroundings=surroundings,
                pid=record.pid,
                switchboard=None,
                is_forking=record.is_forking,
                started=record.started,
            )

            if start_time(record.pid) != record.started:
                # The first process exited while the agent was down. Its pid may belong to another process by now.
                container.has_first_process = False
                self._destroy(container)
                self._secrets.remove(name_of(record.id))
                if root_of(record.id).value in running_root_ids:
                    self._containers[name_of(record.id)] = container
                    container.ended.set_result(self._checkpoint.read_status(name_of(record.id)))
                else:
                    self._checkpoint.forget(name_of(record.id))
                continue

            self._watch(container)
            if record.is_attachable or root_of(record.id).value not in running_root_ids:
                log.warning("Killing leftover container %s", name_of(record.id))
                self._destroy(container)

    def find(self, container_id: ContainerID) -> NestedContainer:
        """Return a container, whether it is running or has exited. Raises NotFoundError."""
        try:
            return self._containers[name_of(container_id)]
        except KeyError:
            raise NotFoundError(container_id) from None

    def user_in(self, container_id: ContainerID) -> str | None:
        """Return the user that a container runs as.

        If the container does not exist yet, return its parent's user, because a session with this id would run as that
        user. None means either the agent's own user, or that neither the container nor its parent is known.
        """
        if container := self._containers.get(name_of(container_id)):
            return container.surroundings.user
        with suppress(NotFoundError):
            return self._find_surroundings(container_id.parent).user if container_id.parent else None
        return None

    async def wait(self, container_id: ContainerID) -> int | None:
        """Wait until a container has ended, and return its wait status, or None if unknown. Raises NotFoundError."""
        return await asyncio.shield(self.find(container_id).ended)

    def kill(self, container_id: ContainerID, number: int = signal.SIGKILL) -> None:
        """Send the signal `number` to all processes of a container. Raises NotFoundError.

        A container with `PARENTS_FIRST_VARIABLE` gets SIGTERM in the order of `stop_order.py`.
        """
        container = self.find(container_id)
        if container.ended.done():
            return

        if number == signal.SIGKILL:
            self.destroy_within(name_of(container_id))
            self._destroy(container)
            return

        is_ordered = PARENTS_FIRST_VARIABLE in container.surroundings.environment
        if is_ordered and number == CONTINUE_SIGNAL and container.ordered_stop.has_begun:
            container.ordered_stop.terminate_rest()
            return

        cgroup_pids = self._groups.processes(container_id)
        # SIGTERM begins a grace period, in which the other processes may outlive the first process. That is possible
        # only with a control group, because the agent needs the group to find those processes.
        container.is_stopping = number == signal.SIGTERM and cgroup_pids is not None
        # If the container has no control group, its pids are found by their Unix session or by their ancestry.
        if container.is_forking:
            # The first process only waits for the command, so the signal goes to the other processes.
            group, pids = None, (cgroup_pids or find_members(container.pid)) - {container.pid}
        elif container.has_first_process:
            group, pids = container.pid, cgroup_pids or {container.pid, *find_descendants(container.pid)}
        else:
            group, pids = None, cgroup_pids or set()

        if is_ordered and number == signal.SIGTERM:
            container.ordered_stop.begin(group, pids)
        else:
            signal_all(group, pids, number)

    def _destroy(self, container: NestedContainer) -> None:
        """Send SIGKILL to all processes of a container, which also ends any grace period."""
        container.is_stopping = False
        if container.has_first_process:
            kill_tree(container.pid)
        signal_all(None, self._groups.processes(container.id) or (), signal.SIGKILL)

    def remove(self, container_id: ContainerID) -> None:
        """Forget a container that has ended. Raises NotFoundError and RunningError."""
        if not self.find(container_id).ended.done():
            raise RunningError
        name = name_of(container_id)
        for forgotten_name in [name, *self._list_names_within(name)]:
            self._forget(forgotten_name)

    def destroy_within(self, name: str) -> None:
        """Kill all containers that are nested, at any depth, in the container `name`."""
        for inner in self._list_names_within(name):
            if not self._containers[inner].ended.done():
                self._destroy(self._containers[inner])

    def forget_within(self, name: str) -> None:
        """Kill and forget all containers that are nested in `name`, a top-level container that has ended."""
        self.destroy_within(name)
        for inner in self._list_names_within(name):
            self._forget(inner)

    def _forget(self, name: str) -> None:
        del self._containers[name]
        self._checkpoint.forget(name)

    def usage(self, containers: Sequence[NestedContainer]) -> dict[str, ResourceStatistics]:
        """Return the resource usage of running containers. The keys are plain ids, not full names.

        This blocks, so do not call it on the event loop. Raises OSError.
        """
        by_pid = read_process_usage([container.pid for container in containers])
        return {
            container.id.value: msgspec.structs.replace(by_pid[container.pid], **self._groups.usage(container.id))
            for container in containers
            if container.pid in by_pid
        }

    def running(self) -> list[NestedContainer]:
        """Return the containers that have not ended."""
        return [container for container in self._containers.values() if not container.ended.done()]

    def list_sandboxes(self, within: str | None = None) -> list[str]:
        """Return the sandboxes of all containers, or of those that are nested in the container `within`."""
        names = self._list_names_within(within) if within else self._containers
        return [self._containers[name].surroundings.directory for name in names]

    def _list_names_within(self, name: str) -> list[str]:
        """Return the names of all containers that are nested, at any depth, in the container `name`."""
        return [other for other in self._containers if other.startswith(f"{name}.")]

    def _find_surroundings(self, container_id: ContainerID) -> Surroundings:
        """Return what a new container inherits from its parent, the running container `container_id`.

        The parent may be a nested container, a standalone container, or the container of an executor. Raises
        NotFoundError.
        """
        container = self._containers.get(name_of(container_id))
        if container and not container.ended.done():
            return replace(container.surroundings, namespace_pid=container.pid)
        surroundings = self._find_executor_surroundings(container_id.value) if container_id.parent is None else None
        if surroundings is None:
            raise NotFoundError(container_id)
        return surroundings

    def _find_trusted_root(self, container_id: ContainerID) -> str:
        """Return a directory above the container's sandbox that no task can replace, for example with a link.

        This is the sandbox of the enclosing executor or, if there is no such executor, the agent's work directory.
        """
        executor = self._find_executor_surroundings(root_of(container_id).value) if container_id.parent else None
        return executor.directory if executor else self._work_dir

    def _create_sandbox(
        self, container_id: ContainerID, command: CommandInfo, info: ContainerInfo | None, parent: Surroundings | None
    ) -> Surroundings:
        """Create a container's sandbox with its output files and volumes, and return the container's surroundings.

        Raises OSError, ValueError and LookupError.
        """
        command_user = command.user if self._switch_user else None
        user = command_user or (parent.user if parent else None)
        directory = Path(parent.directory if parent else self._work_dir, CONTAINERS_FOLDER, container_id.value)

        trusted_root = self._find_trusted_root(container_id)
        # `directory_within` creates the directory. `safe_directory` keeps leading to it even if a task puts a link in
        # its place.
        with directory_within(trusted_root, directory, user) as safe_directory:
            for output in ("stdout", "stderr"):
                open_output(str(safe_directory), output, user).close()

        if info:
            secrets = self._secrets.write(name_of(container_id), info, user)
            make_volumes(info, trusted_root, directory, Path(parent.directory) if parent else None, user, secrets)
        return Surroundings(str(directory), user, base_environment(str(directory), self._ip))

    def _start_process(
        self,
        container_id: ContainerID,
        command: CommandInfo,
        info: ContainerInfo | None,
        surroundings: Surroundings,
        *,
        session: bool,
    ) -> NestedContainer:
        """Start the first process of a container, and return the container.

        If necessary, the command is run by the wrapper shell, which records the exit status and adopts orphaned
        processes. The command may also be prefixed with programs that enter the control groups and the parent's
        namespaces.

        Sessions and containers with a terminal are attachable, so their input and output go through a `Switchboard`.
        Other containers write to files in the sandbox.
        """
        executable, arguments = command_line(command)
        tty = info.tty_info if info else None
        attachable = session or tty is not None
        # An attachable container cannot outlive the agent, which holds its input and output.
        surroundings = replace(surroundings, outlives_agent=surroundings.outlives_agent and not attachable)

        # Without a control group of its own, a container needs a subreaper so that its orphaned processes can be found.
        needs_subreaper = (
            not attachable and surroundings.namespace_pid is not None and self._groups.processes(container_id) is None
        )
        is_wrapped = surroundings.outlives_agent or needs_subreaper
        if is_wrapped:
            # `arguments[0]` is only the name that the program sees as its own. The shell needs the program's real path,
            # so `executable` takes the place of `arguments[0]`.
            executable, arguments = WRAPPER_SHELL[0], [*WRAPPER_SHELL, executable, *arguments[1:]]

        # If needed, prefix the command with the programs that join the control groups and the parent's namespaces.
        parent_pid, user = surroundings.namespace_pid, surroundings.user
        groups = self._groups.directories(container_id)
        entry_prefix = None
        if parent_pid:
            entry_prefix = build_entry(parent_pid, groups, surroundings.directory, user, surroundings.environment)

        spawn_surroundings = surroundings
        if entry_prefix:
            arguments = [*entry_prefix.command, executable, *arguments[1:]]
            executable = entry_prefix.command[0]
            # These programs start as the agent's user, and switch to the container's user themselves.
            user = None
            spawn_surroundings = replace(surroundings, environment=entry_prefix.environment)

        preparations = [adopt_orphans] if needs_subreaper else []
        if self._is_confined_user(surroundings.user):
            preparations.append(forgo_new_privileges)
        spawn = partial(_spawn, executable, arguments, spawn_surroundings, user, tty, preparations)

        switchboard: Switchboard | None = None
        open_log = partial(_open_output, self._find_trusted_root(container_id), surroundings)
        if attachable:
            switchboard = Switchboard(tty, surroundings.user, None if session else open_log)
            pid = self._spawn_attached(spawn, switchboard)
        else:
            with (
                open_log("stdout") as stdout,
                open_log("stderr") as stderr,
                self._open_stdin(container_id, surroundings) as stdin,
            ):
                pid = spawn(stdin.fileno(), stdout.fileno(), stderr.fileno())
        is_forking = entry_prefix is not None and entry_prefix.is_forking
        return NestedContainer(
            id=container_id,
            surroundings=surroundings,
            pid=pid,
            switchboard=switchboard,
            is_forking=is_forking,
            is_wrapped=is_wrapped,
        )

    def _spawn_attached(self, spawn: Callable[[int, int, int], int], switchboard: Switchboard) -> int:
        """Start a process whose input and output go through the switchboard, and return its pid."""
        try:
            return spawn(*switchboard.ends)
        except BaseException:
            start_one_off(switchboard.finish())
            raise
        finally:
            for descriptor in set(switchboard.ends):
                os.close(descriptor)

    def _open_stdin(self, container_id: ContainerID, surroundings: Surroundings) -> BinaryIO:
        """Open the file that becomes descriptor 0 of a container that is not attachable.

        If the container may outlive the agent, this is the file to which the wrapper shell writes the exit status.
        Otherwise it is /dev/null.
        """
        if surroundings.outlives_agent:
            return self._checkpoint.open_status(name_of(container_id))
        return open(os.devnull, "r+b")

    def _register(self, container: NestedContainer) -> None:
        """Start watching a new container, and checkpoint it. A failure to checkpoint is only logged."""
        self._watch(container)

        surroundings, pid = container.surroundings, container.pid
        record = ContainerRecord(
            id=container.id,
            directory=surroundings.directory,
            user=surroundings.user,
            environment=dict(surroundings.environment),
            pid=pid,
            started=start_time(pid),
            is_attachable=container.switchboard is not None,
            is_forking=container.is_forking,
        )

        try:
            self._checkpoint.save(name_of(container.id), record)
        except OSError as error:
            log.error("Cannot checkpoint container %s: %s", name_of(container.id), error)

    def _watch(self, container: NestedContainer) -> None:
        self._containers[name_of(container.id)] = container
        watch_exit(container.pid).add_done_callback(lambda _: self._on_first_process_exit(container))

    def _on_first_process_exit(self, container: NestedContainer, tries: int = _KILL_TRIES) -> None:
        """Wait until the container's other processes are gone too, and then schedule its cleanup.

        During a grace period, the other processes are left to exit by themselves. Otherwise they are killed, and
        `tries` is the number of attempts that remain. The method polls by scheduling itself again.
        """
        container.has_first_process = False
        if tries and self._groups.processes(container.id):
            if not container.is_stopping:
                self._destroy(container)
                tries -= 1
            asyncio.get_running_loop().call_later(_POLL_SECONDS, self._on_first_process_exit, container, tries)
            return

        self.destroy_within(name_of(container.id))
        self._secrets.remove(name_of(container.id))
        if not self._awaiting_cleanup:
            # One call handles all containers that exit in this iteration of the event loop.
            asyncio.get_running_loop().call_soon(self._clean_up)
        self._awaiting_cleanup.append(container)

    def _clean_up(self) -> None:
        """Kill what is left of the containers that have exited, reap their first processes, and publish their statuses.

        The remaining processes are found by the id of their Unix session, which is the pid of the first process. Once
        the first process is reaped, an unrelated process may get the same pid. So killing must come before reaping.
        """
        exited, self._awaiting_cleanup = self._awaiting_cleanup, []
        # A container that was taken over after a restart has `started` set. Its first process is not our child, and has
        # already been reaped by another process. Skip such a container if a different process has taken the pid, which
        # shows in a different start time.
        session_leaders = [
            container.pid
            for container in exited
            if container.started is None or start_time(container.pid) in (None, container.started)
        ]
        kill_all(*session_leaders)

        for container in exited:
            if container.started is None:
                _, status = os.waitpid(container.pid, 0)
                container.ended.set_result(unwrap_status(status) if container.is_wrapped else status)
            else:
                container.ended.set_result(self._checkpoint.read_status(name_of(container.id)))
            if container.switchboard:
                start_one_off(container.switchboard.finish())


def _open_output(trusted_root: str, surroundings: Surroundings, name: str) -> BinaryIO:
    """Open the file "stdout" or "stderr" in a container's sandbox. Raises OSError and LookupError.

    `trusted_root` is an ancestor directory of the sandbox that no task can replace.
    """
    with directory_within(trusted_root, Path(surroundings.directory)) as directory:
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
    """Start a process as the leader of a new Unix session, and return its pid.

    With `tty`, the terminal on `stdin` becomes the process's controlling terminal. The child calls the functions in
    `preparations` before it executes the program. Raises OSError and SubprocessError.
    """

    def prepare() -> None:
        for preparation in preparations:
            preparation()

    if tty:
        executable, arguments = wrap_in_setsid(executable, arguments)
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
        **build_user_arguments(user),
    )
    # Setting `returncode` keeps Popen from reaping the process. That is the job of `_clean_up`.
    process.returncode = 0
    return process.pid
