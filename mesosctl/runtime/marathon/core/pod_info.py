"""Builds the Mesos messages with which Marathon launches an instance of a pod.

A pod runs as a task group, with one task for each container, under Mesos' default executor. The containers share their
executor's network and the volumes in its sandbox. See docs/pods.md of the original Marathon.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

import msgspec

from mesosctl.runtime.marathon.core.grace_periods import make_container_kill_policy
from mesosctl.runtime.marathon.core.offer_matching import Match
from mesosctl.runtime.marathon.core.secrets import NO_SECRETS, SecretValues
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.runtime.marathon.core.task_info import (
    DEFAULT_BRIDGE,
    ENDLESS_FAILURES,
    STOP_LABELS,
    make_check_labels,
    make_command_info,
    make_environment,
    make_label_variables,
    make_labels,
    make_limits,
    make_secret_volume,
    make_uris,
)
from mesosctl.runtime.protocol import tasks
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, FrameworkID, TaskID
from mesosctl.runtime.protocol.containers import (
    CommandInfo,
    ContainerInfo,
    Environment,
    LinuxInfo,
    NetworkInfo,
)
from mesosctl.runtime.protocol.resources import Image, Volume
from mesosctl.runtime.protocol.tasks import DiscoveryInfo, ExecutorInfo, Port, Ports, TaskInfo
from mesosctl.shared.marathon_model import EnvSecret, Pod, PodContainer
from mesosctl.shared.marathon_model.names import to_dotted_name
from mesosctl.shared.marathon_model.pod import PodEndpoint, PodHealthCheck

_EPHEMERAL_VOLUMES_FOLDER = "volumes"
"""The folder in the executor's sandbox for volumes that are deleted with the pod."""
_replace = msgspec.structs.replace
_Source = Volume.Source
_HostPorts = Sequence[tuple[PodEndpoint, int | None]]
"""Pairs of an endpoint and its host port, which is None if the endpoint is not published on the host.

An endpoint is a named port in the definition of a container.
"""


def executor_id(instance: Instance) -> str:
    """Return the id of the executor for the instance's current or next launch.

    `incarnation` counts the launches. Each launch needs a new id, because the previous executor may still be exiting.
    """
    return f"{instance.id}.{instance.incarnation}"


def make_executor_info(pod: Pod, instance: Instance, match: Match, framework_id: str) -> ExecutorInfo:
    """Return the pod's executor, which holds the pod's networks and persistent volumes."""
    networks = tuple(
        NetworkInfo(
            name=network.name or (DEFAULT_BRIDGE if network.mode == "container/bridge" else None),
            labels=make_labels(network.labels),
            port_mappings=tuple(_make_port_mappings(pod, match, network.name)),
        )
        for network in pod.networks
        if network.mode != "host"
    )
    return ExecutorInfo(
        executor_id=ExecutorID(executor_id(instance)),
        type=ExecutorInfo.Type.DEFAULT,
        framework_id=FrameworkID(framework_id),
        resources=(*match.allocations[0].resources, *match.volumes),
        container=ContainerInfo(type=ContainerInfo.Type.MESOS, network_infos=networks) if networks else None,
        labels=make_labels(pod.labels),
    )


def make_task_group(
    pod: Pod,
    instance: Instance,
    match: Match,
    task_user: str | None = None,
    secrets: SecretValues = NO_SECRETS,
    volume_grace_period: float | None = None,
) -> Iterator[TaskInfo]:
    """Yield one task for each of the pod's containers, in their order.

    `task_user` is the Unix user for a container if neither the container nor the pod specifies a user.
    """
    pod_ports = _pair_host_ports(pod, match)
    endpoint_variables: dict[str, str] = {}
    for endpoint, host_port in pod_ports:
        endpoint_variables |= _make_endpoint_variables(endpoint, host_port)

    for container, allocation in zip(pod.containers, match.allocations[1:], strict=True):
        task_id = instance.make_container_task_id(container.name)
        container_ports = tuple(zip(container.endpoints, allocation.ports, strict=True))
        variables = {
            **endpoint_variables,
            **_make_container_variables(pod, container),
            "HOST": match.agent.host,
            "MESOS_TASK_ID": task_id,
        }
        yield TaskInfo(
            name=container.name,
            task_id=TaskID(task_id),
            agent_id=AgentID(match.agent.id),
            resources=allocation.resources,
            command=_make_command(
                container, make_environment(variables, secrets), container.user or pod.user or task_user
            ),
            container=_make_container_info(pod, container, secrets),
            health_check=_make_health_check(container.healthCheck, container_ports) if container.healthCheck else None,
            kill_policy=make_container_kill_policy(pod, container, volume_grace_period),
            labels=make_labels(pod.labels | container.labels | STOP_LABELS | _make_check_labels(container.healthCheck)),
            discovery=_make_discovery_info(pod, container_ports),
            limits=make_limits(container.resourceLimits),
        )


def _pair_host_ports(pod: Pod, match: Match) -> _HostPorts:
    """Return each endpoint of the pod with the host port that the match has assigned to it."""
    ports = (port for allocation in match.allocations[1:] for port in allocation.ports)
    return tuple(zip(pod.endpoints, ports, strict=True))


def _make_port_mappings(pod: Pod, match: Match, network: str | None) -> Iterator[NetworkInfo.PortMapping]:
    """Yield the port mappings of the endpoints that have a host port and belong to this network."""
    for endpoint, host_port in _pair_host_ports(pod, match):
        if host_port is not None and (not endpoint.networkNames or network in endpoint.networkNames):
            for protocol in endpoint.protocol:
                yield NetworkInfo.PortMapping(
                    host_port=host_port, container_port=endpoint.containerPort or host_port, protocol=protocol
                )


def _make_container_variables(pod: Pod, container: PodContainer) -> dict[str, str | EnvSecret]:
    """Return a container's environment variables.

    The pod's `environment` overrides Marathon's own variables, and the container's `environment` overrides both.
    """
    resources = container.resources
    return {
        "MARATHON_APP_ID": pod.id,
        "MARATHON_APP_VERSION": pod.version,
        "MARATHON_CONTAINER_ID": container.name,
        "MARATHON_CONTAINER_RESOURCE_CPUS": str(float(resources.cpus)),
        "MARATHON_CONTAINER_RESOURCE_MEM": str(float(resources.mem)),
        "MARATHON_CONTAINER_RESOURCE_DISK": str(float(resources.disk)),
        "MARATHON_CONTAINER_RESOURCE_GPUS": str(resources.gpus),
        **make_label_variables({**pod.labels, **container.labels}),
        **pod.environment,
        **container.environment,
    }


def _make_endpoint_variables(endpoint: PodEndpoint, host_port: int | None) -> dict[str, str]:
    """Return the environment variables with an endpoint's port numbers, such as `EP_HOST_WEB` for the endpoint `web`.

    Every container of the pod gets these variables.
    """
    name = re.sub(r"[^A-Z0-9_]", "_", endpoint.name.upper())
    ports = {"EP_HOST": host_port, "EP_CONTAINER": endpoint.containerPort or host_port, "ENDPOINT": host_port}
    return {f"{prefix}_{name}": str(port) for prefix, port in ports.items() if port is not None}


def _make_command(container: PodContainer, variables: Environment, user: str | None) -> CommandInfo:
    """Return a container's command, with its artifacts, environment and user."""
    command = make_command_info(container.exec.command) if container.exec else CommandInfo(shell=False)
    if container.image is not None and container.exec is not None and not container.exec.overrideEntrypoint:
        # In Mesos, a command's `value` names the program and replaces the image's entrypoint. Drop the value, so that
        # the command's arguments are passed to the entrypoint. A shell command is the exception: its `value` is the
        # script, and Mesos runs it with a shell instead of the entrypoint.
        command = _replace(command, value=command.value if command.shell else None)
    return _replace(
        command,
        uris=make_uris(container.artifacts),
        environment=variables,
        user=user,
    )


def _make_container_info(pod: Pod, container: PodContainer, secrets: SecretValues) -> ContainerInfo:
    """Return the `ContainerInfo` of one of the pod's containers, with its volume mounts and its image."""
    pod_volumes = {volume.name: volume for volume in pod.volumes}
    volumes = []
    for mount in container.volumeMounts:
        volume = pod_volumes[mount.name]
        mode = Volume.Mode.RO if mount.readOnly else Volume.Mode.RW
        if volume.secret is not None and volume.secret in secrets:
            volumes.append(make_secret_volume(mount.mountPath, secrets[volume.secret]))
            continue
        if volume.host is not None:
            volumes.append(Volume(mode=mode, container_path=mount.mountPath, host_path=volume.host))
            continue
        # Any other volume is a folder in the executor's sandbox, which all containers can mount.
        path = volume.name if volume.persistent else f"{_EPHEMERAL_VOLUMES_FOLDER}/{volume.name}"
        parent = _Source.SandboxPath(path, _Source.SandboxPath.Type.PARENT)
        source = _Source(type=_Source.Type.SANDBOX_PATH, sandbox_path=parent)
        volumes.append(Volume(mode=mode, container_path=mount.mountPath, source=source))

    image = container.image
    mesos_image = None
    if image is not None and image.kind == "DOCKER":
        mesos_image = Image(type=Image.Type.DOCKER, docker=Image.Docker(image.id), cached=not image.forcePull)
    elif image is not None:
        appc = Image.Appc(name=image.id, labels=make_labels(image.labels))
        mesos_image = Image(type=Image.Type.APPC, appc=appc, cached=not image.forcePull)

    return ContainerInfo(
        type=ContainerInfo.Type.MESOS,
        volumes=tuple(volumes),
        mesos=ContainerInfo.MesosInfo(mesos_image) if mesos_image else None,
        # Mesos accepts resource limits only from tasks that have their own cgroups. All tasks of a group must have the
        # same `share_cgroups`. So if any container has limits, every container of the pod gets its own cgroups.
        linux_info=LinuxInfo(share_cgroups=False) if any(member.resourceLimits for member in pod.containers) else None,
    )


def _make_check_labels(check: PodHealthCheck | None) -> dict[str, str]:
    """Return the task labels that configure a container's health check on its agent, such as the HTTP Host header."""
    if check is None:
        return {}
    return make_check_labels(check.http.host if check.http else None)


def _make_health_check(check: PodHealthCheck, container_ports: _HostPorts) -> tasks.HealthCheck:
    """Return a container's health check. The Mesos agent runs the check inside the container's network."""
    ports = {endpoint.name: endpoint.containerPort or host_port or 0 for endpoint, host_port in container_ports}

    kind = tasks.HealthCheck.Type.COMMAND
    http = tcp = command = None
    if check.http:
        kind = tasks.HealthCheck.Type.HTTP
        scheme = (check.http.scheme or "HTTP").lower()
        http = tasks.HealthCheck.HTTPCheckInfo(
            port=ports[check.http.endpoint], scheme=scheme, path=check.http.path or "/"
        )
    elif check.tcp:
        kind = tasks.HealthCheck.Type.TCP
        tcp = tasks.HealthCheck.TCPCheckInfo(port=ports[check.tcp.endpoint])
    elif check.exec:
        command = make_command_info(check.exec.command)

    return tasks.HealthCheck(
        type=kind,
        http=http,
        tcp=tcp,
        command=command,
        delay_seconds=float(check.delaySeconds),
        interval_seconds=float(check.intervalSeconds),
        timeout_seconds=float(check.timeoutSeconds),
        consecutive_failures=check.maxConsecutiveFailures or ENDLESS_FAILURES,
        grace_period_seconds=float(check.gracePeriodSeconds),
    )


def _make_discovery_info(pod: Pod, container_ports: _HostPorts) -> DiscoveryInfo:
    """Return a container's ports for service discovery: each endpoint's host port, or else its container port."""
    ports = []
    for endpoint, host_port in container_ports:
        scope = {}
        if pod.networks[0].mode != "host":
            scope = {"network-scope": "host" if host_port is not None else "container"}
        number = host_port if host_port is not None else endpoint.containerPort or 0
        for protocol in endpoint.protocol:
            labels = make_labels({**endpoint.labels, **scope})
            ports.append(Port(number=number, name=endpoint.name, protocol=protocol, labels=labels))

    visibility = DiscoveryInfo.Visibility.FRAMEWORK
    return DiscoveryInfo(visibility=visibility, name=to_dotted_name(pod.id), ports=Ports(tuple(ports)))
