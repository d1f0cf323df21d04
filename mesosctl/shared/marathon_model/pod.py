"""The definition of a Marathon pod, as it is stored, with all defaults filled in.

A pod is a set of containers that run together on one agent, and share networks and volumes. `Pod` is the top-level
struct, and the other structs are its parts. As for apps (see `app.py`), fields have their JSON names from Marathon 1.5,
ids are absolute, and memory and disk are in megabytes. Marathon's API writes two things differently for pods than for
apps. A constraint is an object instead of an array, and a health check refers to its port by the endpoint's name.

Source: Marathon's RAML, docs/rest-api/public/api/v2/types/{pod,podContainer,network,resources,volumes}.raml.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from mesosctl.shared.marathon_model.app import (
    AppHealthCheck,
    AppVersionInfo,
    Constraint,
    EnvSecret,
    Fetch,
    KillSelection,
    Network,
    Operator,
    PersistentVolume,
    PortDefinition,
    PortMapping,
    PullConfig,
    ReadinessCheck,
    ResourceLimits,
    SecretSource,
    ShellCommand,
    UnreachableStrategy,
    UpgradeStrategy,
)


class PodConstraint(msgspec.Struct, frozen=True):
    """A rule that restricts where instances may run."""

    fieldName: str
    operator: Operator
    value: str | None = None


class Exec(msgspec.Struct, frozen=True):
    """The command that a container runs. `overrideEntrypoint` makes it replace the entry point of the container's
    image.
    """

    command: ShellCommand
    overrideEntrypoint: bool | None = None


class ContainerResources(msgspec.Struct, frozen=True):
    """Resources of a container."""

    cpus: float = 1.0
    mem: float = 128.0
    disk: float = 0.0
    gpus: int = 0


class ExecutorResources(msgspec.Struct, frozen=True):
    """The resources that each instance needs for its executor, in addition to the resources of its containers."""

    cpus: float = 0.1
    mem: float = 32.0
    disk: float = 10.0


class PodEndpoint(msgspec.Struct, frozen=True):
    """A port of a container."""

    name: str
    containerPort: int | None = None
    hostPort: int | None = None
    """The port on the agent. 0 means any free port, and None means that the endpoint needs no host port."""
    protocol: tuple[str, ...] = ("tcp",)
    labels: dict[str, str] = {}
    networkNames: tuple[str, ...] = ()


class PodImage(msgspec.Struct, frozen=True):
    """The image of a container."""

    kind: Literal["DOCKER", "APPC"]
    id: str
    forcePull: bool | None = None
    pullConfig: PullConfig | None = None
    labels: dict[str, str] = {}


class EndpointCheck(msgspec.Struct, frozen=True):
    """A health check that sends an HTTP request or opens a TCP connection to an endpoint."""

    endpoint: str
    path: str | None = None
    scheme: Literal["HTTP", "HTTPS"] | None = None
    host: str | None = None
    """The host name that an HTTP check sends, instead of the task's address."""


class PodExecCheck(msgspec.Struct, frozen=True):
    """A health check that runs a command in the container."""

    command: ShellCommand


class PodHealthCheck(msgspec.Struct, frozen=True):
    """The health check of a container. Exactly one of `http`, `tcp` and `exec` is set. Times are in seconds."""

    http: EndpointCheck | None = None
    tcp: EndpointCheck | None = None
    exec: PodExecCheck | None = None
    gracePeriodSeconds: int = 300
    intervalSeconds: int = 60
    maxConsecutiveFailures: int = 3
    timeoutSeconds: int = 20
    delaySeconds: int = 15


class VolumeMount(msgspec.Struct, frozen=True):
    """Where a volume of the pod is mounted in a container."""

    name: str
    mountPath: str
    readOnly: bool | None = None


class Lifecycle(msgspec.Struct, frozen=True):
    """How a container is stopped."""

    killGracePeriodSeconds: float | None = None


class PodContainer(msgspec.Struct, frozen=True):
    """A container of a pod."""

    name: str
    resources: ContainerResources = ContainerResources()
    exec: Exec | None = None
    endpoints: tuple[PodEndpoint, ...] = ()
    image: PodImage | None = None
    environment: dict[str, str | EnvSecret] = {}
    user: str | None = None
    healthCheck: PodHealthCheck | None = None
    volumeMounts: tuple[VolumeMount, ...] = ()
    artifacts: tuple[Fetch, ...] = ()
    labels: dict[str, str] = {}
    lifecycle: Lifecycle | None = None
    resourceLimits: ResourceLimits | None = None


class PodVolume(msgspec.Struct, frozen=True):
    """A volume that the containers can share.

    It is a path on the host (`host`), a `secret`, or a `persistent` volume. If none of these fields is set, the volume
    is temporary, and is deleted together with the instance.
    """

    name: str
    host: str | None = None
    secret: str | None = None
    persistent: PersistentVolume | None = None


class Scaling(msgspec.Struct, frozen=True):
    """The number of instances."""

    kind: Literal["fixed"] = "fixed"
    instances: int = 1
    maxInstances: int | None = None


class PodBackoff(msgspec.Struct, frozen=True):
    """How long Marathon waits before it starts an instance again after failures. Times are in seconds."""

    backoff: float = 1.0
    backoffFactor: float = 1.15
    maxLaunchDelay: float = 3600.0


class Placement(msgspec.Struct, frozen=True):
    """The agents that may run instances."""

    constraints: tuple[PodConstraint, ...] = ()
    acceptedResourceRoles: tuple[str, ...] = ()


class Scheduling(msgspec.Struct, frozen=True):
    """Where, when and how instances are started and replaced."""

    backoff: PodBackoff = PodBackoff()
    upgrade: UpgradeStrategy = UpgradeStrategy()
    placement: Placement = Placement()
    killSelection: KillSelection = "YOUNGEST_FIRST"
    unreachableStrategy: UnreachableStrategy | Literal["disabled"] = UnreachableStrategy()


class Pod(msgspec.Struct, frozen=True):
    """The definition of a pod."""

    id: str
    containers: tuple[PodContainer, ...]
    labels: dict[str, str] = {}
    version: str = ""
    user: str | None = None
    environment: dict[str, str | EnvSecret] = {}
    secrets: dict[str, SecretSource] = {}
    volumes: tuple[PodVolume, ...] = ()
    networks: tuple[Network, ...] = (Network(mode="host"),)
    scaling: Scaling = Scaling()
    scheduling: Scheduling = Scheduling()
    executorResources: ExecutorResources = ExecutorResources()
    versionInfo: AppVersionInfo | None = None
    """Marathon's own record of the pod's changes. It is not part of the API for pods."""

    # These properties have the names of an app's fields, so that the same code can handle apps and pods.

    @property
    def instances(self) -> int:
        return self.scaling.instances

    @property
    def upgradeStrategy(self) -> UpgradeStrategy:
        return self.scheduling.upgrade

    @property
    def unreachableStrategy(self) -> UnreachableStrategy | Literal["disabled"]:
        return self.scheduling.unreachableStrategy

    @property
    def killSelection(self) -> KillSelection:
        return self.scheduling.killSelection

    @property
    def constraints(self) -> tuple[Constraint, ...]:
        return tuple(
            Constraint(constraint.fieldName, constraint.operator, constraint.value)
            for constraint in self.scheduling.placement.constraints
        )

    @property
    def acceptedResourceRoles(self) -> tuple[str, ...]:
        return self.scheduling.placement.acceptedResourceRoles

    @property
    def backoffSeconds(self) -> float:
        return self.scheduling.backoff.backoff

    @property
    def backoffFactor(self) -> float:
        return self.scheduling.backoff.backoffFactor

    @property
    def maxLaunchDelaySeconds(self) -> float:
        return self.scheduling.backoff.maxLaunchDelay

    @property
    def gpus(self) -> int:
        return sum(container.resources.gpus for container in self.containers)

    @property
    def endpoints(self) -> tuple[PodEndpoint, ...]:
        """The endpoints of all containers, in their order."""
        return tuple(endpoint for container in self.containers for endpoint in container.endpoints)

    @property
    def ports(self) -> tuple[PortDefinition | PortMapping, ...]:
        """Always empty, because pods have endpoints instead."""
        return ()

    @property
    def host_ports(self) -> tuple[int | None, ...]:
        """The host port that each endpoint needs: a fixed port, any port (0), or no port (None)."""
        return tuple(endpoint.hostPort for endpoint in self.endpoints)

    @property
    def service_ports(self) -> tuple[int, ...]:
        return ()

    @property
    def healthChecks(self) -> tuple[AppHealthCheck, ...]:
        """Always empty. A pod's health checks belong to its containers, and the agents run them, not Marathon."""
        return ()

    @property
    def readinessChecks(self) -> tuple[ReadinessCheck, ...]:
        return ()

    @property
    def has_health_checks(self) -> bool:
        """Whether any of the containers has a health check."""
        return any(container.healthCheck for container in self.containers)

    @property
    def resident(self) -> bool:
        """Whether the pod has persistent volumes, so that each instance keeps its agent and its volumes."""
        return any(volume.persistent for volume in self.volumes)
