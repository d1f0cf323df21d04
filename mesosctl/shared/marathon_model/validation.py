"""Checks a parsed app, or a whole tree of groups, against Marathon's rules.

`validate_app` and `validate_group` are the entry points. Each of the other functions checks one part of a definition,
and yields a `Violation` with the field's path and a message for each broken rule. The module `validation_pod` checks
pods, and reuses the public functions here for the parts that pods have in common with apps.

The rules and paths follow Marathon 1.5. Source: its API specification (RAML), and its
docs/{constraints,health-checks,ports,persistent-volumes,networking,application-groups}.md.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence

from mesosctl.shared.marathon_model.app import (
    App,
    AppHealthCheck,
    AppVolume,
    Constraint,
    Container,
    Fetch,
    Network,
    PersistentVolume,
    PortDefinition,
    PortMapping,
    ReadinessCheck,
    ResourceLimits,
    ShellCommand,
    UnreachableStrategy,
)
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.group import (
    ROOT,
    Group,
    RunSpec,
    collect_run_specs,
    find_dependency_cycle,
    is_well_formed,
    walk,
)
from mesosctl.shared.marathon_model.pod import PodConstraint
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, defined_sizes, volume_violations
from mesosctl.shared.patterns import PatternError, check_pattern

MAX_INT = 2**31 - 1
LARGEST_AMOUNT = 2**53
"""The largest amount of a resource, such as megabytes.

Mesos stores amounts as doubles, which lose precision above 2**53.
"""
NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?")
_LONGEST_ID = 198
"""The most characters in an app's id.

A task's directory is named after the task, and a directory name may have at most 255 characters. Earlier releases of
mesosctl named a task `<id>.instance-<UUID>._app.<number>`, and this limit leaves room for such a name.
"""
_EXECUTOR = re.compile(r"//cmd|/?[^/]+(/[^/]+)*|")
"""Matches the valid values of `executor`: the empty string, a path, or `//cmd` (the default executor)."""
SINGLE_INSTANCE = "MARATHON_SINGLE_INSTANCE_APP"
NO_COMMAND = Violation("/", "AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'.")
_MINIMA = {
    "cpus": 0.001,
    "mem": 0,
    "disk": 0,
    "gpus": 0,
    "instances": 0,
    "backoffSeconds": 0,
    "backoffFactor": 1,
    "maxLaunchDelaySeconds": 0,
    "taskKillGracePeriodSeconds": 0,
}
CHECK_MINIMA = {
    "gracePeriodSeconds": 0,
    "intervalSeconds": 0,
    "maxConsecutiveFailures": 0,
    "timeoutSeconds": 0,
    "delaySeconds": 0,
}


def validate_app(app: App, *, features: Collection[str] = ()) -> list[Violation]:
    """Return everything that is wrong with the app, or an empty list if it can run.

    `features` has the values of Marathon's flag `--enable_features`.
    """
    return [
        *id_violations(app.id),
        *range_violations(app, _MINIMA),
        *_validate_command(app),
        *environment_violations(app.env, "/env"),
        *_validate_placement(app),
        *_validate_strategies(app),
        *_validate_mesos_check(app),
        *_validate_health_checks(app),
        *_validate_readiness_checks(app),
        *fetch_violations(app.fetch, "/fetch"),
        *network_violations(app.networks, "/networks"),
        *container_violations(app),
        *_validate_gpus(app, features),
        *limit_violations(app.resourceLimits, app.cpus, app.mem, "/resourceLimits"),
    ]


def id_violations(id: str, path: str = "/id") -> Iterator[Violation]:
    """Yield the violations of an absolute id."""
    if id == ROOT:
        yield Violation("/", "must not be root")
    elif not is_well_formed(id):
        yield Violation(
            path,
            "each name may contain only lower-case letters, digits, dashes and dots, and must begin and end with a "
            "letter or digit",
        )
    if len(id) > _LONGEST_ID:
        yield Violation(path, f"may have at most {_LONGEST_ID} characters")


def range_violations(item: object, minima: Mapping[str, float], path: str = "") -> Iterator[Violation]:
    """Yield a violation for each numeric field of `item` that is below its minimum or too large for Marathon.

    `minima` maps the name of each field to check to its smallest allowed value. A field that is None was not given, and
    is skipped. The message `error.max` is the original Marathon's code for a number that is too large.
    """
    for name, minimum in minima.items():
        value = getattr(item, name)
        if value is None:
            continue
        if value > (MAX_INT if isinstance(value, int) else LARGEST_AMOUNT):
            yield Violation(f"{path}/{name}", "error.max")
        elif value < minimum:
            yield Violation(f"{path}/{name}", f"must be at least {minimum:g}")


def _validate_command(app: App) -> Iterator[Violation]:
    has_image = app.container is not None and (app.container.docker is not None or app.container.appc is not None)
    if app.cmd == "":
        yield Violation("/cmd", "must not be an empty string")

    has_cmd_and_args = app.cmd and app.args
    has_something_to_run = app.cmd or app.args or has_image
    if has_cmd_and_args or not has_something_to_run:
        yield NO_COMMAND

    if not _EXECUTOR.fullmatch(app.executor):
        yield Violation("/executor", "must be empty, //cmd or a path")


def environment_violations(names: Collection[str], path: str) -> Iterator[Violation]:
    if "" in names:
        yield Violation(f"{path}()", "must not be empty")


def limit_violations(limits: ResourceLimits | None, cpus: float, mem: float, path: str) -> Iterator[Violation]:
    """Yield the violations of `resourceLimits`, given the CPUs and the memory that the container requests."""
    for name, request in (("cpus", cpus), ("mem", mem)):
        limit = getattr(limits, name, None)
        if limit is not None and not request:
            yield Violation(f"{path}/{name}", f"needs {name} to be greater than 0")
        elif isinstance(limit, int | float) and not request <= limit <= LARGEST_AMOUNT:
            message = f"must be at least {name} ({request:g})" if limit < request else "error.max"
            yield Violation(f"{path}/{name}", message)


def _validate_placement(app: App) -> Iterator[Violation]:
    """Yield the violations of an app's constraints, accepted roles and dependencies."""
    for i, constraint in enumerate(app.constraints):
        yield from constraint_violations(constraint, f"/constraints({i})")
    if app.acceptedResourceRoles is not None:
        if not app.acceptedResourceRoles:
            yield Violation("/acceptedResourceRoles", "must not be empty")
        if "" in app.acceptedResourceRoles:
            yield Violation("/acceptedResourceRoles", "a role must not be empty")
    yield from dependency_violations(app.dependencies)


def dependency_violations(ids: tuple[str, ...]) -> Iterator[Violation]:
    """Yield a violation for each malformed id that an app or a group depends on. The ids need not exist."""
    for i, id in enumerate(ids):
        if not is_well_formed(id):
            yield Violation(f"/dependencies({i})", f"{id} is not a valid id")


def constraint_violations(constraint: Constraint | PodConstraint, path: str) -> Iterator[Violation]:
    """Yield the violations of a placement constraint: it needs a field, and a value that suits its operator."""
    value = constraint.value
    if not constraint.fieldName:
        yield Violation(path, "Missing field and operator")

    match constraint.operator:
        case "UNIQUE":
            if value:
                yield Violation(path, "Value specified but not used")
        case "IS":
            if not value:
                yield Violation(path, "Missing value")
        case "GROUP_BY":
            if value and not _is_integer(value):
                yield Violation(path, "Value was specified but is not a number")
        case "MAX_PER":
            if value is None or not _is_integer(value):
                yield Violation(path, "Value was not specified or is not a number")
        case "LIKE" | "UNLIKE":
            yield from _validate_regex(value, path)


def _is_integer(text: str) -> bool:
    return re.fullmatch(r"[+-]?[0-9]{1,9}", text) is not None


def _validate_regex(value: str | None, path: str) -> Iterator[Violation]:
    if value is None:
        yield Violation(path, "A regular expression value must be provided")
        return
    try:
        check_pattern(value)
    except PatternError as error:
        yield Violation(path, f"'{value}' is not a valid regular expression: {error}")


def _validate_strategies(app: App) -> Iterator[Violation]:
    """Yield the violations of an app's upgrade strategy and unreachable strategy.

    Stricter rules apply to single-instance apps, and to "resident" apps (apps with persistent volumes).
    """
    upgrade = app.upgradeStrategy
    for name in ("maximumOverCapacity", "minimumHealthCapacity"):
        if not 0 <= getattr(upgrade, name) <= 1:
            yield Violation(f"/upgradeStrategy/{name}", "must be between 0 and 1")

    if app.labels.get(SINGLE_INSTANCE) == "true":
        if app.instances > 1:
            yield Violation("/", "Single instance app may only have one instance")
        for name in ("maximumOverCapacity", "minimumHealthCapacity"):
            if getattr(upgrade, name) != 0:
                yield Violation(f"/upgradeStrategy/{name}", f"must be 0 with the label {SINGLE_INSTANCE}")

    if app.residency is not None:
        yield from range_violations(app.residency, {"relaunchEscalationTimeoutSeconds": 0}, "/residency")
        if upgrade.maximumOverCapacity != 0:
            yield Violation("/upgradeStrategy/maximumOverCapacity", "must be 0 for a resident app")
        if not any(volume.persistent for volume in app.volumes):
            yield Violation("/", "App must contain persistent volumes and define residency")
        if app.unreachableStrategy != "disabled":
            yield Violation("/", "unreachableStrategy must be disabled for resident tasks")

    yield from unreachable_violations(app.unreachableStrategy, "/unreachableStrategy")


def unreachable_violations(strategy: UnreachableStrategy | str, path: str) -> Iterator[Violation]:
    """Yield the violations of an `unreachableStrategy`. The value `disabled` is always valid."""
    if isinstance(strategy, UnreachableStrategy):
        yield from range_violations(strategy, {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 0}, path)
        if strategy.inactiveAfterSeconds > strategy.expungeAfterSeconds:
            yield Violation(f"{path}/inactiveAfterSeconds", "must be at most expungeAfterSeconds")


def command_violations(command: ShellCommand, path: str) -> Iterator[Violation]:
    """Yield a violation unless a command has exactly one of `shell` and `argv`."""
    has_exactly_one = bool(command.shell) != bool(command.argv)
    if not has_exactly_one:
        yield Violation(path, "must have either shell or argv")


def _validate_mesos_check(app: App) -> Iterator[Violation]:
    """Yield the violations of an app's field `check`, a Mesos check that is separate from the health checks."""
    check = app.check
    if check is None:
        return

    yield from range_violations(check, {"intervalSeconds": 0, "timeoutSeconds": 0, "delaySeconds": 0}, "/check")
    if sum(probe is not None for probe in (check.http, check.tcp, check.exec)) != 1:
        yield Violation("/check", "must have exactly one of http, tcp and exec")

    for name, probe in (("http", check.http), ("tcp", check.tcp)):
        if probe is None:
            continue
        if probe.port is not None:
            if not 0 < probe.port <= 65535 or probe.portIndex:
                yield Violation(f"/check/{name}/port", "must be between 1 and 65535, and given without portIndex")
        elif probe.portIndex not in range(len(app.ports)):
            yield Violation(f"/check/{name}/portIndex", "must be the index of one of the app's ports")

    if check.http is not None and check.http.scheme == "HTTPS":
        yield Violation("/check/http/scheme", "Mesos' checks support only HTTP")
    if check.exec is not None:
        yield from command_violations(check.exec.command, "/check/exec/command")


def _validate_health_checks(app: App) -> Iterator[Violation]:
    for i, check in enumerate(app.healthChecks):
        yield from _validate_health_check(app, check, f"/healthChecks({i})")
    if sum(check.protocol.startswith("MESOS_") for check in app.healthChecks) > 1:
        yield Violation("/", "AppDefinition can contain at most one Mesos health check")


def _validate_health_check(app: App, check: AppHealthCheck, path: str) -> Iterator[Violation]:
    """Yield the violations of one health check. A `COMMAND` check needs a command, and any other needs a port."""
    yield from range_violations(check, CHECK_MINIMA, path)
    yield from check_host_violations(check.host, path)
    if check.host is not None and "HTTP" not in check.protocol:
        yield Violation(f"{path}/host", f"is only for HTTP and HTTPS checks, not for {check.protocol}")

    if check.protocol == "COMMAND":
        if check.command is None or not check.command.value:
            yield Violation(f"{path}/command", "must not be empty")
        return

    yield from port_violation(check.port, f"{path}/port")
    lacks_port = check.portIndex is None and check.port is None
    has_unknown_index = check.portIndex is not None and check.portIndex not in range(len(app.ports))
    if lacks_port or has_unknown_index:
        yield Violation(
            path, "Health check port indices must address an element of the ports array or container port mappings."
        )


def check_host_violations(host: str | None, path: str) -> Iterator[Violation]:
    """Yield a violation unless `host`, which an HTTP check sends as its `Host` header, is a host name.

    `path` is the path of the health or readiness check in the definition.
    """
    if host is not None and not re.fullmatch(r"[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*", host):
        yield Violation(f"{path}/host", "must be a host name without a scheme or a port, such as shop.example.com")


def _validate_readiness_checks(app: App) -> Iterator[Violation]:
    if len(app.readinessChecks) > 1:
        yield Violation("/readinessChecks", "there may be at most one")
    for i, check in enumerate(app.readinessChecks):
        yield from _validate_readiness_check(app, check, f"/readinessChecks({i})")


def _validate_readiness_check(app: App, check: ReadinessCheck, path: str) -> Iterator[Violation]:
    yield from range_violations(check, {"intervalSeconds": 0, "timeoutSeconds": 0}, path)
    yield from check_host_violations(check.host, path)
    if check.timeoutSeconds >= check.intervalSeconds:
        yield Violation(f"{path}/timeoutSeconds", "must be less than intervalSeconds")
    if check.portName not in {port.name for port in app.ports}:
        yield Violation(f"{path}/portName", f"No port definition reference for portName {check.portName}")
    if not all(100 <= status <= 999 for status in check.httpStatusCodesForReady):
        yield Violation(f"{path}/httpStatusCodesForReady", "must be between 100 and 999")


def fetch_violations(items: tuple[Fetch, ...], path: str) -> Iterator[Violation]:
    """Yield the violations of the files that a task downloads before it starts."""
    for i, item in enumerate(items):
        if not 0 < len(item.uri) <= 1024 or any(char.isspace() for char in item.uri):
            yield Violation(f"{path}({i})/uri", "URI has invalid syntax.")
        if item.destPath is not None and not 0 < len(item.destPath) <= 1024:
            yield Violation(f"{path}({i})/destPath", "must have 1 to 1024 characters")


def _validate_gpus(app: App, features: Collection[str]) -> Iterator[Violation]:
    if app.gpus > 0:
        if app.container is not None and app.container.type == "DOCKER":
            yield Violation("/", "GPU resources only work with the Mesos containerizer")
        if "gpu_resources" not in features:
            yield Violation("/gpus", "the feature gpu_resources is not enabled: see --enable_features")


# Containers, volumes, ports and networks.


def container_violations(app: App) -> Iterator[Violation]:
    """Yield the violations of an app's container, including its image and volumes, and of its ports."""
    if app.container is not None:
        yield from _validate_image(app.container)
        for i, volume in enumerate(app.container.volumes):
            yield from _validate_volume(volume, f"/container/volumes({i})")
        paths = [volume.containerPath for volume in app.container.volumes]
        yield from duplicate_violations(paths, "/container/volumes", "each containerPath may be used only once")

        if app.container.type == "DOCKER" and sum(network.mode == "container" for network in app.networks) > 1:
            yield Violation("/", "may only specify a single container network when using the Docker container engine")
        yield from _validate_port_mappings(app.container.portMappings or (), app.networks)
    yield from _validate_port_definitions(app.portDefinitions or ())


def network_violations(networks: tuple[Network, ...], path: str) -> Iterator[Violation]:
    """Yield the violations of an app's or a pod's networks.

    There must be either a single host or bridge network, or any number of container networks with different names.
    """
    modes = {network.mode for network in networks}
    if len(modes) > 1:
        yield Violation(path, "networks of different modes may not be mixed")
    elif len(networks) > 1 and modes != {"container"}:
        yield Violation(path, f"there may be only one network of mode {networks[0].mode}")

    names = [network.name for network in networks if network.name is not None]
    yield from duplicate_violations(names, path, "each network may be joined only once")

    for i, network in enumerate(networks):
        if network.mode == "container" and not network.name:
            yield Violation(f"{path}({i})/name", "must be given, as there is no --default_network_name")
        if network.mode != "container" and network.name is not None:
            yield Violation(f"{path}({i})/name", "is only allowed with the mode container")


def persistent_violations(volume: PersistentVolume, path: str) -> Iterator[Violation]:
    """Yield the violations of a persistent volume's size and constraints."""
    if not 0 < volume.size <= LARGEST_AMOUNT:
        yield Violation(f"{path}/size", "must be greater than 0" if volume.size <= 0 else "error.max")
    if volume.maxSize is not None and volume.type != "mount":
        yield Violation(path, "Only mount volumes can have maxSize")
    elif volume.maxSize is not None and volume.maxSize <= volume.size:
        yield Violation(path, "Max size must be larger than size")

    if volume.constraints and volume.type == "root":
        yield Violation(path, "Constraints on root volumes are not supported")
    for i, constraint in enumerate(volume.constraints):
        if constraint.fieldName != "path" or constraint.operator not in ("LIKE", "UNLIKE") or not constraint.value:
            yield Violation(f"{path}/constraints({i})", "only path with LIKE or UNLIKE and a value is supported")
        else:
            yield from _validate_regex(constraint.value, f"{path}/constraints({i})")


def port_violation(port: int | None, path: str) -> Iterator[Violation]:
    """Yield a violation if a port number is out of range."""
    if port is not None and not 0 <= port <= 65535:
        yield Violation(path, "must be between 0 and 65535")


def _validate_image(container: Container) -> Iterator[Violation]:
    """Yield the violations of a container's Docker or AppC image, which must also suit the container's type."""
    if container.docker is not None:
        if not container.docker.image:
            yield Violation("/container/docker/image", "must not be empty")
        if container.type == "MESOS" and container.docker.parameters:
            yield Violation("/container/docker/parameters", "must be empty for the type MESOS")
        for i, parameter in enumerate(container.docker.parameters):
            if not parameter.key:
                yield Violation(f"/container/docker/parameters({i})/key", "must not be empty")

    if container.appc is not None:
        if not container.appc.image:
            yield Violation("/container/appc/image", "must not be empty")
        if container.appc.id is not None and not re.fullmatch(r"sha512-.+", container.appc.id):
            yield Violation("/container/appc/id", "must be sha512- and a digest")

    if container.type == "DOCKER" and container.docker is None:
        yield Violation("/container/docker", "not defined")
    if (container.type == "DOCKER" or container.docker is not None) and container.appc is not None:
        yield Violation("/container", "mesos containers should specify, at most, a single image type")


def _validate_volume(volume: AppVolume, path: str) -> Iterator[Violation]:
    """Yield the violations of one volume of an app.

    A volume needs one of the fields `persistent`, `external`, `secret` and `hostPath`.
    """
    if not volume.containerPath:
        yield Violation(f"{path}/containerPath", "must not be empty")
    if volume.persistent is not None:
        yield from persistent_violations(volume.persistent, f"{path}/persistent")
        if "/" in volume.containerPath or volume.containerPath in (".", ".."):
            message = "must be a name in the sandbox, without a slash"
            yield Violation(f"{path}/containerPath", message, fix=_advise_volume_name(volume.containerPath))
        if volume.mode != "RW":
            yield Violation(f"{path}/mode", "must be RW for a persistent volume")
        if volume.hostPath is not None:
            yield Violation(f"{path}/hostPath", "is not allowed for a persistent volume")
    elif not volume.hostPath and not volume.external and volume.secret is None:
        yield Violation(f"{path}/hostPath", "must not be empty")


def _advise_volume_name(container_path: str) -> str:
    """Return what to write instead of a persistent volume's absolute path. Return "" for a relative path."""
    if not container_path.startswith("/"):
        return ""
    name = container_path.rstrip("/").rpartition("/")[2] or "data"
    return (
        f"an absolute path needs an image. Without one, write `containerPath: {name}`, and the app finds the volume "
        f"in its working directory, at $MESOS_SANDBOX/{name}"
    )


def _validate_port_definitions(ports: tuple[PortDefinition, ...]) -> Iterator[Violation]:
    for i, port in enumerate(ports):
        yield from port_violation(port.port, f"/portDefinitions({i})/port")
        yield from name_violations(port.name, f"/portDefinitions({i})/name")
    yield from duplicate_violations(
        [port.name for port in ports if port.name], "/portDefinitions", "Port names must be unique."
    )
    yield from duplicate_violations(
        [port.port for port in ports if port.port], "/portDefinitions", "Ports must be unique."
    )


def _validate_port_mappings(ports: tuple[PortMapping, ...], networks: tuple[Network, ...]) -> Iterator[Violation]:
    """Yield the violations of a container's port mappings. They may refer only to networks that the app joins."""
    network_names = {network.name for network in networks if network.mode == "container"}
    for i, port in enumerate(ports):
        path = f"/container/portMappings({i})"
        for name in ("containerPort", "hostPort", "servicePort"):
            yield from port_violation(getattr(port, name), f"{path}/{name}")
        yield from name_violations(port.name, f"{path}/name")
        if unknown_networks := [name for name in port.networkNames if name not in network_names]:
            yield Violation(f"{path}/networkNames", f"there is no network {unknown_networks[0]} in networks")
        if port.hostPort is not None and len(network_names) > 1 and len(port.networkNames) != 1:
            yield Violation(f"{path}/hostPort", "must be empty, or networkNames must name the one network it is for")

    names = [port.name for port in ports if port.name]
    yield from duplicate_violations(names, "/container/portMappings", "Port names must be unique.")
    fixed_host_ports = [(port.hostPort, port.protocol) for port in ports if port.hostPort]
    yield from duplicate_violations(fixed_host_ports, "/container/portMappings", "Host ports must be unique.")


def name_violations(name: str | None, path: str) -> Iterator[Violation]:
    if name is not None and not NAME.fullmatch(name):
        yield Violation(path, f"must fully match regular expression '^{NAME.pattern}$'")


def duplicate_violations(items: Sequence[Hashable], path: str, message: str) -> Iterator[Violation]:
    if len(set(items)) < len(items):
        yield Violation(path, message)


# Groups.


def validate_group(
    root: Group, before: Group | None = None, get_volume_sizes: Callable[[RunSpec], VolumeSizes] = defined_sizes
) -> list[Violation]:
    """Return everything that is wrong with the tree as a whole: duplicate ids and dependency cycles.

    `before` is the tree before a change. If it is given, forbidden changes to persistent volumes are reported too.
    `get_volume_sizes` returns the real sizes of an app's existing volumes, and by default takes them from the
    definition.
    """
    violations = [violation for group in walk(root) for violation in _validate_distinct_ids(group)]
    if cycle_ids := find_dependency_cycle(root):
        violations.append(Violation("/", f"Dependency graph has cyclic dependencies: {', '.join(cycle_ids)}"))

    if before is not None and before is not root:
        old = collect_run_specs(before)
        for id, spec in collect_run_specs(root).items():
            is_changed = id in old and spec is not old[id]
            if is_changed and old[id].resident:
                violations.extend(volume_violations(old[id], spec, get_volume_sizes(old[id])))
    return violations


def _validate_distinct_ids(group: Group) -> Iterator[Violation]:
    """Yield a violation for each id that is used by more than one of a group's apps, pods and subgroups."""
    app_ids, pod_ids, group_ids = group.apps.keys(), group.pods.keys(), group.groups.keys()
    duplicates = (app_ids & group_ids) | (pod_ids & app_ids) | (pod_ids & group_ids)
    for id in sorted(duplicates):
        yield Violation("/", f"there may be only one app, group or pod with the id {id}")
