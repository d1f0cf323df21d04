"""Tables that say how Marathon treats each field of an app, a pod or a group, and which size limits apply.

Each field has one of five "treatments": it is implemented, read-only, ignored for a stated reason, refused, or
restricted to Marathon's own Mesos role. So no field is accepted and then silently dropped. The tables cover the fields
of Marathon 1.5 to 1.11. The module `admission` applies the tables. What each implemented field means is described in
`mesosctl.apps.definitions.reference`, which the servers do not load.

The size limits are in the second half of the file. They also cover jobs.

A field is given by its path, with dots between the levels. A path has no list indexes: `container.volumes.mode` is the
`mode` of every item in the list `volumes`. `*` stands for a name that the user chooses. A treatment other than
`Implemented` also applies to all fields below that path.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from mesosctl.shared.limits import InputLimit, LimitUnit

Kind = Literal["app", "pod", "group"]


@dataclass(frozen=True, slots=True)
class Implemented:
    """A field that Marathon supports."""

    becomes: str = ""
    """For a field of older Marathon releases: the path of the current field that it is converted to."""


@dataclass(frozen=True, slots=True)
class ReadOnly:
    """A field that Marathon adds when it shows a definition."""


@dataclass(frozen=True, slots=True)
class Ignored:
    """A field that is accepted but has no effect."""

    reason: str
    """Why it is harmless to ignore the field."""


@dataclass(frozen=True, slots=True)
class RefusedField:
    """An unsupported field. A definition is refused unless the field is empty or false."""

    message: str
    """The error message, which says what is not supported and what to do instead."""
    works_on_apache_mesos: bool = False
    """Whether the field is supported when Marathon runs on Apache Mesos instead of mesosctl's own Mesos."""


@dataclass(frozen=True, slots=True)
class OwnRole:
    """A field that names a Mesos role. It is refused unless the role is Marathon's own or `*`."""


Treatment = Implemented | ReadOnly | Ignored | RefusedField | OwnRole
Table = dict[str, Treatment]
"""The treatment of each field, by its path."""


def _mark_implemented(names: str, below: str = "") -> Table:
    """Return an `Implemented` entry for each of the space-separated `names`. `below` is the path of their parent."""
    return {f"{below}.{name}" if below else name: Implemented() for name in names.split()}


def _mark_legacy(names: str, below: str, becomes: str) -> Table:
    """Return entries for the space-separated `names`, which older Marathon releases had under the path `below`.

    These fields are converted to fields of the same names under the path `becomes`.
    """
    return {f"{below}.{name}": Implemented(becomes=f"{becomes}.{name}") for name in names.split()}


# Treatments that several fields share. Their texts appear on the reference page or in error messages.
REGISTRY_CREDENTIALS = RefusedField(
    "logins in definitions are not supported; put the registry's into the inventory's docker.logins"
)
_LINUX_INFO = RefusedField(
    "seccomp profiles and IPC modes are not supported; use an app of type DOCKER with the parameters security-opt, ipc "
    "and shm-size"
)
_STORAGE_PROFILE = RefusedField("storage profiles are not supported; choose the disk with type and constraints")

# Lists of field names that occur in several places, separated by spaces.
_PERSISTENT = "type size maxSize constraints"
_MAPPING = "containerPort hostPort labels.* name protocol servicePort networkNames"
_FETCH = "uri extract executable cache destPath"
_TIMES = "intervalSeconds timeoutSeconds delaySeconds"
_HEALTH = f"gracePeriodSeconds maxConsecutiveFailures {_TIMES}"
_UPGRADE = "minimumHealthCapacity maximumOverCapacity"
_UNREACHABLE = "inactiveAfterSeconds expungeAfterSeconds"

APP: Table = {
    **_mark_implemented("id cmd args user executor tty instances cpus mem disk labels.* env.* dependencies"),
    **_mark_implemented("acceptedResourceRoles constraints killSelection taskKillGracePeriodSeconds"),
    **_mark_implemented("backoffSeconds backoffFactor"),
    **_mark_implemented(_UPGRADE, "upgradeStrategy"),
    **_mark_implemented(_UNREACHABLE, "unreachableStrategy"),
    **_mark_implemented(_FETCH, "fetch"),
    **_mark_implemented("name mode labels.*", "networks"),
    **_mark_implemented("port name protocol labels.*", "portDefinitions"),
    **_mark_implemented(_MAPPING, "container.portMappings"),
    **_mark_implemented("image forcePullImage privileged parameters.key parameters.value", "container.docker"),
    **_mark_implemented("containerPath hostPath mode", "container.volumes"),
    **_mark_implemented(_PERSISTENT, "container.volumes.persistent"),
    **_mark_implemented(
        f"protocol path port portIndex command.value ignoreHttp1xx ipProtocol {_HEALTH}", "healthChecks"
    ),
    **_mark_implemented(f"http.port http.portIndex http.path tcp.port tcp.portIndex {_TIMES}", "check"),
    **_mark_implemented("shell argv", "check.exec.command"),
    **_mark_implemented("name protocol path portName intervalSeconds timeoutSeconds", "readinessChecks"),
    **_mark_implemented("httpStatusCodesForReady preserveLastResponse", "readinessChecks"),
    **_mark_implemented("healthChecks.host readinessChecks.host check.http.scheme container.type"),
    **_mark_implemented("gpus maxLaunchDelaySeconds requirePorts resourceLimits.cpus resourceLimits.mem version"),
    # Fields of older Marathon releases, which are converted to their current form.
    "uris": Implemented(becomes="fetch"),
    "ports": Implemented(becomes="portDefinitions"),
    "container.docker.network": Implemented(becomes="networks.mode"),
    **_mark_legacy(_MAPPING, "container.docker.portMappings", "container.portMappings"),
    "ipAddress.networkName": Implemented(becomes="networks.name"),
    **_mark_legacy("labels.*", "ipAddress", "networks"),
    "ipAddress.discovery.ports.number": Implemented(becomes="container.portMappings.containerPort"),
    **_mark_legacy("name protocol labels.*", "ipAddress.discovery.ports", "container.portMappings"),
    # Fields that are read-only, ignored or refused, and the fields for secrets.
    **dict.fromkeys(("versionInfo", "deployments", "readinessCheckResults", "lastTaskFailure"), ReadOnly()),
    **dict.fromkeys(("tasks", "tasksStaged", "tasksRunning", "tasksHealthy", "tasksUnhealthy"), ReadOnly()),
    **dict.fromkeys(("taskStats", "tasksStats", "diagnosis"), ReadOnly()),
    "residency": Ignored("Marathon deprecated it. An app with a persistent volume always waits for its agent."),
    "role": OwnRole(),
    **_mark_implemented("secrets.* secrets.*.source env.*.secret container.volumes.secret"),
    "container.docker.pullConfig": REGISTRY_CREDENTIALS,
    "container.docker.credential": REGISTRY_CREDENTIALS,
    "container.linuxInfo": _LINUX_INFO,
    "container.volumes.persistent.profileName": _STORAGE_PROFILE,
    "container.volumes.external": RefusedField(
        "external volumes are not supported; use a persistent volume, or mount it on the agents and use hostPath"
    ),
    "container.appc": RefusedField("AppC images are not supported; use a Docker image", works_on_apache_mesos=True),
    "executorResources": RefusedField(
        "resources for an app's executor are not supported; add them to cpus, mem and disk"
    ),
    "ipAddress.groups": RefusedField("network groups are not supported; remove them, and use a firewall"),
    "storeUrls": RefusedField("the artifact store is not supported; use fetch"),
}

POD: Table = {
    **_mark_implemented("id user labels.* environment.* scaling.kind scaling.instances"),
    **_mark_implemented("cpus mem disk", "executorResources"),
    **_mark_implemented("name mode labels.*", "networks"),
    **_mark_implemented("name host", "volumes"),
    **_mark_implemented(_PERSISTENT, "volumes.persistent"),
    **_mark_implemented("backoff backoffFactor maxLaunchDelay", "scheduling.backoff"),
    **_mark_implemented(_UPGRADE, "scheduling.upgrade"),
    **_mark_implemented(_UNREACHABLE, "scheduling.unreachableStrategy"),
    **_mark_implemented("killSelection placement.acceptedResourceRoles", "scheduling"),
    **_mark_implemented("fieldName operator value", "scheduling.placement.constraints"),
    **_mark_implemented("name user labels.* environment.* lifecycle.killGracePeriodSeconds", "containers"),
    **_mark_implemented("command.shell command.argv overrideEntrypoint", "containers.exec"),
    **_mark_implemented("cpus mem disk", "containers.resources"),
    **_mark_implemented("name containerPort hostPort protocol labels.* networkNames", "containers.endpoints"),
    **_mark_implemented(
        f"http.endpoint http.host http.path http.scheme tcp.endpoint {_HEALTH}", "containers.healthCheck"
    ),
    **_mark_implemented("shell argv", "containers.healthCheck.exec.command"),
    **_mark_implemented("name mountPath readOnly", "containers.volumeMounts"),
    **_mark_implemented(_FETCH, "containers.artifacts"),
    **_mark_implemented("resources.gpus resourceLimits.cpus resourceLimits.mem", "containers"),
    **dict.fromkeys(("version", "versionInfo"), ReadOnly()),
    "legacySharedCgroups": Ignored(
        "Containers share their pod's resources, as this field asks, unless one has `resourceLimits`."
    ),
    **dict.fromkeys(
        ("containers.healthCheck.tcp.host", "containers.healthCheck.tcp.path", "containers.healthCheck.tcp.scheme"),
        Ignored("A TCP check sends no request."),
    ),
    "scaling.maxInstances": Ignored("Marathon never scaled a pod by itself, and later releases removed it."),
    "role": OwnRole(),
    **_mark_implemented("secrets.* secrets.*.source volumes.secret"),
    **_mark_implemented("environment.*.secret containers.environment.*.secret"),
    "volumes.persistent.profileName": _STORAGE_PROFILE,
    "linuxInfo": _LINUX_INFO,
    "containers.linuxInfo": _LINUX_INFO,
    "containers.image": RefusedField(
        "images in pods are not supported; run the image as an app, or fetch the program with artifacts",
        works_on_apache_mesos=True,
    ),
    "containers.check": RefusedField("checks of a pod's containers are not supported; use healthCheck"),
    "containers.tty": RefusedField("terminals in pods are not supported; remove it, or use an app"),
}

GROUP: Table = {
    **_mark_implemented("id apps groups pods dependencies scaleBy version"),
    "enforceRole": RefusedField(
        "roles of groups are not supported; set it to false, or run one Marathon for each role"
    ),
}

TABLES: dict[Kind, Table] = {"app": APP, "pod": POD, "group": GROUP}

INACTIVE_JOB_FIELDS: Table = {
    **dict.fromkeys(("activeRuns", "history", "historySummary", "nextRunAt", "schedules.nextRunAt"), ReadOnly()),
    "dependencies": RefusedField("dependencies between jobs are not supported; run the steps in one command"),
}
"""The fields of Metronome's jobs that have no effect here. A job's implemented fields are those of `JobSpec`."""


# Size limits. The module `validation_limits` applies them, and docs/reference/limits.md is generated from them.

# The arguments of `InputLimit` are the name in Marathon's `--limits`, the default, the unit, and what is limited.
INSTANCES = InputLimit("instances", 10_000, LimitUnit.INSTANCES, "Instances of an app or a pod.")
PORTS = InputLimit("ports", 256, LimitUnit.ITEMS, "Ports of an app, or of all containers of a pod.")
CONTAINERS = InputLimit("containers", 32, LimitUnit.ITEMS, "Containers of a pod.")
HEALTH_CHECKS = InputLimit("health_checks", 16, LimitUnit.ITEMS, "Health checks of an app.")
CHECK_TIMEOUT = InputLimit("check_timeout", 600, LimitUnit.SECONDS, "Timeout of an app's health or readiness check.")
CONSTRAINTS = InputLimit("constraints", 32, LimitUnit.ITEMS, "Constraints of a definition, or of a volume.")
VOLUMES = InputLimit("volumes", 100, LimitUnit.ITEMS, "Volumes, or mounts of a container.")
FETCHES = InputLimit("fetches", 100, LimitUnit.ITEMS, "Files that a task fetches.")
VARIABLES = InputLimit("variables", 2000, LimitUnit.ITEMS, "Variables in one place.")
LIST_LENGTH = InputLimit("list_length", 1000, LimitUnit.ITEMS, "Labels, arguments, dependencies and every other list.")
NAME_LENGTH = InputLimit("name_length", 1024, LimitUnit.CHARACTERS, "A name, also that of a label or a variable.")
PATH_LENGTH = InputLimit("path_length", 4096, LimitUnit.CHARACTERS, "A path or a URL.")
PATTERN_LENGTH = InputLimit("pattern_length", 4096, LimitUnit.CHARACTERS, "The value of a constraint.")
TEXT_LENGTH = InputLimit("text_length", 2**17, LimitUnit.CHARACTERS, "A command, an argument or a value.")

DEFINITION_SIZE = InputLimit(
    "definition_size",
    2**20,
    LimitUnit.BYTES,
    "An app, a pod or a job, as JSON. The variables and labels of a pod count for each container.",
)
VOLUME_NAME = InputLimit(
    "volume_name",
    218,
    LimitUnit.BYTES,
    "The id and the name of a persistent volume together. With a UUID they name its directory.",
    is_fixed=True,
)
REQUEST_VALUES = InputLimit(
    "request_values",
    1_000_000,
    LimitUnit.ITEMS,
    "Values in the JSON of one request.",
)
CHANGE_SIZE = InputLimit(
    "change_size", 1000, LimitUnit.ITEMS, "Apps and pods that one request creates or changes. Groups count separately."
)
TOTAL_APPS = InputLimit("total_apps", 20_000, LimitUnit.ITEMS, "All apps and pods.")
TOTAL_GROUPS = InputLimit("total_groups", 20_000, LimitUnit.ITEMS, "All groups.")
TOTAL_INSTANCES = InputLimit("total_instances", 100_000, LimitUnit.INSTANCES, "Instances of all apps and pods.")
TOTAL_DEPENDENCIES = InputLimit(
    "total_dependencies", 100_000, LimitUnit.ITEMS, "Pairs of apps of which one waits for the other, also by groups."
)
SHORTEST_PATTERN = 32
"""`TOTAL_PATTERNS` counts every regular expression as at least this many characters.

Even a very short expression costs some time and memory to compile.
"""
TOTAL_PATTERNS = InputLimit(
    "total_patterns",
    100_000,
    LimitUnit.CHARACTERS,
    "The different regular expressions of all apps and pods, and those of all jobs. "
    f"Each counts as at least {SHORTEST_PATTERN} characters.",
)
TOTAL_JOBS = InputLimit("total_jobs", 5000, LimitUnit.ITEMS, "All jobs.")
TOTAL_JOB_RUNS = InputLimit(
    "total_job_runs", 10_000, LimitUnit.ITEMS, "Active runs of all jobs. A job without one can always start one."
)
TOTAL_SECRETS = InputLimit("total_secrets", 5000, LimitUnit.ITEMS, "All secrets.")

LimitTable = dict[InputLimit, str]
"""Maps each limit to the space-separated paths of the fields that it applies to.

The paths refer to a definition as it is stored, after older notations have been converted. If a field is a list of
strings, a limit in ITEMS applies to the number of entries, and a limit in CHARACTERS applies to each string. Names that
the user chooses (`*`) are limited by `NAME_LENGTH`.
"""


def _prefix_paths(parent: str, names: str) -> str:
    """Return the space-separated `names` as space-separated paths below `parent`."""
    return " ".join(f"{parent}.{name}" for name in names.split())


_APP_LIMITS: LimitTable = {
    INSTANCES: "instances",
    PORTS: "portDefinitions container.portMappings",
    HEALTH_CHECKS: "healthChecks readinessChecks",
    CHECK_TIMEOUT: "healthChecks.timeoutSeconds readinessChecks.timeoutSeconds",
    CONSTRAINTS: "constraints container.volumes.persistent.constraints",
    VOLUMES: "container.volumes",
    FETCHES: "fetch",
    VARIABLES: "env",
    LIST_LENGTH: "acceptedResourceRoles args check.exec.command.argv dependencies labels networks networks.labels "
    "portDefinitions.labels readinessChecks.httpStatusCodesForReady secrets "
    + _prefix_paths("container", "appc.labels docker.parameters portMappings.labels portMappings.networkNames")
    + " container.volumes.external.options",
    NAME_LENGTH: "id user acceptedResourceRoles constraints.fieldName dependencies env.*.secret networks.name "
    "healthChecks.host readinessChecks.host "
    "portDefinitions.name readinessChecks.name readinessChecks.portName secrets.*.source "
    + _prefix_paths(
        "container",
        "appc.id appc.image docker.image docker.parameters.key docker.pullConfig.secret docker.credential.principal "
        "docker.credential.secret portMappings.name portMappings.networkNames volumes.secret volumes.external.name "
        "volumes.external.provider volumes.persistent.constraints.fieldName",
    ),
    PATH_LENGTH: "executor check.http.path fetch.uri fetch.destPath healthChecks.path readinessChecks.path "
    "container.volumes.containerPath container.volumes.hostPath",
    PATTERN_LENGTH: "constraints.value container.volumes.persistent.constraints.value",
    TEXT_LENGTH: "cmd args env.* labels.* check.exec.command.shell check.exec.command.argv healthChecks.command.value "
    "networks.labels.* portDefinitions.labels.* "
    + _prefix_paths(
        "container", "appc.labels.* docker.parameters.value portMappings.labels.* volumes.external.options.*"
    ),
}

_POD_LIMITS: LimitTable = {
    INSTANCES: "scaling.instances",
    PORTS: "containers.endpoints",
    CONTAINERS: "containers",
    CONSTRAINTS: "scheduling.placement.constraints volumes.persistent.constraints",
    VOLUMES: "volumes containers.volumeMounts",
    FETCHES: "containers.artifacts",
    VARIABLES: "environment containers.environment",
    LIST_LENGTH: "labels networks networks.labels secrets scheduling.placement.acceptedResourceRoles "
    + _prefix_paths(
        "containers",
        "labels endpoints.labels endpoints.networkNames endpoints.protocol exec.command.argv "
        "healthCheck.exec.command.argv image.labels",
    ),
    NAME_LENGTH: "id user environment.*.secret networks.name secrets.*.source volumes.name volumes.secret "
    "volumes.persistent.constraints.fieldName scheduling.placement.acceptedResourceRoles "
    "scheduling.placement.constraints.fieldName "
    + _prefix_paths(
        "containers",
        "name user environment.*.secret endpoints.name endpoints.networkNames endpoints.protocol image.id "
        "healthCheck.http.host healthCheck.tcp.host "
        "image.pullConfig.secret healthCheck.http.endpoint healthCheck.tcp.endpoint volumeMounts.name",
    ),
    PATH_LENGTH: "volumes.host "
    + _prefix_paths(
        "containers",
        "artifacts.uri artifacts.destPath healthCheck.http.path healthCheck.tcp.path volumeMounts.mountPath",
    ),
    PATTERN_LENGTH: "scheduling.placement.constraints.value volumes.persistent.constraints.value",
    TEXT_LENGTH: "environment.* labels.* networks.labels.* "
    + _prefix_paths(
        "containers",
        "environment.* labels.* endpoints.labels.* image.labels.* exec.command.shell exec.command.argv "
        "healthCheck.exec.command.shell healthCheck.exec.command.argv",
    ),
}

_JOB_LIMITS: LimitTable = {
    CONSTRAINTS: "run.placement.constraints",
    VOLUMES: "run.volumes",
    FETCHES: "run.artifacts",
    VARIABLES: "run.env",
    LIST_LENGTH: "labels schedules " + _prefix_paths("run", "args docker.parameters networks networks.labels secrets"),
    NAME_LENGTH: "id schedules.id schedules.cron schedules.timezone "
    + _prefix_paths(
        "run",
        "user docker.image docker.parameters.key env.*.secret networks.name placement.constraints.attribute "
        "secrets.*.source ucr.image.id volumes.secret",
    ),
    PATH_LENGTH: _prefix_paths("run", "artifacts.uri artifacts.destPath volumes.containerPath volumes.hostPath"),
    PATTERN_LENGTH: "run.placement.constraints.value",
    TEXT_LENGTH: "description labels.* "
    + _prefix_paths("run", "cmd args env.* docker.parameters.value networks.labels.*"),
}

_GROUP_LIMITS: LimitTable = {LIST_LENGTH: "dependencies", NAME_LENGTH: "id dependencies"}
"""The limits of a group's own fields. The apps, pods and subgroups in a group count towards the `TOTAL_` limits."""

LIMIT_TABLES: dict[str, LimitTable] = {
    "app": _APP_LIMITS,
    "pod": _POD_LIMITS,
    "group": _GROUP_LIMITS,
    "job": _JOB_LIMITS,
}

MARATHON_LIMITS: tuple[InputLimit, ...] = (
    *dict.fromkeys(limit for table in LIMIT_TABLES.values() for limit in table),
    *(DEFINITION_SIZE, VOLUME_NAME, REQUEST_VALUES, CHANGE_SIZE),
    *(TOTAL_APPS, TOTAL_GROUPS, TOTAL_INSTANCES, TOTAL_DEPENDENCIES, TOTAL_PATTERNS),
    *(TOTAL_JOBS, TOTAL_JOB_RUNS, TOTAL_SECRETS),
)
