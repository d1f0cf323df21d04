"""Checks a parsed pod against Marathon's rules.

`validate_pod` is the entry point. Each of the other functions checks one part of the pod, and yields a `Violation` with
the field's path and a message for each broken rule. The rules and paths come from Marathon's RAML
(types/{pod,podContainer,network,resources}.raml) and its docs/pods.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.field_table import REGISTRY_CREDENTIALS
from mesosctl.shared.marathon_model.pod import Pod, PodContainer, PodEndpoint, PodHealthCheck, PodVolume
from mesosctl.shared.marathon_model.validation import (
    CHECK_MINIMA,
    NAME,
    check_host_violations,
    command_violations,
    constraint_violations,
    duplicate_violations,
    environment_violations,
    fetch_violations,
    id_violations,
    limit_violations,
    name_violations,
    network_violations,
    persistent_violations,
    port_violation,
    range_violations,
    unreachable_violations,
)

_LONGEST_IDS = 202
"""The most characters that a pod's id and a container's name may have together.

A task's directory is named `<id>.instance-<UUID>.<container>.<number>`, and a directory name may have at most 255
characters.
"""


def validate_pod(pod: Pod, *, features: Collection[str] = ()) -> list[Violation]:
    """Return everything that is wrong with the pod, or an empty list if it can run.

    `features` has the values of Marathon's flag `--enable_features`.
    """
    violations = [
        *_validate_id(pod),
        *environment_violations(pod.environment, "/environment"),
        *_validate_uniqueness(pod),
        *_validate_scheduling(pod),
        *_validate_residency(pod),
        *_validate_gpus(pod, features),
        *network_violations(pod.networks, "/networks"),
    ]
    for i, volume in enumerate(pod.volumes):
        violations.extend(_validate_volume(volume, f"/volumes({i})"))
    for i, container in enumerate(pod.containers):
        violations.extend(_validate_container(pod, container, f"/containers({i})"))
    return violations


def _validate_id(pod: Pod) -> Iterator[Violation]:
    violations = list(id_violations(pod.id))
    yield from violations
    longest = max((len(container.name) for container in pod.containers), default=0)
    if not violations and len(pod.id) + longest > _LONGEST_IDS:
        yield Violation("/id", f"may have at most {_LONGEST_IDS} characters with the longest name of a container")


def _validate_residency(pod: Pod) -> Iterator[Violation]:
    """Yield the violations of the stricter scheduling rules for a pod with persistent volumes."""
    if pod.resident:
        if pod.scheduling.upgrade.maximumOverCapacity != 0:
            yield Violation("/scheduling/upgrade/maximumOverCapacity", "must be 0 for a pod with persistent volumes")
        if pod.scheduling.unreachableStrategy != "disabled":
            yield Violation("/scheduling/unreachableStrategy", "must be disabled for a pod with persistent volumes")


def _validate_gpus(pod: Pod, features: Collection[str]) -> Iterator[Violation]:
    for i, container in enumerate(pod.containers):
        if container.resources.gpus > 0 and "gpu_resources" not in features:
            path = f"/containers({i})/resources/gpus"
            yield Violation(path, "the feature gpu_resources is not enabled: see --enable_features")


def _validate_uniqueness(pod: Pod) -> Iterator[Violation]:
    """Yield a violation if the pod has no container, or if the pod uses a name or a port twice."""
    if not pod.containers:
        yield Violation("/containers", "must not be empty")

    message = "each name may be used only once"
    yield from duplicate_violations([container.name for container in pod.containers], "/containers", message)
    yield from duplicate_violations([volume.name for volume in pod.volumes], "/volumes", message)

    names = [endpoint.name for endpoint in pod.endpoints]
    yield from duplicate_violations(names, "/containers", "each endpoint name may be used only once in a pod")
    for name in ("hostPort", "containerPort"):
        ports = [port for endpoint in pod.endpoints if (port := getattr(endpoint, name))]
        yield from duplicate_violations(ports, "/containers", f"each {name} may be used only once in a pod")


def _validate_scheduling(pod: Pod) -> Iterator[Violation]:
    """Yield the violations of a pod's scaling, executor resources, backoff, strategies and constraints."""
    yield from range_violations(pod.scaling, {"instances": 0, "maxInstances": 0}, "/scaling")
    yield from range_violations(pod.executorResources, {"cpus": 0.001, "mem": 0.001, "disk": 0}, "/executorResources")

    scheduling = pod.scheduling
    minima = {"backoff": 0, "backoffFactor": 1, "maxLaunchDelay": 0}
    yield from range_violations(scheduling.backoff, minima, "/scheduling/backoff")
    for name in ("maximumOverCapacity", "minimumHealthCapacity"):
        if not 0 <= getattr(scheduling.upgrade, name) <= 1:
            yield Violation(f"/scheduling/upgrade/{name}", "must be between 0 and 1")
    for i, constraint in enumerate(scheduling.placement.constraints):
        yield from constraint_violations(constraint, f"/scheduling/placement/constraints({i})")
    yield from unreachable_violations(scheduling.unreachableStrategy, "/scheduling/unreachableStrategy")


def _validate_volume(volume: PodVolume, path: str) -> Iterator[Violation]:
    yield from name_violations(volume.name, f"{path}/name")
    if volume.host is not None and volume.persistent is not None:
        yield Violation(path, "only one of host and persistent may be given")
    if volume.host == "":
        yield Violation(f"{path}/host", "must not be empty")
    if volume.persistent is not None:
        yield from persistent_violations(volume.persistent, f"{path}/persistent")


def _validate_container(pod: Pod, container: PodContainer, path: str) -> Iterator[Violation]:
    """Yield the violations of one container, whose path in the pod is `path`."""
    if not NAME.fullmatch(container.name) or len(container.name) > 63:
        yield Violation(f"{path}/name", f"must fully match regular expression '^{NAME.pattern}$'")
    yield from range_violations(
        container.resources, {"cpus": 0.001, "mem": 0.001, "disk": 0, "gpus": 0}, f"{path}/resources"
    )
    requested = container.resources
    yield from limit_violations(container.resourceLimits, requested.cpus, requested.mem, f"{path}/resourceLimits")
    yield from environment_violations(container.environment, f"{path}/environment")
    yield from fetch_violations(container.artifacts, f"{path}/artifacts")

    if container.exec is not None:
        yield from command_violations(container.exec.command, f"{path}/exec/command")
    elif container.image is None:
        yield Violation(path, "must have an exec, an image or both")
    if container.image is not None:
        if not container.image.id:
            yield Violation(f"{path}/image/id", "must not be empty")
        if container.image.pullConfig is not None:
            yield Violation(f"{path}/image/pullConfig", REGISTRY_CREDENTIALS.message)

    for i, endpoint in enumerate(container.endpoints):
        yield from _validate_endpoint(pod, endpoint, f"{path}/endpoints({i})")
    yield from _validate_volume_mounts(pod, container, f"{path}/volumeMounts")
    if container.healthCheck is not None:
        yield from _validate_health_check(container, container.healthCheck, f"{path}/healthCheck")
    if container.lifecycle is not None:
        yield from range_violations(container.lifecycle, {"killGracePeriodSeconds": 0}, f"{path}/lifecycle")


def _validate_volume_mounts(pod: Pod, container: PodContainer, path: str) -> Iterator[Violation]:
    volumes = {volume.name for volume in pod.volumes}
    for i, mount in enumerate(container.volumeMounts):
        if mount.name not in volumes:
            yield Violation(f"{path}({i})/name", f"there is no volume {mount.name} in the pod")
        if not mount.mountPath:
            yield Violation(f"{path}({i})/mountPath", "must not be empty")


def _validate_endpoint(pod: Pod, endpoint: PodEndpoint, path: str) -> Iterator[Violation]:
    """Yield the violations of one endpoint. Which ports it must have depends on the mode of the pod's network."""
    yield from name_violations(endpoint.name, f"{path}/name")
    yield from port_violation(endpoint.containerPort, f"{path}/containerPort")
    yield from port_violation(endpoint.hostPort, f"{path}/hostPort")

    network_names = {network.name for network in pod.networks if network.mode == "container"}
    if pod.networks[0].mode == "host":
        if endpoint.hostPort is None:
            yield Violation(f"{path}/hostPort", "is required when using host-mode networking")
        if endpoint.containerPort is not None:
            yield Violation(f"{path}/containerPort", "is not allowed when using host-mode networking")
    elif endpoint.containerPort is None:
        yield Violation(f"{path}/containerPort", "is required when using container-mode networking")

    if unknown_networks := [name for name in endpoint.networkNames if name not in network_names]:
        yield Violation(f"{path}/networkNames", f"there is no network {unknown_networks[0]} in networks")
    if endpoint.hostPort is not None and len(network_names) > 1 and len(endpoint.networkNames) != 1:
        yield Violation(f"{path}/hostPort", "must be empty, or networkNames must name the one network it is for")


def _validate_health_check(container: PodContainer, check: PodHealthCheck, path: str) -> Iterator[Violation]:
    yield from range_violations(check, CHECK_MINIMA, path)
    if sum(probe is not None for probe in (check.http, check.tcp, check.exec)) != 1:
        yield Violation(path, "must have one of http, tcp and exec")

    endpoints = {endpoint.name for endpoint in container.endpoints}
    for name in ("http", "tcp"):
        probe = getattr(check, name)
        if probe is not None and probe.endpoint not in endpoints:
            yield Violation(f"{path}/{name}/endpoint", f"there is no endpoint {probe.endpoint} in the container")

    if check.http is not None:
        yield from check_host_violations(check.http.host, f"{path}/http")
    if check.exec is not None:
        yield from command_violations(check.exec.command, f"{path}/exec/command")
