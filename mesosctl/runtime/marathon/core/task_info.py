"""Builds the `TaskInfo`, the Mesos message with which Marathon launches a task of an app or a job.

`make_task_info` translates the app's definition into a command, an environment, a container and checks. The environment
variables follow docs/task-environment-vars.md of the original Marathon. `pod_info.py` builds the messages for pods, and
reuses some of these helpers.

Throughout this module, `ports` has one entry for each of the app's ports. The entry is the assigned host port, or None
if the port is not published on the host.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from mesosctl.runtime.container_rights import STAY_UNPRIVILEGED, make_never_root_parameters
from mesosctl.runtime.marathon.core.grace_periods import make_kill_policy
from mesosctl.runtime.marathon.core.offer_matching import Match
from mesosctl.runtime.marathon.core.secrets import NO_SECRETS, SecretValues
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.marathon.task_users import NOBODY
from mesosctl.runtime.protocol import tasks
from mesosctl.runtime.protocol.basics import (
    AgentID,
    ExecutorID,
    Label,
    Labels,
    Parameter,
    Secret,
    TaskID,
)
from mesosctl.runtime.protocol.containers import (
    CommandInfo,
    ContainerInfo,
    Environment,
    NetworkInfo,
    TTYInfo,
)
from mesosctl.runtime.protocol.resources import Image, Value, Volume
from mesosctl.runtime.protocol.tasks import DiscoveryInfo, ExecutorInfo, Port, Ports, TaskInfo
from mesosctl.runtime.task_labels import CHECK_HOST, CHECK_REPORTS_EARLY, STOPS_PARENTS_FIRST
from mesosctl.shared.marathon_model import (
    App,
    AppHealthCheck,
    EnvSecret,
    Fetch,
    PortDefinition,
    PortMapping,
    ResourceLimits,
)
from mesosctl.shared.marathon_model import AppVolume as AppVolume
from mesosctl.shared.marathon_model.app import Docker, HttpCheck, ShellCommand, TcpCheck
from mesosctl.shared.marathon_model.names import to_dotted_name

STOP_LABELS = {STOPS_PARENTS_FIRST: "true"}
_COMMAND_EXECUTORS = ("", "//cmd")
"""The values of an app's `executor` that select Mesos' default executor for commands."""
DEFAULT_BRIDGE = "mesos-bridge"
"""The name of the network that the Mesos containerizer uses in place of Docker's bridge network."""
DockerInfo = ContainerInfo.DockerInfo
_DOCKER_NETWORKS = {
    "host": DockerInfo.Network.HOST,
    "container/bridge": DockerInfo.Network.BRIDGE,
    "container": DockerInfo.Network.USER,
}
_FIRST_FREE_PORT = 10000
"""The first number tried for a port that has neither a host port nor a fixed container port."""
_MAX_LABEL_LENGTH = 512
"""Labels whose name or value has more characters than this are left out of the environment."""
_Variable = Environment.Variable
_MesosHealthCheck = tasks.HealthCheck
_MesosCheck = tasks.CheckInfo
ENDLESS_FAILURES = 2**32 - 1
"""Stands for `maxConsecutiveFailures: 0`, which means "never kill". Given a 0, Mesos kills at the first failure."""

_AGENT_CHECK_TYPES = {
    "COMMAND": _MesosHealthCheck.Type.COMMAND,
    "MESOS_HTTP": _MesosHealthCheck.Type.HTTP,
    "MESOS_HTTPS": _MesosHealthCheck.Type.HTTP,
    "MESOS_TCP": _MesosHealthCheck.Type.TCP,
}
"""The protocols of the health checks that agents run, each with its type in Mesos."""


def make_task_info(
    app: App,
    task_id: str,
    match: Match,
    options: Options,
    secrets: SecretValues = NO_SECRETS,
    container_hostname: str | None = None,
) -> TaskInfo:
    """Return the task that runs this app. `match` has the agent, resources and ports that were chosen from an offer.

    `secrets` has the decrypted values of the app's secrets. If the app has a custom executor, the command and the
    container are set on that executor instead of the task.
    """
    plain_variables = make_task_variables(app, task_id, match.agent.host, match.ports, options.env_vars_prefix)
    variables = make_environment({**plain_variables, **app.env}, secrets)
    account = options.task_users.choose_account(app.id)
    command = _make_command(app, variables, _choose_user(app, account))
    container = _make_container_info(app, match.ports, secrets, _make_confinement_parameters(app, account))
    if container and container_hostname:
        container = replace(container, hostname=container_hostname)

    # A Mesos task can have only one health check.
    health_check = next(filter(is_run_by_agent, app.healthChecks), None)
    executor = app.executor or options.executor
    has_custom_executor = executor not in _COMMAND_EXECUTORS
    is_plain_command = not (has_custom_executor or (app.container and app.container.docker))
    labels = app.labels | (STOP_LABELS if is_plain_command else {})
    return TaskInfo(
        name=to_dotted_name(app.id),
        task_id=TaskID(task_id),
        agent_id=AgentID(match.agent.id),
        resources=(*match.resources, *match.volumes),
        executor=_make_custom_executor(executor, app, task_id, command, container) if has_custom_executor else None,
        command=None if has_custom_executor else command,
        container=None if has_custom_executor else container,
        health_check=_make_agent_health_check(app, health_check, match.ports) if health_check else None,
        check=_make_agent_check(app, match.ports),
        kill_policy=make_kill_policy(app, options),
        data=app.cmd.encode() if has_custom_executor and app.cmd else None,
        labels=make_labels(labels | (make_check_labels(health_check.host) if health_check else {})),
        discovery=_make_discovery_info(app, match.ports),
        limits=make_limits(app.resourceLimits),
    )


def _choose_user(app: App, account: str | None) -> str | None:
    """Return the Unix user that the task runs as, or None to leave the choice to Mesos or to the image.

    `account` is the Unix user that Marathon's options assign to this app's tasks by default.

    Root in a Docker container can use a volume to become root on the host. So Marathon marks a Docker app as *never
    root* if somebody without admin rights has given the app a volume or a `user`. Such an app gets an unprivileged
    user, whatever its definition says.
    """
    if app.is_never_root:
        return NOBODY if account in (None, "root") else account
    in_docker = app.container is not None and app.container.type == "DOCKER"
    return app.user or (None if in_docker else account)


def _make_confinement_parameters(app: App, account: str | None) -> tuple[Parameter, ...]:
    """Return the Docker parameters that keep a task from becoming root, if the app is marked as never root.

    The parameters always forbid gaining privileges. `_choose_user` may have overridden the app's own `user`. In that
    case, the parameters also include a label with the app's `user`. The agent then inspects the image, and switches to
    that user if doing so is safe.
    """
    if not app.is_never_root:
        return ()
    if app.user == _choose_user(app, account):
        return (Parameter(*STAY_UNPRIVILEGED),)
    parameters = make_never_root_parameters(app.user)
    return tuple(Parameter(key, value) for key, value in parameters)


def make_limits(limits: ResourceLimits | None) -> dict[str, Value.Scalar]:
    """Return an app's `resourceLimits` in Mesos' form. The value "unlimited" becomes infinity."""
    amounts = {"cpus": limits.cpus, "mem": limits.mem} if limits else {}
    return {
        name: Value.Scalar(math.inf if amount == "unlimited" else amount)
        for name, amount in amounts.items()
        if amount is not None
    }


def make_environment(variables: Mapping[str, str | EnvSecret], secrets: SecretValues) -> Environment:
    """Return the variables in Mesos' form, with secrets filled in. A variable whose secret is missing is left out."""
    converted: list[Environment.Variable] = []
    for name, value in variables.items():
        if not isinstance(value, EnvSecret):
            converted.append(_Variable(name=name, value=value))
        elif value.secret in secrets:
            converted.append(_Variable(name=name, type=_Variable.Type.SECRET, secret=secrets[value.secret]))
    return Environment(tuple(converted))


def make_secret_volume(path: str, secret: Secret) -> Volume:
    source = Volume.Source(type=Volume.Source.Type.SECRET, secret=secret)
    return Volume(mode=Volume.Mode.RO, container_path=path, source=source)


def _make_command(app: App, variables: Environment, user: str | None) -> CommandInfo:
    """Return the task's command: the app's `cmd`, which a shell runs, or else its `args`.

    Without an image, the first of `args` is the program. With an image, `args` are passed to the image's entrypoint.
    """
    with_image = app.container is not None and (app.container.docker or app.container.appc)
    arguments = app.args
    value = app.cmd
    if value is None and arguments and not with_image:
        value = arguments[0]
    return CommandInfo(
        uris=make_uris(app.fetch),
        environment=variables,
        shell=app.cmd is not None,
        value=value,
        arguments=arguments,
        user=user,
    )


def make_uris(items: Sequence[Fetch]) -> tuple[CommandInfo.URI, ...]:
    """Return the files that the agent fetches into the sandbox."""
    return tuple(
        CommandInfo.URI(
            value=fetch.uri,
            executable=fetch.executable,
            extract=fetch.extract,
            cache=fetch.cache,
            output_file=fetch.destPath,
        )
        for fetch in items
    )


def _make_custom_executor(
    executor: str, app: App, task_id: str, command: CommandInfo, container: ContainerInfo | None
) -> ExecutorInfo:
    """Return a custom executor: a program that is started with the app's command as its arguments."""
    # The shell line makes the program executable, and then runs it. But only root may chmod a program that is installed
    # on the host. So if the task has its own user, the chmod is skipped when the program is already executable.
    unless_installed = f"[ -x '{executor}' ] || " if command.user else ""
    line = f"{unless_installed}chmod ug+rx '{executor}' && exec '{executor}' {app.cmd or ' '.join(app.args)}"
    return ExecutorInfo(
        executor_id=ExecutorID(f"marathon-{task_id}"),
        command=CommandInfo(uris=command.uris, environment=command.environment, value=line, user=command.user),
        container=container,
    )


def _make_container_info(
    app: App, ports: Sequence[int | None], secrets: SecretValues, confinement: Sequence[Parameter]
) -> ContainerInfo | None:
    """Return the task's container, for Docker or for the Mesos containerizer, or None if the task needs no container.

    `confinement` has additional Docker parameters that keep the task from becoming root.
    """
    networks = tuple(
        NetworkInfo(
            name=network.name or (DEFAULT_BRIDGE if network.mode == "container/bridge" else None),
            labels=make_labels(network.labels),
        )
        for network in app.networks
        if network.mode != "host"
    )
    if app.container is None and not networks and not app.tty:
        return None

    container = app.container
    tty = TTYInfo() if app.tty else None
    volumes = tuple(_make_volumes(app.volumes, secrets))
    if container and container.type == "DOCKER" and container.docker:
        return ContainerInfo(
            type=ContainerInfo.Type.DOCKER,
            volumes=volumes,
            docker=_make_docker_info(app, container.docker, ports, confinement),
            network_infos=networks if app.network == "container" else (),
            tty_info=tty,
        )

    # The Mesos containerizer takes the port mappings as a part of the first network.
    mappings = tuple(
        NetworkInfo.PortMapping(host_port=host_port, container_port=container_port, protocol=protocol)
        for host_port, container_port, protocol in _list_port_mappings(app, ports)
    )
    if networks and mappings:
        first = networks[0]
        networks = (NetworkInfo(name=first.name, labels=first.labels, port_mappings=mappings), *networks[1:])
    image = _make_image(app)
    return ContainerInfo(
        type=ContainerInfo.Type.MESOS,
        volumes=volumes,
        mesos=ContainerInfo.MesosInfo(image) if image else None,
        network_infos=networks,
        tty_info=tty,
    )


def _make_docker_info(
    app: App, docker: Docker, ports: Sequence[int | None], confinement: Sequence[Parameter]
) -> DockerInfo:
    return DockerInfo(
        image=docker.image,
        network=_DOCKER_NETWORKS[app.network],
        port_mappings=tuple(
            DockerInfo.PortMapping(host_port=host_port, container_port=container_port, protocol=protocol)
            for host_port, container_port, protocol in _list_port_mappings(app, ports)
        ),
        privileged=docker.privileged,
        parameters=(*(Parameter(parameter.key, parameter.value) for parameter in docker.parameters), *confinement),
        force_pull_image=docker.forcePullImage,
    )


def _make_image(app: App) -> Image | None:
    """Return the app's image for the Mesos containerizer, or None if it has none."""
    container = app.container
    if container and container.docker:
        docker = container.docker
        return Image(type=Image.Type.DOCKER, docker=Image.Docker(docker.image), cached=not docker.forcePullImage)
    if container and container.appc:
        appc = container.appc
        return Image(
            type=Image.Type.APPC,
            appc=Image.Appc(name=appc.image, id=appc.id, labels=make_labels(appc.labels)),
            cached=not appc.forcePullImage,
        )
    return None


def _list_port_mappings(app: App, ports: Sequence[int | None]) -> Iterator[tuple[int, int, str]]:
    """Yield the host port, the container port and the protocol of each port mapping that has a host port."""
    for mapping, host_port in zip(app.ports, ports, strict=True):
        if isinstance(mapping, PortMapping) and host_port is not None:
            for protocol in mapping.protocol.split(","):
                yield host_port, mapping.containerPort or host_port, protocol


def _make_volumes(volumes: Sequence[AppVolume], secrets: SecretValues) -> Iterator[Volume]:
    """Yield the app's secret files, host volumes and external volumes.

    Persistent volumes are not included, because they are part of the task's resources.
    """
    for volume in volumes:
        mode = Volume.Mode[volume.mode]
        if volume.secret is not None and volume.secret in secrets:
            yield make_secret_volume(volume.containerPath, secrets[volume.secret])
        elif volume.hostPath is not None:
            yield Volume(mode=mode, container_path=volume.containerPath, host_path=volume.hostPath)
        elif volume.external and volume.external.name:
            external = volume.external
            drivers = (value for key, value in external.options.items() if key.endswith("/driver"))
            driver = next(drivers, external.provider)
            source = Volume.Source(
                type=Volume.Source.Type.DOCKER_VOLUME,
                docker_volume=Volume.Source.DockerVolume(name=volume.external.name, driver=driver),
            )
            yield Volume(mode=mode, container_path=volume.containerPath, source=source)


def _make_discovery_info(app: App, ports: Sequence[int | None]) -> DiscoveryInfo:
    """Return the app's ports for service discovery. Each is listed with its host port, or else its container port."""
    discovered = []
    for definition, host_port in zip(app.ports, ports, strict=True):
        container_port = definition.port if isinstance(definition, PortDefinition) else definition.containerPort
        scope = {}
        if app.network != "host":
            scope["network-scope"] = "container" if host_port is None else "host"

        for protocol in definition.protocol.split(","):
            discovered.append(
                Port(
                    number=host_port if host_port is not None else container_port,
                    name=definition.name,
                    protocol=protocol,
                    labels=make_labels({**definition.labels, **scope}),
                )
            )

    return DiscoveryInfo(
        visibility=DiscoveryInfo.Visibility.FRAMEWORK, name=to_dotted_name(app.id), ports=Ports(tuple(discovered))
    )


def make_labels(labels: dict[str, str]) -> Labels | None:
    return Labels(tuple(Label(key, value) for key, value in labels.items())) if labels else None


def make_task_variables(
    app: App, task_id: str, host: str, ports: Sequence[int | None], prefix: str = ""
) -> dict[str, str]:
    """Return a task's environment variables, except for variables that hold secrets.

    The app's own variables override the variables that Marathon sets. `prefix` is put before the names of the port
    variables, such as `PORT0`.
    """
    return {
        **_make_app_variables(app),
        **_make_port_variables(app, ports, prefix),
        "HOST": host,
        "MESOS_TASK_ID": task_id,
        **{name: value for name, value in app.env.items() if not isinstance(value, EnvSecret)},
    }


def _make_app_variables(app: App) -> dict[str, str]:
    variables = {
        "MARATHON_APP_ID": app.id,
        "MARATHON_APP_VERSION": app.version,
        "MARATHON_APP_RESOURCE_CPUS": str(float(app.cpus)),
        "MARATHON_APP_RESOURCE_MEM": str(float(app.mem)),
        "MARATHON_APP_RESOURCE_DISK": str(float(app.disk)),
        "MARATHON_APP_RESOURCE_GPUS": str(app.gpus),
    }
    if app.container and app.container.docker:
        variables["MARATHON_APP_DOCKER_IMAGE"] = app.container.docker.image
    return {**variables, **make_label_variables(app.labels)}


def make_label_variables(labels: Mapping[str, str]) -> dict[str, str]:
    """Return a variable `MARATHON_APP_LABEL_<NAME>` for each label, and `MARATHON_APP_LABELS` with the list of
    names.
    """
    values = {
        _to_variable_name(name): value
        for name, value in labels.items()
        if len(name) <= _MAX_LABEL_LENGTH and len(value) <= _MAX_LABEL_LENGTH
    }
    return {"MARATHON_APP_LABELS": " ".join(values), **{f"MARATHON_APP_LABEL_{name}": values[name] for name in values}}


def _make_port_variables(app: App, ports: Sequence[int | None], prefix: str) -> dict[str, str]:
    """Return the variables `PORT0`, `PORT1` and so on, `PORT_<number>`, `PORT_<NAME>`, `PORT` and `PORTS`.

    The value for a port is its host port. If a port has no host port, the value is its port number inside the
    container.
    """
    variables: dict[str, str] = {}
    assigned = [port for port in ports if port is not None]
    declared_ports = [port.port if isinstance(port, PortDefinition) else port.containerPort for port in app.ports]
    free = (port for port in range(_FIRST_FREE_PORT, 2**16) if port not in assigned and port not in declared_ports)

    for index, (definition, declared_port, host_port) in enumerate(zip(app.ports, declared_ports, ports, strict=True)):
        port_number = host_port if host_port is not None else declared_port
        # The port has neither a host port nor a fixed container port. The container has an address of its own, so any
        # unused number will do.
        if not port_number:
            port_number = next(free)
            assigned.append(port_number)
        variables[f"PORT{index}"] = variables[f"PORT_{declared_port or port_number}"] = str(port_number)
        if definition.name:
            variables[f"PORT_{_to_variable_name(definition.name)}"] = str(port_number)

    if assigned:
        variables["PORT"] = str(assigned[0])
    variables["PORTS"] = ",".join(map(str, assigned))
    return {prefix + name: value for name, value in variables.items()}


def _to_variable_name(name: str) -> str:
    return re.sub(r"[^a-zA-Z0-9_]+", "_", name).upper()


def is_run_by_agent(check: AppHealthCheck) -> bool:
    """Return whether agents run this kind of health check. Marathon runs the other kinds itself."""
    return check.protocol in _AGENT_CHECK_TYPES


def make_check_labels(host: str | None) -> dict[str, str]:
    """Return the labels that configure a task's health check on its agent.

    One label asks the agent to report failures even during the grace period. The other label carries `host`, which an
    HTTP check sends as its Host header.
    """
    return {CHECK_REPORTS_EARLY: "true"} | ({CHECK_HOST: host} if host else {})


def _make_agent_health_check(app: App, check: AppHealthCheck, ports: Sequence[int | None]) -> _MesosHealthCheck:
    """Translate one of the app's health checks into a Mesos health check, which the agent runs."""
    kind = _AGENT_CHECK_TYPES[check.protocol]
    port = _find_check_port(app, check, ports)
    protocol = NetworkInfo.Protocol[check.ipProtocol]

    http = tcp = None
    if kind is _MesosHealthCheck.Type.HTTP:
        scheme = "https" if check.protocol == "MESOS_HTTPS" else "http"
        http = _MesosHealthCheck.HTTPCheckInfo(port=port, protocol=protocol, scheme=scheme, path=check.path or "/")
    elif kind is _MesosHealthCheck.Type.TCP:
        tcp = _MesosHealthCheck.TCPCheckInfo(port=port, protocol=protocol)

    return _MesosHealthCheck(
        type=kind,
        http=http,
        tcp=tcp,
        command=CommandInfo(value=check.command.value) if check.command else None,
        delay_seconds=float(check.delaySeconds),
        interval_seconds=float(check.intervalSeconds),
        timeout_seconds=float(check.timeoutSeconds),
        consecutive_failures=check.maxConsecutiveFailures or ENDLESS_FAILURES,
        grace_period_seconds=float(check.gracePeriodSeconds),
    )


def _make_agent_check(app: App, ports: Sequence[int | None]) -> _MesosCheck | None:
    """Translate the app's `check` field into Mesos' form, or return None if the app has no `check`.

    Unlike a failing health check, a failing `check` never gets the task killed. The agent only adds the result to every
    status update.
    """
    check = app.check
    if check is None:
        return None

    kind = _MesosCheck.Type.TCP
    command = http = tcp = None
    if check.exec is not None:
        kind = _MesosCheck.Type.COMMAND
        command = _MesosCheck.Command(make_command_info(check.exec.command))
    elif check.http is not None:
        kind = _MesosCheck.Type.HTTP
        http = _MesosCheck.Http(_find_check_port(app, check.http, ports), check.http.path or "/")
    elif check.tcp is not None:
        tcp = _MesosCheck.Tcp(_find_check_port(app, check.tcp, ports))

    return _MesosCheck(
        type=kind,
        command=command,
        http=http,
        tcp=tcp,
        delay_seconds=float(check.delaySeconds),
        interval_seconds=float(check.intervalSeconds),
        timeout_seconds=float(check.timeoutSeconds),
    )


def make_command_info(command: ShellCommand) -> CommandInfo:
    words = command.argv or ()
    for_shell = command.shell is not None
    return CommandInfo(shell=for_shell, value=command.shell if for_shell else words[0], arguments=words)


def _find_check_port(app: App, check: AppHealthCheck | HttpCheck | TcpCheck, ports: Sequence[int | None]) -> int:
    """Return the port that the agent checks, as seen from inside the container's network."""
    return check.port if check.port is not None else _find_port_in_container(app, check.portIndex or 0, ports)


def _find_port_in_container(app: App, index: int, ports: Sequence[int | None]) -> int:
    """Return the container port of the app's port with this index, or else its host port, or else 0."""
    if index >= len(ports):
        return 0
    definition, host_port = app.ports[index], ports[index]
    if isinstance(definition, PortMapping) and definition.containerPort:
        return definition.containerPort
    return host_port or 0
