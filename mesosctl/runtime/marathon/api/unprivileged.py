"""Finds the fields of an app or a pod that would let its author become root on a host.

`rights.py` applies these rules to users who are not admins. The rules are an allowlist. `_ALLOWED_FIELDS` lists the
fields that such a user may set, and every other field must keep its default. So when a field is added to the
definitions, only admins can set it until it is listed here. Some allowed fields are harmless only with certain values,
and `_PrivilegeReview` checks those values.

Root inside a Docker container is harmless only if the container shares nothing with the host. So a container whose
processes can be root may not use the host's network, persistent volumes or fetched files.

The module also limits how much more memory a task may use than it requests.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath
from typing import Any, NamedTuple

import msgspec

from mesosctl.runtime.container_rights import is_harmless, is_root_inside, stays_in_sandbox
from mesosctl.runtime.marathon.task_users import NOBODY
from mesosctl.shared.marathon_model import RunSpec, Violation, app, pod
from mesosctl.shared.marathon_model.volume_changes import defined_sizes

MAX_MEMORY_FACTOR = 4
"""The highest memory limit that `resourceLimits` may set, as a multiple of the task's `mem`."""
_NEEDS_CONFINEMENT = "needs a user and the Docker parameter security-opt=no-new-privileges"
_DANGEROUS_VARIABLE = re.compile(r"LD_|MESOS_|LIBPROCESS_|GCONV_PATH|BASH_ENV|PYTHON(?!UNBUFFERED$)")
"""Matches environment variables that change the behaviour of the dynamic loader, a shell or the executor."""
_HARMLESS_NETWORK = re.compile(r"(?!host$|[0-9a-f]+$)[\w.-]+")
"""Matches a plain network name.

The pattern excludes `host`, `container:NAME` and hexadecimal ids, because Docker could resolve each of these to the
host's network.
"""
_REMOTE_SCHEMES = ("http://", "https://", "ftp://")
_NEEDS_ADMIN = "needs an admin"

_CHECK_TIMES = "delaySeconds intervalSeconds timeoutSeconds"
_HEALTH_TIMES = f"{_CHECK_TIMES} gracePeriodSeconds maxConsecutiveFailures"
_ALLOWED_FIELDS: dict[type, str] = {
    app.App: "id acceptedResourceRoles args backoffFactor backoffSeconds check cmd constraints container cpus "
    "dependencies disk env fetch gpus healthChecks instances killSelection labels maxLaunchDelaySeconds mem networks "
    "portDefinitions readinessChecks requirePorts residency taskKillGracePeriodSeconds tty unreachableStrategy "
    "resourceLimits secrets upgradeStrategy user version versionInfo",
    app.AppCheck: f"http tcp exec {_CHECK_TIMES}",
    app.AppHealthCheck: f"protocol host path portIndex port command ignoreHttp1xx ipProtocol {_HEALTH_TIMES}",
    app.AppVersionInfo: "lastScalingAt lastConfigChangeAt hashedName neverRoot statesStrategy",
    app.AppVolume: "containerPath hostPath mode persistent secret",
    app.Constraint: "fieldName operator value",
    app.Container: "type docker volumes portMappings",
    app.Docker: "image forcePullImage parameters",
    app.DockerParameter: "key value",
    app.EnvSecret: "secret",
    app.ExecCheck: "command",
    app.Fetch: "uri extract executable cache destPath",
    app.HealthCommand: "value",
    app.HttpCheck: "port portIndex path scheme",
    app.Network: "name mode labels",
    app.PersistentVolume: "size type maxSize constraints",
    app.PortDefinition: "port labels name protocol",
    app.PortMapping: "containerPort hostPort labels name protocol servicePort networkNames",
    app.ReadinessCheck: "name protocol path portName intervalSeconds timeoutSeconds httpStatusCodesForReady "
    "preserveLastResponse host",
    app.Residency: "relaunchEscalationTimeoutSeconds taskLostBehavior",
    app.ResourceLimits: "cpus mem",
    app.SecretSource: "source",
    app.ShellCommand: "shell argv",
    app.TcpCheck: "port portIndex",
    app.UnreachableStrategy: "inactiveAfterSeconds expungeAfterSeconds",
    app.UpgradeStrategy: "maximumOverCapacity minimumHealthCapacity",
    pod.ContainerResources: "cpus mem disk gpus",
    pod.EndpointCheck: "endpoint host path scheme",
    pod.Exec: "command overrideEntrypoint",
    pod.ExecutorResources: "cpus mem disk",
    pod.Lifecycle: "killGracePeriodSeconds",
    pod.Placement: "constraints acceptedResourceRoles",
    pod.Pod: "id containers labels version user environment volumes networks scaling scheduling executorResources "
    "secrets versionInfo",
    pod.PodBackoff: "backoff backoffFactor maxLaunchDelay",
    pod.PodConstraint: "fieldName operator value",
    pod.PodContainer: "name resources exec endpoints environment user healthCheck volumeMounts artifacts labels "
    "lifecycle resourceLimits",
    pod.PodEndpoint: "name containerPort hostPort protocol labels networkNames",
    pod.PodExecCheck: "command",
    pod.PodHealthCheck: f"http tcp exec {_HEALTH_TIMES}",
    pod.PodVolume: "name persistent secret",
    pod.Scaling: "kind instances maxInstances",
    pod.Scheduling: "backoff upgrade placement killSelection unreachableStrategy",
    pod.VolumeMount: "name mountPath readOnly",
}
"""The fields of each struct that a user who is not an admin may set, separated by spaces.

The commands of checks are harmless, because they run as the task's user or inside its container.
"""


def find_privileged_fields(
    spec: RunSpec, task_user: str | None, accounts: Sequence[str | None] = ()
) -> list[Violation]:
    """Return a violation for each field of the definition that could make its author root.

    `task_user` is the Unix account that the tasks get by default. `accounts` are the accounts that the tasks may run
    as. If `accounts` is empty, they may run as `task_user` or `nobody`.
    """
    return list(_PrivilegeReview(spec, task_user, accounts or (task_user, NOBODY)).find_violations(spec, ""))


class _MemoryLimit(NamedTuple):
    """How much memory a task requests, and the most that it could use (`ceiling`), both in MB.

    `field` is the path of the field that sets the ceiling.
    """

    field: str
    request: float
    ceiling: float


def find_excessive_memory(old: RunSpec | None, new: RunSpec) -> Iterator[Violation]:
    """Yield a violation for each task that could use far more memory than it requests.

    If the stored definition `old` already has an excessive limit, the user may keep that limit or lower it.
    """
    tolerated_ceiling = max((memory.ceiling for memory in _find_high_limits(old)), default=0.0) if old else 0.0
    for memory in _find_high_limits(new):
        if memory.ceiling > tolerated_ceiling:
            fix = "set it to the MB that the task needs" if memory.request < 1 else "raise mem instead"
            rule = "no limit on memory" if memory.ceiling == math.inf else f"more than {MAX_MEMORY_FACTOR} times mem"
            yield Violation(memory.field, f"{rule} {_NEEDS_ADMIN}", fix=fix)


def _find_high_limits(spec: RunSpec) -> Iterator[_MemoryLimit]:
    """Yield the memory limit of each task that is unlimited, or may use over `MAX_MEMORY_FACTOR` times its `mem`."""
    if isinstance(spec, app.App):
        tasks = [("", spec.mem, spec.resourceLimits)]
        if spec.mem < 1:  # to Docker, 0 means unlimited
            yield _MemoryLimit("/mem", spec.mem, math.inf)
    else:
        numbered = enumerate(spec.containers)
        tasks = [(f"/containers({index})", part.resources.mem, part.resourceLimits) for index, part in numbered]

    for path, request, limits in tasks:
        limit = limits.mem if limits else None
        ceiling = math.inf if limit == "unlimited" else float(limit or request)
        if ceiling > MAX_MEMORY_FACTOR * request:
            yield _MemoryLimit(f"{path}/resourceLimits/mem", request, ceiling)


class _PrivilegeReview:
    """Walks through one definition, and finds the fields that are not allowed or have a dangerous value.

    The `_check_…` methods yield pairs of a field's name and the problem with it.
    """

    def __init__(self, spec: RunSpec, task_user: str | None, accounts: Sequence[str | None]) -> None:
        self._spec = spec
        # Root is never an allowed account, not even if it is the default.
        self._task_user = None if task_user == "root" else task_user
        self._accounts = dict.fromkeys(name for name in accounts if name and name != "root")

        container = spec.container if isinstance(spec, app.App) else None
        docker = container.docker if container and container.type == "DOCKER" else None
        self._in_docker = docker is not None
        parameters = [(parameter.key, parameter.value) for parameter in docker.parameters] if docker else []
        self._is_marked_never_root = isinstance(spec, app.App) and spec.is_never_root and spec.can_be_kept_from_root
        """Whether Marathon has marked the app as never running as root. The agent then picks the container's user."""
        self._can_be_root_inside = (
            self._in_docker and not self._is_marked_never_root and is_root_inside(bool(spec.user), parameters)
        )
        """Whether a process in the app's Docker container is root, or can become root."""

    def find_violations(self, value: object, path: str) -> Iterator[Violation]:
        """Yield the violations in a value and in everything nested in it. `path` is its place in the definition."""
        if isinstance(value, tuple):
            for index, item in enumerate(value):
                yield from self.find_violations(item, f"{path}({index})")
        elif isinstance(value, dict):
            for key, item in value.items():
                yield from self.find_violations(item, f"{path}({key})")
        elif isinstance(value, msgspec.Struct):
            yield from (Violation(f"{path}/{name}", problem) for name, problem in self._check_values(value))

            allowed_fields = _ALLOWED_FIELDS.get(type(value), "").split()
            for name in value.__struct_fields__:
                item = getattr(value, name)
                if name in allowed_fields:
                    yield from self.find_violations(item, f"{path}/{name}")
                # `//cmd` is Marathon's other name for the default executor.
                elif item != _get_field_default(type(value), name) and (name, item) != ("executor", "//cmd"):
                    yield Violation(f"{path}/{name}", _NEEDS_ADMIN)

    def _check_values(self, part: msgspec.Struct) -> Iterator[tuple[str, str]]:
        """Check the values of one struct's allowed fields, without descending into nested structs."""
        match part:
            case app.App():
                return self._check_app(part)
            case pod.Pod():
                return self._check_pod(part)
            case pod.PodContainer():
                return self._check_pod_container(part)
            case _:
                return self._check_nested_part(part)

    def _check_app(self, spec: app.App) -> Iterator[tuple[str, str]]:
        """Check an app's user, its environment variables and its use of the host's network."""
        if self._is_marked_never_root:
            if (spec.user or "").partition(":")[0] in ("root", "0"):
                yield "user", f"root {_NEEDS_ADMIN}; use one of the image's accounts, or UID:GID"
        elif spec.user or not self._in_docker:
            yield from self._check_user(spec.user or self._task_user)

        if not self._in_docker:
            yield from _check_variables("env", spec.env)
        if self._can_be_root_inside and spec.network == "host":
            yield "networks", f"the host's network {_NEEDS_CONFINEMENT}; or use container/bridge"

    def _check_pod(self, spec: pod.Pod) -> Iterator[tuple[str, str]]:
        # A container without a user of its own inherits the pod's user, and `_check_pod_container` then checks that
        # user. So check the pod's user here only if no container inherits it. Otherwise the problem would be reported
        # twice.
        if spec.user and all(container.user for container in spec.containers):
            yield from self._check_user(spec.user)
        yield from _check_variables("environment", spec.environment)

    def _check_pod_container(self, container: pod.PodContainer) -> Iterator[tuple[str, str]]:
        yield from self._check_user(container.user or self._spec.user or self._task_user)
        yield from _check_variables("environment", container.environment)

    def _check_nested_part(self, part: msgspec.Struct) -> Iterator[tuple[str, str]]:
        """Check a smaller part of a definition, such as a Docker parameter, a volume, a URI to fetch or a network."""
        match part:
            case app.Container() if part.docker and not self._in_docker:
                yield "type", "must be DOCKER for an image"
            case app.DockerParameter() if not is_harmless(part.key, part.value):
                yield "key", f"{part.key} {_NEEDS_ADMIN}"
            case app.AppVolume(hostPath=str(path)) if not (self._is_own_volume(path) or self._is_volume_alias(part)):
                yield "hostPath", f"{_NEEDS_ADMIN}, unless it names a persistent volume of this Docker app"
            case app.AppVolume() if part.persistent and self._can_be_root_inside:
                yield (
                    "persistent",
                    "needs a user other than root" if self._can_be_kept_from_root() else _NEEDS_CONFINEMENT,
                )
            case app.Fetch() if not part.uri.startswith(_REMOTE_SCHEMES):
                yield "uri", f"must begin with one of {', '.join(_REMOTE_SCHEMES)}"
            case app.Fetch() if self._can_be_root_inside:
                yield "uri", _NEEDS_CONFINEMENT
            case app.Network(name=str(name)) if not _HARMLESS_NETWORK.fullmatch(name):
                yield "name", _NEEDS_ADMIN
            # A mount path with a slash could point into another volume. A task can create symbolic links there, and the
            # agent would follow them. Mounts of secrets are exempt, because ordinary validation already keeps them out
            # of other volumes.
            case pod.VolumeMount() if "/" in part.mountPath and not self._is_secret(part):
                yield "mountPath", "must be a name in the sandbox, without a slash"

    def _can_be_kept_from_root(self) -> bool:
        return isinstance(self._spec, app.App) and self._spec.can_be_kept_from_root

    def _is_own_volume(self, host_path: str) -> bool:
        """Whether a mount's source is a persistent volume of the same app, or a directory inside such a volume."""
        volumes = self._spec.volumes if isinstance(self._spec, app.App) and self._in_docker else ()
        # In the sandbox, a persistent volume is a directory with the name of its `containerPath`. `host_path` must
        # begin with such a name.
        names = [(volume.containerPath,) for volume in volumes if volume.persistent]
        first_component = PurePosixPath(host_path).parts[:1]
        return stays_in_sandbox(host_path) and first_component in names

    def _is_volume_alias(self, mount: app.AppVolume) -> bool:
        """Return whether a mount only gives a whole persistent volume a second name in the sandbox.

        The agent implements such a mount as a symbolic link.
        """
        is_name = "/" not in mount.containerPath and mount.containerPath not in (".", "..")
        # The keys of `defined_sizes` are the names of the app's persistent volumes.
        return is_name and mount.mode == "RW" and mount.hostPath in defined_sizes(self._spec)

    def _is_secret(self, mount: pod.VolumeMount) -> bool:
        volumes = self._spec.volumes if isinstance(self._spec, pod.Pod) else ()
        return any(volume.name == mount.name and volume.secret for volume in volumes)

    def _check_user(self, user: str | None) -> Iterator[tuple[str, str]]:
        if user not in self._accounts:
            yield "user", f"must be {' or '.join(self._accounts)}{'' if user else ': the default is root'}"


def _check_variables(field: str, variables: dict[str, Any]) -> Iterator[tuple[str, str]]:
    for name in filter(_DANGEROUS_VARIABLE.match, variables):
        yield f"{field}({name})", f"{_NEEDS_ADMIN}; set it in the command instead"


def _get_field_default(struct: type[msgspec.Struct], name: str) -> object:
    """Return the default value of a struct's field, or `msgspec.NODEFAULT` if it has none."""
    # msgspec lists defaults only for the last fields, so the two tuples are matched from their ends.
    defaults = dict(zip(struct.__struct_fields__[::-1], struct.__struct_defaults__[::-1], strict=False))
    default = defaults.get(name, msgspec.NODEFAULT)
    return default.factory() if hasattr(default, "factory") else default
