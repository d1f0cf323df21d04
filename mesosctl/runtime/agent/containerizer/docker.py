"""The docker containerizer: runs executors and tasks in containers of a Docker engine.

The agent pulls the image. An executor process (see `mesosctl.runtime.executor.docker`) creates and watches the
container, so that it keeps running while the agent is down, as in Apache Mesos. Containers are named
`mesos-<container id>`. They are removed some time after they have ended, so that one can inspect them.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.container_proxy import container_proxy
from mesosctl.runtime.agent.containerizer.base import MB, Holding, Json, holding
from mesosctl.runtime.agent.containerizer.docker_user import unprivileged_user
from mesosctl.runtime.agent.containerizer.login import find_login, login_of_task
from mesosctl.runtime.agent.containerizer.memory_protection import unprotect_group
from mesosctl.runtime.agent.containerizer.task_slice import declare_slice, slice_name
from mesosctl.runtime.agent.docker_garbage import DockerGarbage
from mesosctl.runtime.agent.engine_watch import EngineWatch
from mesosctl.runtime.agent.environment import configured_variables
from mesosctl.runtime.agent.fork_server_client import ForkServer
from mesosctl.runtime.agent.image_pruning import ImagePruner
from mesosctl.runtime.agent.private_images import PrivateImages
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, ExecutorState, LaunchError
from mesosctl.runtime.agent.sandbox import open_output
from mesosctl.runtime.agent.secret_files import SecretFiles
from mesosctl.runtime.agent.shares import PULLS, Shares, owner_of
from mesosctl.runtime.agent.volume_owner import give_volumes
from mesosctl.runtime.agent.volumes import bind_volumes, volume_paths
from mesosctl.runtime.background import keep_running, skip_on_failure, start_one_off
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.container_info import docker_image, in_docker
from mesosctl.runtime.container_rights import wanted_user
from mesosctl.runtime.docker.answers import ContainerSummary, EngineInfo
from mesosctl.runtime.docker.cpu_weight import correct_weight
from mesosctl.runtime.docker.create import (
    LABEL_AGENT,
    NAME_PREFIX,
    ContainerPlace,
    SharedGroup,
    create_request,
    docker_info,
    limits_of,
)
from mesosctl.runtime.docker.engine import Engine, EngineAway, EngineError
from mesosctl.runtime.docker.image_accounts import ImageAccounts, read_accounts
from mesosctl.runtime.executor.docker import task_request
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.names.published import container_resolver
from mesosctl.runtime.posix_acl import let_read
from mesosctl.runtime.process.control_groups import container_group, memory_statistics
from mesosctl.runtime.process.spawn import CUSTOM_EXECUTOR, DOCKER_PLACE, SpawnRequest
from mesosctl.runtime.process.user import ROOT, Ids, has_account, ids_of
from mesosctl.runtime.protocol.codec import encode
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.timings import Timings

log = logging.getLogger(__name__)

_CLEAN_UP_TRIES = 10
_CLEAN_UP_SECONDS = 0.5
_RETRY_SECONDS = 1.0
_PULL_TRIES = 3
"""If the disk has no room for an image. More is freed before each."""
_CLOSE_SECONDS = 5.0
_INFO_SECONDS = 60.0
"""How long the engine's drivers are remembered: it runs several programs to answer."""
_USAGE_SECONDS = 10.0
"""The engine's time to report usage; then it is unknown."""


class DockerContainerizer:
    """Must be created in a running event loop."""

    def __init__(
        self,
        flags: AgentFlags,
        fork_server: ForkServer,
        clock: Clock,
        executors: Callable[[], Iterable[ExecutorRecord]],
        make_room: Callable[[Path], Awaitable[bool]],
    ) -> None:
        """`executors` returns those that are not completed. `make_room` frees some of a disk, if it can."""
        self._make_room = make_room
        self._executors = executors
        self._flags = flags
        self._fork_server = fork_server
        self._clock = clock
        self.engine = Engine(flags.docker_socket)
        self.watch = EngineWatch(self.engine, flags.docker_socket)
        self.images = ImagePruner(self.engine, flags.work_dir, flags.image_retention, clock.now)
        self._info = EngineInfo()
        self._info_until = -math.inf
        self._slice = slice_name(flags.cgroups_root)
        if flags.enforce_container_cpus:
            declare_slice(self._slice)
        self.garbage = DockerGarbage(
            self.engine, self.images, flags.work_dir, partial(_images_of, executors), clock.monotonic
        )
        self._secrets = SecretFiles(flags.work_dir, flags.runtime_dir)
        self._variables = configured_variables(flags.executor_environment_variables)
        self._updating = asyncio.Lock()
        self._pulls = Timings()
        self._pull_shares = Shares(PULLS)
        self._private = PrivateImages(flags.work_dir) if flags.private_images else None
        self._pending: set[asyncio.Task[None]] = set()
        self._leftovers: set[str] = set()
        """The names of containers without an executor that may still run, because the engine was away."""
        self._retries: set[asyncio.Task[None]] = set()

    def supports(self, container: ContainerInfo | None) -> bool:
        return in_docker(container)

    async def launch(self, executor: ExecutorRecord, environment: Mapping[str, str]) -> None:
        await self.watch.require_engine()
        try:
            await self._launch(executor, environment)
        except LaunchError:
            await self.watch.require_engine()  # if it has stopped meanwhile, as during a pull, the task is not to blame
            raise

    async def _launch(self, executor: ExecutorRecord, environment: Mapping[str, str]) -> None:
        variables = dict(environment)
        container = executor.info.container
        assert container is not None
        try:
            await self._end_leftovers()  # one of them may use the volume of this task
            place = await self._with_log_limits(self._place(executor))
            place = msgspec.structs.replace(place, has_cgroup_v2=(await self._engine_info()).has_cgroup_v2)
            if self._flags.enforce_container_cpus:
                place = msgspec.structs.replace(place, shared_group=await self._shared_group())
            if executor.is_command:
                task_request(place, next(executor.tasks()).info)
            else:
                variables[CUSTOM_EXECUTOR] = encode(executor.info).decode()
                create_request(place, container, executor.info.command or CommandInfo(shell=False))
            docker = docker_info(container)
            async with self.images.using(docker.image, executor.info.framework_id):
                await self._provide(docker, executor)
            if container.type is ContainerInfo.Type.MESOS:
                place = await self._as_in_mesos(place, docker.image, executor.user)
            place = await self._with_user(place, container, executor)
            variables[DOCKER_PLACE] = msgspec.json.encode(place).decode()
        except (EngineError, OSError, ValueError, LookupError) as error:
            raise LaunchError(str(error)) from None
        self._fork_server.launch(SpawnRequest(executor.container_id, executor.directory, variables))

    def _place(self, executor: ExecutorRecord) -> ContainerPlace:
        # The executor of a command task runs outside the container, whose limits are those of the task.
        own = executor.info.resources if not executor.is_command else ()
        held = Resources.of([*own, *(resource for task in executor.tasks() for resource in task.info.resources)])
        return ContainerPlace(
            socket=self._flags.docker_socket,
            name=f"{NAME_PREFIX}{executor.container_id}",
            sandbox=executor.directory,
            mapped_sandbox=self._flags.sandbox_directory,
            agent_work_dir=self._flags.work_dir,
            cpus=held.scalar("cpus"),
            mem=held.scalar("mem"),
            enable_cfs=self._flags.cgroups_enable_cfs,
            binds=tuple(bind_volumes(self._flags.work_dir, self._flags.sandbox_directory, executor.resources())),
            variables=self._shared_variables(executor),
            secret_files=self._secrets.write(executor.container_id, executor.info.container, None, for_docker=True),
            resolver=container_resolver(),
            process_limit=self._flags.task_process_limit,
        )

    def _shared_variables(self, executor: ExecutorRecord) -> dict[str, str]:
        """Return the variables that a container has besides those of its command."""
        commands = (executor.info.command, *(task.info.command for task in executor.tasks()))
        environments = (command.environment for command in commands if command and command.environment)
        own_names = (variable.name for environment in environments for variable in environment.variables)
        return container_proxy([*own_names, *self._variables]) | self._variables

    async def _as_in_mesos(self, place: ContainerPlace, image: str, user: str | None) -> ContainerPlace:
        """A container of type MESOS runs as the task's user, and in the sandbox unless its image sets a directory."""
        return msgspec.structs.replace(
            place,
            user=str(ids_of(user)) if user else None,
            working_directory=await self.engine.working_directory(image) or place.mapped_sandbox,
        )

    async def _with_user(
        self, place: ContainerPlace, container: ContainerInfo, executor: ExecutorRecord
    ) -> ContainerPlace:
        """Find out who the container runs as, and give that user its volumes and its sandbox."""
        docker, command = docker_info(container), executor.info.command or CommandInfo(shell=False)
        volumes = volume_paths(self._flags.work_dir, executor.resources())
        wanted = wanted_user((parameter.key, parameter.value) for parameter in docker.parameters)
        if docker.network is ContainerInfo.DockerInfo.Network.HOST or executor.user is None:
            wanted = None  # on the host's network, an id is an identity
        is_user_of_image = command.user is not None and not has_account(command.user)
        if os.geteuid() != ROOT.uid or not (volumes or is_user_of_image or wanted is not None):
            return place

        image = await read_accounts(self.engine, docker.image, place)
        if wanted is not None:
            place = msgspec.structs.replace(place, user=str(self._unprivileged(wanted, image, executor)))
        ids = image.resolve(create_request(place, container, command, executor.resources()).get("User"))
        if ids is None:
            return place  # the engine knows better, or says what is wrong

        if ids.uid != ROOT.uid:
            os.chown(executor.directory, *ids)
        await asyncio.to_thread(give_volumes, self._flags.work_dir, executor.resources(), [ids])
        if self._flags.close_volumes and ids.uid == ROOT.uid:
            _admit_image_accounts(image, volumes)
        return place

    def _unprivileged(self, wanted: str, image: ImageAccounts, executor: ExecutorRecord) -> Ids:
        assert executor.user is not None
        setuid_works = not self._flags.confines(executor.user)
        chosen = unprivileged_user(wanted, image, ids_of(executor.user), setuid_works=setuid_works)
        if chosen.remark:
            with open_output(executor.directory, "stderr", executor.user) as stderr:
                stderr.write(f"{chosen.remark}\n".encode())
        return chosen.ids

    async def _with_log_limits(self, place: ContainerPlace) -> ContainerPlace:
        """The engine keeps its own copy of a container's output, for `docker logs`."""
        if not self._flags.task_log_size:
            return place
        driver = (await self._engine_info()).logging_driver
        options = {"max-size": str(self._flags.task_log_size), "max-file": str(self._flags.log_files)}
        return msgspec.structs.replace(place, log_driver=driver, log_options=options)

    async def _shared_group(self) -> SharedGroup | None:
        """Return the slice, in the words of the engine's driver. None: the engine has no control groups."""
        info = await self._engine_info()
        parent = {"systemd": self._slice, "cgroupfs": f"/{self._slice}"}.get(info.cgroup_driver)
        return SharedGroup(parent, version=2 if info.has_cgroup_v2 else 1) if parent else None

    async def _engine_info(self) -> EngineInfo:
        if self._clock.monotonic() > self._info_until:
            self._info = await self.engine.info()
            self._info_until = self._clock.monotonic() + _INFO_SECONDS
        return self._info

    async def _provide(self, docker: ContainerInfo.DockerInfo, executor: ExecutorRecord) -> None:
        """Pull the image if the task cannot have the cached one, or asks for a fresh one."""
        owner = owner_of(executor)
        if not docker.force_pull_image and await self._is_cached_for(docker.image, owner):
            return
        async with self._pull_shares.turn(owner):
            # Another task of the app may have pulled it meanwhile.
            if docker.force_pull_image or not await self._is_cached_for(docker.image, owner):
                await self._pull(docker, executor)

    async def _is_cached_for(self, name: str, owner: str) -> bool:
        if self._private is None:
            return await self.engine.has_image(name)
        image = await self.engine.image(name)
        return image is not None and self._private.may_use(image.id, owner)

    async def _pull(self, docker: ContainerInfo.DockerInfo, executor: ExecutorRecord) -> None:
        own = docker_image(executor.info.container)
        has_own_login = login_of_task(docker.image, executor.directory, own) is not None
        login = await asyncio.to_thread(find_login, docker.image, executor.directory, self._flags.docker_config, own)
        with open_output(executor.directory, "stderr", executor.user) as stderr:
            stderr.write(f"Pulling image '{docker.image}'\n".encode())
        cached = {image.id for image in await self.engine.images()} if self._private and has_own_login else set()
        began = self._clock.monotonic()
        try:
            async with self.images.pulling(docker.image):
                await self._download(docker.image, login)
        except EngineError as error:
            raise LaunchError(f"Failed to pull image '{docker.image}': {error}") from None
        self._pulls.add(self._clock.monotonic() - began)
        if self._private and (image := await self.engine.image(docker.image)):
            if has_own_login:
                self._private.admit(image.id, owner_of(executor), was_cached=image.id in cached)
            else:
                self._private.publish(image.id)

    async def _download(self, image: str, login: Mapping[str, str] | None) -> None:
        """An image can be larger than the space that the collector keeps free. Raises EngineError."""
        for tries_left in reversed(range(_PULL_TRIES)):
            try:
                await self.engine.pull(image, login)
                return
            except EngineError as error:
                if not (error.is_lack_of_space and tries_left and await self._make_room(self.garbage.image_store)):
                    raise

    def update(self, executor: ExecutorRecord) -> None:
        if not executor.is_command:  # the container of a task never changes
            self._spawn(self._update(f"{NAME_PREFIX}{executor.container_id}", holding(executor)))

    async def _update(self, name: str, held: Holding) -> None:
        async with self._updating:  # otherwise an earlier update could overtake a later one
            if (details := await self.engine.inspect(name)) is None:
                return
            # It stays where it was started, whatever the flags are now.
            is_in_slice = details["HostConfig"].get("CgroupParent", "").lstrip("/") == self._slice
            # Limits depend on nothing else.
            place = ContainerPlace(
                socket="",
                name="",
                sandbox="",
                mapped_sandbox="",
                agent_work_dir="",
                cpus=held.cpus,
                mem=held.memory / MB,
                enable_cfs=self._flags.cgroups_enable_cfs,
                shared_group=await self._shared_group() if is_in_slice else None,
                has_cgroup_v2=(await self._engine_info()).has_cgroup_v2,
            )
            limits = limits_of(place, held.cpus_limit, None if held.memory_limit is None else held.memory_limit / MB)
            await self.engine.update(name, limits)

            if place.has_cpu_weight and (details := await self.engine.inspect(name)):
                with suppress(OSError):  # it is not running
                    await correct_weight(self.engine, details, place.weighed_cpus)

    def destroy(self, executor: ExecutorRecord) -> None:
        self._spawn(self.engine.kill(f"{NAME_PREFIX}{executor.container_id}", "SIGKILL"))

    async def clean_up(self, container_id: str) -> None:
        await self._clean_up(f"{NAME_PREFIX}{container_id}")

    async def _clean_up(self, name: str) -> None:
        try:
            if self.watch.is_down:  # an engine that hangs would hold back the task's last status
                raise EngineAway("Docker is down")
            await self._end(name)
        except EngineAway as error:
            log.warning("The container %s will be stopped when the engine responds: %s", name, error)
            if not self._leftovers:
                self._when_engine_is_back(self._end_leftovers)
            self._leftovers.add(name)
        except EngineError as error:
            log.error("Cannot stop the container %s: %s", name, error)
        self._clock.after(self._flags.docker_remove_delay, lambda: self._spawn(self.engine.remove(name)))

    async def _end_leftovers(self) -> None:
        """Raises EngineAway."""
        while self._leftovers:
            name = min(self._leftovers)
            try:
                await self._end(name)
            except EngineAway:
                raise
            except EngineError as error:
                log.error("Cannot stop the container %s: %s", name, error)
            self._leftovers.discard(name)

    def _when_engine_is_back(self, work: Callable[[], Awaitable[None]]) -> None:
        async def retry() -> None:
            while True:
                await asyncio.sleep(_RETRY_SECONDS)
                with suppress(EngineAway):
                    return await work()

        task = keep_running(lambda: _log_engine_error(retry()))
        self._retries.add(task)
        task.add_done_callback(self._retries.discard)

    async def _end(self, name: str) -> None:
        """Kill a container, even if its executor was killed just before it started the container."""
        for _ in range(_CLEAN_UP_TRIES):
            inspection = await self.engine.inspect(name)
            status = (inspection.get("State") or {}).get("Status") if inspection else "dead"
            if status in ("exited", "dead"):
                return
            if status == "created":
                await self.engine.remove(name)
            else:
                await self.engine.kill(name, "SIGKILL")
            await asyncio.sleep(_CLEAN_UP_SECONDS)

    def limitation(self, container_id: str) -> Ending | None:
        return None  # its executor reports it

    async def usage(self, executors: Sequence[ExecutorRecord]) -> dict[str, ResourceStatistics]:
        usages = await asyncio.gather(*map(self._usage, executors))
        return {executor.container_id: used for executor, used in zip(executors, usages, strict=True)}

    async def _usage(self, executor: ExecutorRecord) -> ResourceStatistics:
        """Return what a container uses, or no figures if the engine gives none that make sense."""
        with skip_on_failure(log, f"read the usage of container {executor.container_id}"):
            return await self._read_usage(f"{NAME_PREFIX}{executor.container_id}")
        return ResourceStatistics(timestamp=0.0)

    async def _read_usage(self, name: str) -> ResourceStatistics:
        stats = inspection = None
        with suppress(EngineError, TimeoutError):
            async with asyncio.timeout(_USAGE_SECONDS):
                stats = await self.engine.stats(name)
                inspection = await self.engine.inspect(name)
        statistics = ResourceStatistics(timestamp=0.0)
        if not stats or "usage" not in (stats.get("memory_stats") or {}):
            return statistics
        memory, cpu = stats["memory_stats"], stats["cpu_stats"]["cpu_usage"]
        throttling = stats["cpu_stats"].get("throttling_data", {})
        return msgspec.structs.replace(
            statistics,
            processes=stats.get("pids_stats", {}).get("current"),
            cpus_user_time_secs=cpu["usage_in_usermode"] / 1e9,
            cpus_system_time_secs=cpu["usage_in_kernelmode"] / 1e9,
            cpus_nr_periods=throttling.get("periods"),
            cpus_nr_throttled=throttling.get("throttled_periods"),
            cpus_throttled_time_secs=throttling.get("throttled_time", 0) / 1e9,
            mem_total_bytes=memory["usage"],
            **_memory_details(inspection, memory.get("stats", {})),
        )

    def metrics(self) -> dict[str, float]:
        return dict(self._pulls.metrics("containerizer/docker/image_pull_ms"))

    async def recover(self, executors: Sequence[ExecutorRecord]) -> None:
        try:
            await self._take_over()
        except EngineError as error:
            log.warning("The containers of the previous agent will be looked for when the engine responds: %s", error)
            self._when_engine_is_back(self._take_over)

    async def _take_over(self) -> None:
        """Raises EngineError."""
        await self._recover_orphans()
        if (await self._engine_info()).has_cgroup_v2:
            for executor in self._executors():
                if self.supports(executor.info.container):
                    with skip_on_failure(log, f"remove the memory protection of container {executor.container_id}"):
                        await self._unprotect(executor)

    async def _unprotect(self, executor: ExecutorRecord) -> None:
        """Clear the `memory.low` that an earlier release has set, unless the task itself asks for it."""
        docker = executor.info.container.docker if executor.info.container else None
        if docker and any(parameter.key == "memory-reservation" for parameter in docker.parameters):
            return

        # The engine cannot do this: in an update, a reservation of 0 means that it stays as it is.
        details = await self.engine.inspect(f"{NAME_PREFIX}{executor.container_id}")
        if details and details["State"]["Pid"] and details["HostConfig"].get("MemoryReservation"):
            await asyncio.to_thread(unprotect_group, container_group(details["State"]["Pid"], details["Id"], "memory"))

    async def _recover_orphans(self) -> None:
        containers = await self.engine.labelled(f"{LABEL_AGENT}={self._flags.work_dir}")
        # The engine may have been away for long, so tasks have come and gone since the agent's start.
        living = (executor for executor in self._executors() if executor.state is not ExecutorState.TERMINATED)
        container_ids = {executor.container_id for executor in living}
        for container in containers:
            if container.name.removeprefix(NAME_PREFIX) not in container_ids:
                await self._recover_orphan(container)

    async def _recover_orphan(self, container: ContainerSummary) -> None:
        if container.state == "running":
            # Without our name, nothing says that it is not the container of a running task.
            if not self._flags.docker_kill_orphans or not container.name.startswith(NAME_PREFIX):
                return
            log.warning("Killing the container %s, which has no executor", container.name)
        with skip_on_failure(log, f"clean up the container {container.name}"):
            await self._clean_up(container.name)

    async def close(self) -> None:
        for retry in self._retries:  # the next agent finds those containers as orphans
            retry.cancel()
        if self._pending:  # such as the kills of an agent that leaves for good
            await asyncio.wait(self._pending, timeout=_CLOSE_SECONDS)
        await self.engine.close()

    def _spawn(self, work: Awaitable[None]) -> None:
        task = start_one_off(_log_engine_error(work))
        self._pending.add(task)
        task.add_done_callback(self._pending.discard)


def _memory_details(inspection: Json | None, reported: Json) -> Json:
    """Read the container's control group: what the engine reports lacks swap, and on cgroup v1 shared memory."""
    if inspection:
        with suppress(OSError):
            return memory_statistics(container_group(inspection["State"]["Pid"], inspection["Id"], "memory"))
    return {
        "mem_rss_bytes": reported.get("rss", reported.get("anon")),
        "mem_cache_bytes": reported.get("cache", reported.get("file")),
    }


def _images_of(executors: Callable[[], Iterable[ExecutorRecord]]) -> dict[str, str]:
    """Return the names of the executors' images, by container id."""
    images = {}
    for executor in executors():
        if executor.info.container and in_docker(executor.info.container):
            with suppress(ValueError):  # it names none, so its launch fails
                images[executor.container_id] = docker_info(executor.info.container).image
    return images


def _admit_image_accounts(image: ImageAccounts, volumes: Sequence[Path]) -> None:
    """Many images start as root, create a directory in their volume, and switch to an account of their own, which then
    has to pass through the volume's top directory. An account of the host with the same id gets in as well."""
    for volume in volumes:
        if image.service_uids() and volume.stat().st_uid == ROOT.uid:  # otherwise the volume has its user
            try:
                let_read(volume, image.service_uids())
            except OSError as error:  # most images do not need it
                log.warning("Only root can open the volume %s: %s", volume, error)


async def _log_engine_error(work: Awaitable[None]) -> None:
    try:
        await work
    except EngineError as error:
        log.error("%s", error)
