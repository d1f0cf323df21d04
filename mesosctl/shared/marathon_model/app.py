"""The definition of a Marathon app, as it is stored: in one canonical form, with all defaults filled in.

`App` is the top-level struct, and the other structs are its parts. Fields have their JSON names from Marathon 1.5. Ids
are absolute (`/group/app`), times are text (`2026-01-31T12:00:00.000Z`), and memory and disk are in megabytes. None
means that a field was not given and has no default. `app_parser.py` reads what clients send, including older forms.
`output.py` writes the JSON that clients get back.

Source: Marathon's RAML, docs/rest-api/public/api/v2/types/{app,appContainer,network,healthCheck,volumes}.raml.
"""

from __future__ import annotations

from typing import Literal

import msgspec

EngineType = Literal["MESOS", "DOCKER"]
NetworkMode = Literal["host", "container", "container/bridge"]
PortProtocol = Literal["tcp", "udp", "udp,tcp", "tcp,udp"]
Operator = Literal["UNIQUE", "CLUSTER", "GROUP_BY", "LIKE", "UNLIKE", "MAX_PER", "IS"]
HealthProtocol = Literal["HTTP", "HTTPS", "TCP", "COMMAND", "MESOS_HTTP", "MESOS_HTTPS", "MESOS_TCP"]
KillSelection = Literal["YOUNGEST_FIRST", "OLDEST_FIRST"]
TaskLostBehavior = Literal["WAIT_FOREVER", "RELAUNCH_AFTER_TIMEOUT"]


class Constraint(msgspec.Struct, array_like=True, frozen=True):
    """A rule for where instances may run.

    In JSON it is an array, such as `["hostname", "UNIQUE"]` or `["rack", "LIKE", "r1"]`.
    """

    fieldName: str
    """`hostname`, `@region`, `@zone` or the name of an agent's attribute."""
    operator: Operator
    value: str | None = None


class Fetch(msgspec.Struct, frozen=True):
    """A file that the agent fetches into the sandbox."""

    uri: str
    extract: bool = True
    executable: bool = False
    cache: bool = False
    destPath: str | None = None


class SecretSource(msgspec.Struct, frozen=True):
    """Refers to a stored secret, whose name is `source`."""

    source: str


class EnvSecret(msgspec.Struct, frozen=True):
    """An environment variable that takes its value from a secret."""

    secret: str


class PortDefinition(msgspec.Struct, frozen=True):
    """A port on the host, for apps with host networking."""

    port: int = 0
    """The service port, under which load balancers offer the service. It is 0 until Marathon assigns a port.

    If the app sets `requirePorts`, the same number is also the port on the host.
    """
    labels: dict[str, str] = {}
    name: str | None = None
    protocol: PortProtocol = "tcp"


class PortMapping(msgspec.Struct, frozen=True):
    """A port inside the container, and the host port that leads to it."""

    containerPort: int = 0
    """0 means the same number as the host port."""
    hostPort: int | None = None
    """0 means any free port of the agent. None means no host port, which requires the network mode `container`."""
    labels: dict[str, str] = {}
    name: str | None = None
    protocol: PortProtocol = "tcp"
    servicePort: int = 0
    """The port under which load balancers offer this service. It is 0 until Marathon assigns a port."""
    networkNames: tuple[str, ...] = ()


class Network(msgspec.Struct, frozen=True):
    """A network that the instances join."""

    name: str | None = None
    mode: NetworkMode = "container"
    labels: dict[str, str] = {}


class DockerParameter(msgspec.Struct, frozen=True):
    """An option of `docker run`."""

    key: str
    value: str


class PullConfig(msgspec.Struct, frozen=True):
    """Refers to the secret with the credentials for the image's registry."""

    secret: str


class FormerCredential(msgspec.Struct, frozen=True):
    """Credentials for an image registry, in the form that older definitions have."""

    principal: str
    secret: str | None = None


class Docker(msgspec.Struct, frozen=True):
    """A Docker image, and options for its container."""

    image: str
    credential: FormerCredential | None = None
    pullConfig: PullConfig | None = None
    forcePullImage: bool = False
    parameters: tuple[DockerParameter, ...] = ()
    privileged: bool = False


class AppC(msgspec.Struct, frozen=True):
    """An AppC image."""

    image: str
    id: str | None = None
    labels: dict[str, str] = {}
    forcePullImage: bool = False


class PersistentVolume(msgspec.Struct, frozen=True):
    """Disk space that outlives the task."""

    size: int
    type: Literal["root", "path", "mount"] = "root"
    maxSize: int | None = None
    constraints: tuple[Constraint, ...] = ()


class ExternalVolume(msgspec.Struct, frozen=True):
    """A volume of an external provider. The size is in gigabytes."""

    name: str | None = None
    provider: str | None = None
    size: int | None = None
    options: dict[str, str] = {}


class AppVolume(msgspec.Struct, frozen=True):
    """A volume in the container: a directory of the host, a persistent or external volume, or a file with a secret."""

    containerPath: str
    mode: Literal["RO", "RW"]
    hostPath: str | None = None
    persistent: PersistentVolume | None = None
    external: ExternalVolume | None = None
    secret: str | None = None


class Container(msgspec.Struct, frozen=True):
    """The container that an instance runs in."""

    type: EngineType = "MESOS"
    docker: Docker | None = None
    appc: AppC | None = None
    volumes: tuple[AppVolume, ...] = ()
    portMappings: tuple[PortMapping, ...] | None = None
    """Only with networks of mode container or container/bridge."""


class HealthCommand(msgspec.Struct, frozen=True):
    """The shell command of a health check."""

    value: str


class AppHealthCheck(msgspec.Struct, frozen=True):
    """A check of whether an instance is healthy. Times are in seconds."""

    protocol: HealthProtocol = "HTTP"
    path: str | None = None
    portIndex: int | None = None
    port: int | None = None
    command: HealthCommand | None = None
    gracePeriodSeconds: int = 300
    intervalSeconds: int = 60
    maxConsecutiveFailures: int = 3
    timeoutSeconds: int = 20
    delaySeconds: int = 15
    ignoreHttp1xx: bool | None = None
    ipProtocol: Literal["IPv4", "IPv6"] = "IPv4"
    host: str | None = None
    """The host name that an HTTP check sends, instead of the task's address."""


class ShellCommand(msgspec.Struct, frozen=True):
    """A command: a line for the shell, or arguments."""

    shell: str | None = None
    argv: tuple[str, ...] | None = None


class HttpCheck(msgspec.Struct, frozen=True):
    """An HTTP request to `port`. If `port` is None, `portIndex` selects one of the app's ports instead."""

    portIndex: int = 0
    path: str | None = None
    scheme: Literal["HTTP", "HTTPS"] = "HTTP"
    port: int | None = None


class TcpCheck(msgspec.Struct, frozen=True):
    """A TCP connection to `port`. If `port` is None, `portIndex` selects one of the app's ports instead."""

    portIndex: int = 0
    port: int | None = None


class ExecCheck(msgspec.Struct, frozen=True):
    """A command in the container."""

    command: ShellCommand


class AppCheck(msgspec.Struct, frozen=True):
    """A check whose result the agent reports in status updates. A failure has no other effect. Times are in seconds."""

    http: HttpCheck | None = None
    tcp: TcpCheck | None = None
    exec: ExecCheck | None = None
    intervalSeconds: int = 60
    timeoutSeconds: int = 20
    delaySeconds: int = 15


class ReadinessCheck(msgspec.Struct, frozen=True):
    """A check that a new instance must pass before a deployment continues. Times are in seconds."""

    name: str = "readinessCheck"
    protocol: Literal["HTTP", "HTTPS"] = "HTTP"
    path: str = "/"
    portName: str = "http-api"
    intervalSeconds: int = 30
    timeoutSeconds: int = 10
    httpStatusCodesForReady: tuple[int, ...] = (200,)
    preserveLastResponse: bool = False
    host: str | None = None
    """The host name that an HTTP check sends, instead of the task's address."""


class UpgradeStrategy(msgspec.Struct, frozen=True):
    """Limits for replacing instances, as fractions of `instances`."""

    maximumOverCapacity: float = 1.0
    minimumHealthCapacity: float = 1.0


class UnreachableStrategy(msgspec.Struct, frozen=True):
    """How long Marathon waits before it replaces an unreachable instance, and before it removes that instance.

    `inactiveAfterSeconds` is the time until the replacement, and `expungeAfterSeconds` the time until the removal. If
    both are 0, the instance is replaced at once, but is removed only when its replacement is ready.
    """

    inactiveAfterSeconds: int = 0
    expungeAfterSeconds: int = 0


class Residency(msgspec.Struct, frozen=True):
    """What happens to instances with persistent volumes."""

    relaunchEscalationTimeoutSeconds: int = 3600
    taskLostBehavior: TaskLostBehavior = "WAIT_FOREVER"


class ResourceLimits(msgspec.Struct, frozen=True):
    """The most CPU and memory that a task may use if its agent has resources to spare.

    These limits may be higher than the app's own `cpus` and `mem`.
    """

    cpus: float | Literal["unlimited"] | None = None
    mem: float | Literal["unlimited"] | None = None

    def __bool__(self) -> bool:
        return self.cpus is not None or self.mem is not None


class AppVersionInfo(msgspec.Struct, frozen=True, omit_defaults=True):
    """The times of the app's last scaling and of its last other change, plus three internal flags."""

    lastScalingAt: str
    lastConfigChangeAt: str
    hashedName: bool = False
    """Whether the app has a long id and was created by mesosctl 0.4 or later. Not shown to clients.

    An app's id can be too long for a DNS label. mesosctl before 0.4 truncated such an id, and later releases shorten it
    with a hash. If the flag is true, the app has only the hashed name. If it is false, the app also keeps its truncated
    name.
    """
    neverRoot: bool = False
    """Whether agents must keep the tasks from running as root.

    Some user accounts may deploy apps but are not administrators. The flag is set when such an account gives a Docker
    app a volume or a `user`.
    """
    statesStrategy: bool = False
    """Whether the user wrote an `upgradeStrategy` that equals the default. Not shown to clients.

    Once defaults are filled in, only this flag tells such a strategy from an omitted strategy. Marathon keeps strictly
    to a written strategy. With an omitted strategy, it may stop an old instance to make room for the replacement.
    """


class App(msgspec.Struct, frozen=True):
    """A long-running service, of which Marathon keeps `instances` copies running."""

    id: str
    acceptedResourceRoles: tuple[str, ...] | None = None
    args: tuple[str, ...] = ()
    backoffFactor: float = 1.15
    backoffSeconds: int = 1
    check: AppCheck | None = None
    cmd: str | None = None
    constraints: tuple[Constraint, ...] = ()
    container: Container | None = None
    cpus: float = 1.0
    dependencies: tuple[str, ...] = ()
    disk: float = 0.0
    env: dict[str, str | EnvSecret] = {}
    executor: str = ""
    fetch: tuple[Fetch, ...] = ()
    healthChecks: tuple[AppHealthCheck, ...] = ()
    instances: int = 1
    labels: dict[str, str] = {}
    maxLaunchDelaySeconds: int = 3600
    mem: float = 128.0
    gpus: int = 0
    networks: tuple[Network, ...] = (Network(mode="host"),)
    portDefinitions: tuple[PortDefinition, ...] | None = None
    """Only with host networking."""
    readinessChecks: tuple[ReadinessCheck, ...] = ()
    residency: Residency | None = None
    requirePorts: bool = False
    secrets: dict[str, SecretSource] = {}
    taskKillGracePeriodSeconds: int | None = None
    tty: bool | None = None
    upgradeStrategy: UpgradeStrategy = UpgradeStrategy()
    user: str | None = None
    version: str = ""
    """Time of the last change."""
    versionInfo: AppVersionInfo | None = None
    killSelection: KillSelection = "YOUNGEST_FIRST"
    unreachableStrategy: UnreachableStrategy | Literal["disabled"] = UnreachableStrategy()
    resourceLimits: ResourceLimits | None = None

    @property
    def network(self) -> NetworkMode:
        """The mode of the app's networks. All networks of an app have the same mode."""
        return self.networks[0].mode if self.networks else "host"

    @property
    def ports(self) -> tuple[PortDefinition | PortMapping, ...]:
        """The app's port definitions or port mappings. `portIndex` and the `PORTn` variables refer to this order."""
        if self.network == "host":
            return self.portDefinitions or ()
        return (self.container.portMappings or ()) if self.container else ()

    @property
    def host_ports(self) -> tuple[int | None, ...]:
        """The host port that each of the app's ports needs: a number, 0 for any port, or None for no host port."""
        return tuple(
            (port.port if self.requirePorts else 0) if isinstance(port, PortDefinition) else port.hostPort
            for port in self.ports
        )

    @property
    def service_ports(self) -> tuple[int, ...]:
        return tuple(port.port if isinstance(port, PortDefinition) else port.servicePort for port in self.ports)

    @property
    def volumes(self) -> tuple[AppVolume, ...]:
        return self.container.volumes if self.container else ()

    @property
    def has_health_checks(self) -> bool:
        return bool(self.healthChecks)

    @property
    def resident(self) -> bool:
        """Whether each instance stays on its agent, because the app has persistent volumes or sets `residency`."""
        return self.residency is not None or any(volume.persistent for volume in self.volumes)

    @property
    def can_be_kept_from_root(self) -> bool:
        """Whether the agents could give the app's container a user other than root.

        An agent can do that only for a Docker app that neither uses the host's network nor fetches files. On the host's
        network, services of the host would see the container's user id, and could mistake it for a local account.
        Fetched files belong to an account of the host, and not to the container's user.
        """
        in_docker = self.container is not None and self.container.type == "DOCKER"
        return in_docker and self.network != "host" and not self.fetch

    @property
    def is_never_root(self) -> bool:
        return self.versionInfo is not None and self.versionInfo.neverRoot
