"""Builds the JSON body of Docker's "create container" call from a task's ContainerInfo and CommandInfo.

`build_create_request` is the entry point. Besides the task, it needs the `ContainerSettings` that the agent chose, such
as the container's name, sandbox and limits. The rules follow Apache Mesos (src/docker/docker.cpp,
`Docker::RunOptions::create`).

A ContainerInfo has the type DOCKER or MESOS. This agent also uses Docker for a container of type MESOS, if the
container has a Docker image. `get_docker_info` converts such a ContainerInfo. The container's command then replaces the
image's entrypoint, as it would in Apache Mesos.
"""

from __future__ import annotations

import math
import posixpath
import pwd
from collections.abc import Iterable
from pathlib import PurePosixPath
from typing import Any

import msgspec

from mesosctl.runtime.container_info import BRIDGE_NETWORK, docker_image
from mesosctl.runtime.docker.cpu_weight import shares_for_linear_conversion
from mesosctl.runtime.docker.parameters import apply_parameters, publish_port
from mesosctl.runtime.names.published import RESOLV_CONF, ContainerResolver
from mesosctl.runtime.process.task_process import with_environment
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo
from mesosctl.runtime.protocol.resources import MountPropagation, Resource, Value, Volume

Json = dict[str, Any]

NAME_PREFIX = "mesos-"
LABEL_AGENT = "mesos.agent.work_dir"
"""The label that marks an agent's containers, because other agents and programs may use the same engine."""
LABEL_TASK = "mesos.task.id"
_LABELS_BY_VARIABLE = {"MARATHON_APP_ID": "marathon.app.id", "METRONOME_JOB_ID": "marathon.job.id"}
"""The labels by which log collectors find a container's app or job, and the variables that have their values."""
CPU_SHARES_PER_CPU = 1024
MIN_CPU_SHARES = 2
_DEFAULT_WEIGHT_CPUS = 0.1
"""The number of CPUs from which the CPU weight is computed if a task requests no CPUs.

Outside Docker, such a task would still get the 0.1 CPUs of its executor. Using the same number here gives the task the
same weight inside and outside Docker.
"""
CFS_PERIOD_MICROSECONDS = 100_000
MIN_CFS_QUOTA_MICROSECONDS = 1000
MIN_MEMORY_BYTES = 32 * 2**20
_MB = 2**20
_UNBOUNDED_DRIVER = "json-file"
"""The log driver that has no size limit by default."""
_Network = ContainerInfo.DockerInfo.Network
_PROPAGATION_FROM_HOST = MountPropagation(MountPropagation.Mode.HOST_TO_CONTAINER)
_NETWORK_MODES = {_Network.HOST: "host", _Network.BRIDGE: "bridge", _Network.NONE: "none"}


class SharedCgroup(msgspec.Struct, frozen=True):
    """A parent control group that holds both Docker containers and other tasks, so that they compete fairly for CPU."""

    parent: str
    """The group's name, as for `docker run --cgroup-parent`."""
    version: int
    """The cgroup version, 1 or 2."""


class ContainerSettings(msgspec.Struct, frozen=True):
    """The settings that the agent chooses for a container: the engine, name, directories, limits and so on."""

    socket: str
    """The path of the engine's socket."""
    name: str
    sandbox: str
    """The sandbox directory on the host."""
    mapped_sandbox: str
    """The path at which the sandbox is mounted in the container."""
    agent_work_dir: str
    cpus: float
    mem: float
    """In MB."""
    image: str | None = None
    """The name or id of the image to run, instead of the name in the task."""
    enable_cfs: bool = False
    """Whether `cpus` is also a hard limit (a CFS quota), and not only a weight."""
    binds: tuple[str, ...] = ()
    """The persistent volumes, in the syntax of `docker run --volume`."""
    log_driver: str = ""
    """The engine's default log driver."""
    log_options: dict[str, str] = {}
    """Size limits for the log driver json-file, which is otherwise unlimited. The task's parameters take precedence."""
    variables: dict[str, str] = {}
    """The environment variables from the agent's flag `--executor_environment_variables`."""
    secret_files: dict[str, str] = {}
    """The files of secret volumes, by `container_path`."""
    user: str | None = None
    """The user as `uid:gid`. If None, the command's user applies, or else the image's user."""
    working_directory: str | None = None
    """If None, the image's working directory applies."""
    resolver: ContainerResolver | None = None
    """How containers reach mesosctl's DNS service. None if the host does not run it."""
    process_limit: int | None = None
    """The maximum number of processes. The task's parameter `pids-limit` takes precedence."""
    shared_group: SharedCgroup | None = None
    """The parent control group, or None to let the engine choose.

    The task's parameter `cgroup-parent` takes precedence.
    """
    has_cgroup_v2: bool = False
    open_files: tuple[int, int] | None = None
    """The soft and hard limit of open files, or None for the engine's. The task's own limit takes precedence."""

    @property
    def cpus_for_weight(self) -> float:
        """The number of CPUs from which the container's CPU weight in `shared_group` is computed."""
        return self.cpus or _DEFAULT_WEIGHT_CPUS

    @property
    def needs_exact_cpu_weight(self) -> bool:
        """Whether the container must get exactly the cgroup v2 weight that a task outside Docker would get.

        Docker accepts only CPU shares, which container runtimes convert to a weight by different formulas.
        `cpu_weight.py` finds the shares that give the right weight.
        """
        return self.shared_group is not None and self.shared_group.version == 2


class RequestError(ValueError):
    """The requested container is not possible. The message says why."""


def get_docker_info(container: ContainerInfo) -> ContainerInfo.DockerInfo:
    """Return a container's DockerInfo. Raises RequestError.

    A container of type MESOS has no DockerInfo. If it has a Docker image, an equivalent DockerInfo is built.
    """
    image = docker_image(container)
    if image is None:
        if container.docker is None:
            raise RequestError("No docker info found in container info")
        return container.docker

    assert container.mesos is not None
    assert container.mesos.image is not None
    network_names = [info.name for info in container.network_infos if info.name]
    if len(network_names) > 1:
        raise RequestError(f"A container can join only one network, not {', '.join(network_names)}")
    if not network_names:
        network = _Network.HOST
    elif network_names == [BRIDGE_NETWORK]:
        network = _Network.BRIDGE
    else:
        network = _Network.USER

    mappings = tuple(
        ContainerInfo.DockerInfo.PortMapping(mapping.host_port, mapping.container_port, mapping.protocol)
        for info in container.network_infos
        for mapping in info.port_mappings
    )
    return ContainerInfo.DockerInfo(image.name, network, mappings, force_pull_image=not container.mesos.image.cached)


def build_create_request(
    settings: ContainerSettings,
    container: ContainerInfo,
    command: CommandInfo,
    resources: Iterable[Resource] = (),
    limits: tuple[float | None, float | None] = (None, None),
    environment: dict[str, str] | None = None,
) -> Json:
    """Return the body of the call that creates a task's container.

    `resources` are the task's resources. The container may publish only host ports that are listed there. `limits` is
    `(CPU limit, memory limit in MB)`. Either limit may be infinite, or None if the task does not set it. `environment`
    has variables to add to the command's own variables.

    Raises RequestError and ParameterError.
    """
    docker = get_docker_info(container)
    variables = with_environment(settings.variables | (environment or {}), command.environment)
    variables |= {"MESOS_SANDBOX": settings.mapped_sandbox, "MESOS_CONTAINER_NAME": settings.name}
    labels = {label: variables[name] for name, label in _LABELS_BY_VARIABLE.items() if name in variables}
    # An entry with a colon is a bind mount or a named volume. An entry without a colon is an anonymous volume.
    volumes = [_format_volume(volume, settings) for volume in container.volumes]

    body: Json = {
        "Image": settings.image or docker.image,
        "Env": [f"{name}={value}" for name, value in variables.items()],
        "Labels": {LABEL_AGENT: settings.agent_work_dir, **labels},
        "Volumes": {path: {} for path in volumes if ":" not in path},
        "HostConfig": {
            "Privileged": docker.privileged,
            "Binds": [
                f"{settings.sandbox}:{settings.mapped_sandbox}",
                *settings.binds,
                *(bind for bind in volumes if ":" in bind),
            ],
            "RestartPolicy": {"Name": "no"},
            **build_limits(settings, *limits),
        },
    }

    if settings.shared_group:
        body["HostConfig"]["CgroupParent"] = settings.shared_group.parent
    if settings.process_limit:
        body["HostConfig"]["PidsLimit"] = settings.process_limit
    if volume_driver := _find_volume_driver(container):
        body["HostConfig"]["VolumeDriver"] = volume_driver
    if user := settings.user or (command.user and _resolve_user(command.user)):
        body["User"] = user
    if settings.working_directory:
        body["WorkingDir"] = settings.working_directory

    _apply_command(body, command, replaces_entrypoint=container.type is ContainerInfo.Type.MESOS)
    _apply_network(body, container, docker, resources)
    _apply_process_settings(body, container)

    # The task's own `docker run` parameters come after the agent's settings, so that they take precedence.
    apply_parameters(body, docker.parameters)
    if settings.resolver:
        _apply_dns(body["HostConfig"], settings.resolver)

    ulimits = body["HostConfig"].get("Ulimits", [])
    if settings.open_files and not any(limit["Name"] == "nofile" for limit in ulimits):
        soft, hard = settings.open_files
        body["HostConfig"]["Ulimits"] = [*ulimits, {"Name": "nofile", "Soft": soft, "Hard": hard}]

    # If the container uses the log driver that has no size limit, add the agent's limits.
    log_config = body["HostConfig"].get("LogConfig", {})
    if settings.log_options and log_config.get("Type", settings.log_driver) == _UNBOUNDED_DRIVER:
        options = settings.log_options | log_config.get("Config", {})
        body["HostConfig"]["LogConfig"] = {"Type": _UNBOUNDED_DRIVER, "Config": options}
    return body


def _apply_dns(host_config: Json, resolver: ContainerResolver) -> None:
    """Make a container use mesosctl's DNS service, unless the task configures DNS itself.

    Where possible, the service's resolv.conf is mounted into the container, because the service keeps that file up to
    date when the host's DNS settings change. But Docker must generate the file itself in a user-defined network, or if
    the task sets search domains or DNS options. In those cases, Docker is only given the addresses of the DNS servers.
    """
    mode = host_config.get("NetworkMode") or "default"
    # A bind is `source:target:options`.
    targets = [bind.split(":")[1] for bind in host_config["Binds"] if ":" in bind]
    targets += [mount.get("Target", "") for mount in host_config.get("Mounts", ())]
    has_own_file = any(posixpath.normpath(target) in (RESOLV_CONF, "/etc") for target in targets)
    needs_no_dns_settings = mode == "none" or mode.startswith("container:")
    if host_config.get("Dns") or has_own_file or needs_no_dns_settings:
        return

    if mode in ("host", "bridge", "default") and not host_config.get("DnsSearch") and not host_config.get("DnsOptions"):
        host_config["Binds"].append(
            f"{resolver.host_file if mode == 'host' else resolver.bridge_file}:{RESOLV_CONF}:ro"
        )
    else:
        host_config["Dns"] = list(resolver.servers)


def _resolve_user(name: str) -> str:
    """Return the `uid:gid` that a user has on the host.

    The sandbox belongs to these ids, so the container must run with them to write there. A name that the host does not
    know is returned unchanged, so that Docker looks it up in the image.
    """
    try:
        account = pwd.getpwnam(name)
    except KeyError:
        return name
    return f"{account.pw_uid}:{account.pw_gid}"


def _apply_command(body: Json, command: CommandInfo, *, replaces_entrypoint: bool) -> None:
    """Set `Entrypoint` and `Cmd` in the body.

    A shell command always replaces the image's entrypoint. Any other command is normally passed to the entrypoint as
    arguments. With `replaces_entrypoint`, a command that names a program replaces the entrypoint instead. In that case
    `command.arguments[0]` is the program's name, as in argv, and is dropped.
    """
    if command.shell:
        if command.value is None:
            raise RequestError("Shell specified but no command value provided")
        body["Entrypoint"] = ["/bin/sh"]
        body["Cmd"] = ["-c", command.value]
        return

    if replaces_entrypoint and command.value is not None:
        body["Entrypoint"] = [command.value, *command.arguments[1:]]
        return

    program = [] if command.value is None else [command.value]
    arguments = [*program, *command.arguments]
    if arguments:
        body["Cmd"] = arguments


def _apply_process_settings(body: Json, container: ContainerInfo) -> None:
    """Set the container's terminal, its ulimits and the size of its /dev/shm in the body."""
    host_config = body["HostConfig"]
    if container.tty_info:
        body["Tty"] = True
        if size := container.tty_info.window_size:
            host_config["ConsoleSize"] = [size.rows, size.columns]

    rlimits = container.rlimit_info.rlimits if container.rlimit_info else ()
    for limit in rlimits:
        # For Docker, -1 means unlimited.
        soft, hard = (-1 if value is None else value for value in (limit.soft, limit.hard))
        name = str(limit.type).removeprefix("RLMT_").lower()
        host_config.setdefault("Ulimits", []).append({"Name": name, "Soft": soft, "Hard": hard})

    if container.linux_info and container.linux_info.shm_size:
        host_config["ShmSize"] = container.linux_info.shm_size * _MB


def build_limits(settings: ContainerSettings, cpus_limit: float | None = None, mem_limit: float | None = None) -> Json:
    """Return the fields of `HostConfig` that set the container's CPU shares, CPU quota and memory limits."""
    limits: Json = {}
    cpus = settings.cpus_for_weight if settings.shared_group else settings.cpus
    if settings.needs_exact_cpu_weight:
        limits["CpuShares"] = shares_for_linear_conversion(cpus)
    elif cpus > 0:
        limits["CpuShares"] = max(int(CPU_SHARES_PER_CPU * cpus), MIN_CPU_SHARES)

    # The task's own limit takes precedence. Otherwise, `enable_cfs` turns the requested CPUs into a limit.
    default_max_cpus = settings.cpus if settings.enable_cfs else math.inf
    max_cpus = default_max_cpus if cpus_limit is None else cpus_limit
    if 0 < max_cpus < math.inf:
        quota = max(int(CFS_PERIOD_MICROSECONDS * max_cpus), MIN_CFS_QUOTA_MICROSECONDS)
        limits |= {"CpuPeriod": CFS_PERIOD_MICROSECONDS, "CpuQuota": quota}

    memory = mem_limit if mem_limit is not None else settings.mem
    if 0 < memory < math.inf:
        limits["Memory"] = max(int(memory * _MB), MIN_MEMORY_BYTES)
    # If the task sets a separate memory limit, the memory that it requested becomes a soft limit. This is not done on
    # cgroup v2. There a soft limit is `memory.low`, which would protect the container's file cache at the expense of
    # the host's services.
    if mem_limit is not None and not settings.has_cgroup_v2:
        limits["MemoryReservation"] = max(int(settings.mem * _MB), MIN_MEMORY_BYTES)
    return limits


def _format_volume(volume: Volume, settings: ContainerSettings) -> str:
    """Return a volume in the syntax of `docker run --volume`. For an anonymous volume, that is just the target path."""
    target = posixpath.join(settings.mapped_sandbox, volume.container_path)
    source, options = volume.host_path, _mode(volume)

    if volume.source:
        match volume.source.type:
            case Volume.Source.Type.DOCKER_VOLUME if volume.source.docker_volume:
                return f"{volume.source.docker_volume.name}:{target}:{_mode(volume)}"
            case Volume.Source.Type.HOST_PATH if volume.source.host_path:
                source = volume.source.host_path.path
                if volume.source.host_path.mount_propagation == _PROPAGATION_FROM_HOST:
                    options += ",rslave"
            case Volume.Source.Type.SANDBOX_PATH if volume.source.sandbox_path:
                source = volume.source.sandbox_path.path
                if posixpath.isabs(source) or ".." in source.split("/"):
                    raise RequestError(f"The path '{source}' of a volume leads out of the sandbox")
            case Volume.Source.Type.SECRET:
                source, options = settings.secret_files[volume.container_path], "ro"
            case other:
                raise RequestError(f"Docker containers do not support volumes of type {other}")

    if source is None:
        return target
    return _format_path_bind(source, target, options, settings)


def _format_path_bind(source: str, target: str, options: str, settings: ContainerSettings) -> str:
    """Return `source:target:options` for a bind mount. `source` is absolute on the host, or relative to the sandbox."""
    if ":" in source or ":" in target:
        raise RequestError(f"The path '{source if ':' in source else target}' of a volume has a colon")
    if posixpath.isabs(source):
        return f"{source}:{target}:{options}"

    root, path, mode = _locate_on_host(source, settings)
    _refuse_escaping_link(root, path)
    if mode == "ro":
        options = options.replace("rw", "ro", 1)
    return f"{posixpath.join(root, path) if path else root}:{target}:{options}"


def _locate_on_host(path: str, settings: ContainerSettings) -> tuple[str, str, str]:
    """Find where a path in the container's sandbox is stored on the host.

    Returns a host directory, the path within that directory, and the mode "ro" or "rw". The directory is the sandbox,
    unless the path lies in a persistent volume. In that case it is the volume's own directory.

    The distinction matters because a persistent volume is mounted into the sandbox only inside the container. On the
    host, that part of the sandbox is an ordinary directory, and data written there would not reach the next task.
    """
    path_in_container = PurePosixPath(posixpath.normpath(posixpath.join(settings.mapped_sandbox, path)))
    volumes = [bind.rsplit(":", 2) for bind in settings.binds]
    # Try the longest mount point first, because volumes may be nested.
    for directory, mounted_at, mode in sorted(volumes, key=lambda volume: -len(volume[1])):
        if path_in_container.is_relative_to(mounted_at):
            return directory, "/".join(path_in_container.relative_to(mounted_at).parts), mode
    return settings.sandbox, path, "rw"


def _refuse_escaping_link(directory: str, path: str) -> None:
    """Raise RequestError if `path` leads out of `directory` through a symbolic link.

    A fetched archive or a volume may contain a link to anywhere on the host, and the engine would mount the link's
    target.
    """
    root = posixpath.realpath(directory)
    unresolved = posixpath.join(root, path)
    resolved = posixpath.realpath(unresolved)
    if resolved != posixpath.normpath(unresolved) and not resolved.startswith(f"{root}/"):
        raise RequestError(f"The path '{path}' of a volume is a link that leads out of the sandbox")


def _mode(volume: Volume) -> str:
    return "ro" if volume.mode is Volume.Mode.RO else "rw"


def _find_volume_driver(container: ContainerInfo) -> str | None:
    """Return the volume driver that a container asks for, if any. Raises RequestError if it asks for several."""
    names = {container.docker.volume_driver} if container.docker and container.docker.volume_driver else set()
    for volume in container.volumes:
        if volume.source and volume.source.docker_volume and volume.source.docker_volume.driver:
            names.add(volume.source.docker_volume.driver)
    if len(names) > 1:
        raise RequestError("Only one volume driver is supported")
    return names.pop() if names else None


def _apply_network(
    body: Json, container: ContainerInfo, docker: ContainerInfo.DockerInfo, resources: Iterable[Resource]
) -> None:
    """Set the network mode, host name and published ports in the body. Raises RequestError if they conflict.

    Each published host port must be among the task's `resources`.
    """
    mode = _NETWORK_MODES.get(docker.network)
    if docker.network is _Network.USER:
        if len(container.network_infos) != 1 or not container.network_infos[0].name:
            raise RequestError("A user-defined network needs one network info with its name")
        mode = container.network_infos[0].name
        body["NetworkingConfig"] = {"EndpointsConfig": {mode: {}}}
    body["HostConfig"]["NetworkMode"] = mode

    if container.hostname:
        if docker.network is _Network.HOST:
            raise RequestError("Unable to set hostname with host network mode")
        body["Hostname"] = container.hostname

    if docker.port_mappings and docker.network not in (_Network.BRIDGE, _Network.USER):
        raise RequestError("Port mappings are only supported for bridge and user-defined networks")
    port_ranges: list[Value.Range] = []
    for resource in resources:
        if resource.name == "ports" and resource.ranges is not None:
            port_ranges += resource.ranges.range
    for mapping in docker.port_mappings:
        if not any(span.begin <= mapping.host_port <= span.end for span in port_ranges):
            raise RequestError(f"Port [{mapping.host_port}] not included in resources")
        publish_port(body, mapping.container_port, str(mapping.host_port), (mapping.protocol or "tcp").lower())
