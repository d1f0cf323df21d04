"""Reads the definition of an app, in any form that Marathon 1.5 accepts, into an `App` with all defaults filled in.

The classes named `…Form` are what clients may write: every field may be left out, and the forms of earlier releases are
accepted. Sources: docs/networking.md and docs/ports.md of Marathon 1.5 for what older forms mean, its RAML for
defaults.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Any, Literal, get_args

import msgspec

from mesosctl.shared.marathon_model.app import (
    App,
    AppC,
    AppCheck,
    AppHealthCheck,
    AppVolume,
    Constraint,
    Container,
    Docker,
    DockerParameter,
    EngineType,
    EnvSecret,
    ExternalVolume,
    Fetch,
    FormerCredential,
    KillSelection,
    Network,
    Operator,
    PersistentVolume,
    PortDefinition,
    PortMapping,
    PortProtocol,
    PullConfig,
    ReadinessCheck,
    Residency,
    ResourceLimits,
    SecretSource,
    UnreachableStrategy,
    UpgradeStrategy,
)
from mesosctl.shared.marathon_model.errors import InvalidJson, ValidationError, Violation
from mesosctl.shared.marathon_model.group import ROOT, absolute, parent
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.single_instance import with_implied_strategy
from mesosctl.shared.marathon_model.volume_names import volume_name_for, with_volume_names_of

OPERATORS: tuple[str, ...] = get_args(Operator)
_EMPTY_IS_NONE = ("UNIQUE", "CLUSTER", "GROUP_BY")
_ARCHIVES = (".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip")
NOTHING: Mapping[str, App] = MappingProxyType({})
_HOST = (Network(mode="host"),)
_LEGACY_MODES = {"BRIDGE": "container/bridge", "HOST": "host", "USER": "container"}
_OLD_BRIDGE = "mesos-bridge"


class DockerForm(msgspec.Struct, frozen=True):
    """A Docker image. `network` and `portMappings` were here until 1.4."""

    image: str
    credential: FormerCredential | None = None
    pullConfig: PullConfig | None = None
    forcePullImage: bool = False
    parameters: tuple[DockerParameter, ...] = ()
    privileged: bool = False
    network: Literal["BRIDGE", "HOST", "NONE", "USER"] | None = None
    portMappings: tuple[PortMapping, ...] | None = None


class VolumeForm(msgspec.Struct, frozen=True):
    """A volume; the mode may be left out."""

    containerPath: str
    mode: Literal["RO", "RW"] = "RW"
    hostPath: str | None = None
    persistent: PersistentVolume | None = None
    external: ExternalVolume | None = None
    secret: str | None = None


class ContainerForm(msgspec.Struct, frozen=True):
    """A container; the type may be left out."""

    type: EngineType | None = None
    docker: DockerForm | None = None
    appc: AppC | None = None
    volumes: tuple[VolumeForm, ...] = ()
    portMappings: tuple[PortMapping, ...] | None = None


class DiscoveryPort(msgspec.Struct, frozen=True):
    """A port of `ipAddress`."""

    name: str
    number: int = 0
    protocol: PortProtocol = "tcp"
    labels: dict[str, str] = {}


class Discovery(msgspec.Struct, frozen=True):
    """The ports of `ipAddress`."""

    ports: tuple[DiscoveryPort, ...] = ()


class IpAddress(msgspec.Struct, frozen=True):
    """An IP address for each instance, as it was written until 1.4; now a network of mode container."""

    networkName: str | None = None
    labels: dict[str, str] = {}
    discovery: Discovery | None = None


class AppForm(msgspec.Struct, frozen=True):
    """An app, or a change of one."""

    id: str | None = None
    acceptedResourceRoles: tuple[str, ...] | None = None
    args: tuple[str, ...] | None = None
    backoffFactor: float | None = None
    backoffSeconds: int | None = None
    check: AppCheck | None = None
    cmd: str | None = None
    constraints: tuple[tuple[str | None, ...], ...] | None = None
    container: ContainerForm | None = None
    cpus: float | None = None
    dependencies: tuple[str, ...] | None = None
    disk: float | None = None
    env: dict[str, str | EnvSecret] | None = None
    executor: str | None = None
    fetch: tuple[Fetch, ...] | None = None
    healthChecks: tuple[AppHealthCheck, ...] | None = None
    instances: int | None = None
    labels: dict[str, str] | None = None
    maxLaunchDelaySeconds: int | None = None
    mem: float | None = None
    gpus: int | None = None
    networks: tuple[Network, ...] | None = None
    portDefinitions: tuple[PortDefinition, ...] | None = None
    readinessChecks: tuple[ReadinessCheck, ...] | None = None
    residency: Residency | None = None
    resourceLimits: ResourceLimits | None = None
    requirePorts: bool | None = None
    secrets: dict[str, SecretSource] | None = None
    taskKillGracePeriodSeconds: int | None = None
    tty: bool | None = None
    upgradeStrategy: UpgradeStrategy | None = None
    user: str | None = None
    killSelection: KillSelection | None = None
    unreachableStrategy: UnreachableStrategy | Literal["disabled"] | None = None
    version: str | None = None
    # The forms of earlier releases.
    ipAddress: IpAddress | None = None
    ports: tuple[int, ...] | None = None
    uris: tuple[str, ...] | None = None


_TRANSLATED = {"id", "constraints", "container", "fetch", "networks", "portDefinitions", "dependencies", "version"}
_TAKEN = tuple(name for name in App.__struct_fields__ if name in AppForm.__struct_fields__ and name not in _TRANSLATED)
"""Fields that are taken over unchanged."""
_CHANGES = tuple(name for name in AppForm.__struct_fields__ if name not in ("id", "version"))


def parse_app(
    raw: object, *, base: str = ROOT, network_name: str | None = None, present: Mapping[str, App] = NOTHING
) -> App:
    """A whole app.

    `base` is the group that its ids are relative to, `network_name` the network for container networks without a name,
    `present` the apps by id, one of which it may replace.
    Raises InvalidJson, and ValidationError if old and new forms contradict each other.
    """
    form = read(raw, AppForm)
    if form.id is None:
        raise InvalidJson(Violation("/id", "error.path.missing"))
    id = absolute(form.id, base)
    if id not in present:
        return _complete(App(id), form, network_name, old=None)
    old = present[id]
    return with_volume_names_of(old, _complete(_replacement(old), form, network_name, old=old))


def update_app(old: App, raw: object, *, partial: bool = True, network_name: str | None = None) -> App:
    """The app after a change: fields that are left out stay as they were (`partial`), or get their defaults.

    The id and the versions stay; `versioned` sets new ones. Raises as `parse_app` does.
    """
    form = read(raw, AppForm)
    if form.version is not None and any(getattr(form, name) is not None for name in _CHANGES):
        raise ValidationError(Violation("/", "The 'version' field may only be combined with the 'id' field."))
    start = old if partial else _replacement(old)
    return with_volume_names_of(old, _complete(start, form, network_name, old=old))


def _replacement(old: App) -> App:
    """An app with defaults in place of an old one. It keeps `maxLaunchDelaySeconds`, whose default was 300 in earlier
    releases: nothing may restart because of that."""
    info = old.versionInfo and msgspec.structs.replace(old.versionInfo, statesStrategy=False)
    return App(old.id, maxLaunchDelaySeconds=old.maxLaunchDelaySeconds, version=old.version, versionInfo=info)


def _complete(start: App, form: AppForm, network_name: str | None, *, old: App | None) -> App:
    _refuse_contradictions(form)
    group = parent(start.id)
    fields: dict[str, Any] = {name: value for name in _TAKEN if (value := getattr(form, name)) is not None}
    if form.constraints is not None:
        fields["constraints"] = _constraints(form.constraints)
    if form.dependencies is not None:
        fields["dependencies"] = tuple(sorted({absolute(id, group) for id in form.dependencies}))
    if (fetch := _fetch(form)) is not None:
        fields["fetch"] = fetch
    fields |= _cleared_fields(form)
    if (networks := _networks(form)) is not None:
        fields["networks"] = networks or _HOST
    container = form.container or (ContainerForm("MESOS") if form.ipAddress else None)
    if container is not None:
        fields["container"] = _container(container, form)
    if (ports := _port_definitions(form)) is not None:
        fields["portDefinitions"] = ports
    app = _with_defaults(msgspec.structs.replace(start, **fields), form, network_name)
    return with_implied_strategy(app, old) if form.unreachableStrategy is None else app


def _fetch(form: AppForm) -> tuple[Fetch, ...] | None:
    """The files to fetch, given as `fetch` or as the older `uris`; None if both are left out."""
    if form.fetch or form.uris is None:
        return form.fetch
    return tuple(Fetch(uri, extract=uri.endswith(_ARCHIVES)) for uri in form.uris)


def _port_definitions(form: AppForm) -> tuple[PortDefinition, ...] | None:
    """The ports, given as `portDefinitions` or as the older `ports`; None if both are left out."""
    if form.portDefinitions is not None or form.ports is None:
        return form.portDefinitions
    return tuple(PortDefinition(port) for port in form.ports)


def _cleared_fields(form: AppForm) -> dict[str, Any]:
    """`cmd` and `args` replace each other, and an empty `user` or `resourceLimits` removes the present one."""
    fields: dict[str, Any] = {}
    if form.cmd is not None and not form.args:
        fields["args"] = ()
    elif form.args and form.cmd is None:
        fields["cmd"] = None
    if form.user == "":
        fields["user"] = None
    if form.resourceLimits == ResourceLimits():
        fields["resourceLimits"] = None
    return fields


def _refuse_contradictions(form: AppForm) -> None:
    """Refuse a definition whose older and newer forms disagree."""
    violations = list(_contradictions(form))
    if form.container:
        violations += _container_contradictions(form.container, form)
    if violations:
        raise ValidationError(*violations)


def _contradictions(form: AppForm) -> Iterator[Violation]:
    if form.uris and form.fetch and form.uris != tuple(item.uri for item in form.fetch):
        yield Violation("/uris", "may not be set in conjunction with fetch")
    if form.ports and form.portDefinitions and form.ports != tuple(port.port for port in form.portDefinitions):
        yield Violation("/", "cannot specify both ports and port definitions")
    if form.ipAddress and (form.ports or form.portDefinitions):
        yield Violation("/", "cannot specify both an IP address and port")
    if form.ipAddress and form.networks:
        yield Violation("/", "must not specify both networks and ipAddress")


def _container_contradictions(container: ContainerForm, form: AppForm) -> Iterator[Violation]:
    if docker := container.docker:
        if docker.network and form.networks:
            yield Violation("/", "must not specify both container.docker.network and networks")
        if docker.network == "NONE":
            yield Violation("/container/docker/network", "NONE is not supported")
        if docker.portMappings and container.portMappings:
            yield Violation("/container", "cannot specify both portMappings and docker.portMappings")
    if form.ipAddress and form.ipAddress.discovery and form.ipAddress.discovery.ports:
        if _engine(container) == "DOCKER":
            yield Violation("/ipAddress", "ipAddress/discovery is not allowed for Docker containers")
        elif container.portMappings:
            yield Violation("/container/portMappings", "may not be set in conjunction with ipAddress/discovery")


def _constraints(rows: tuple[tuple[str | None, ...], ...]) -> tuple[Constraint, ...]:
    wrong, constraints = [], []
    for i, row in enumerate(rows):
        words = row[:2] if row[2:] == (None,) else row
        operator = (words[1] or "").upper() if len(words) > 1 else ""
        if not 2 <= len(words) <= 3:
            wrong.append(Violation(f"/constraints({i})", "Each constraint must have either 2 or 3 fields"))
        elif operator not in OPERATORS:
            known = ", ".join(OPERATORS)
            wrong.append(Violation(f"/constraints({i})", f"{words[1]} is not a valid operator: use one of {known}"))
        else:
            valued = words[2:] if words[2:] != ("",) or operator not in _EMPTY_IS_NONE else ()
            constraints.append(msgspec.convert([words[0] or "", operator, *valued], Constraint))
    if wrong:
        raise ValidationError(*wrong)
    return tuple(dict.fromkeys(constraints))


def _networks(form: AppForm) -> tuple[Network, ...] | None:
    """The networks, in whatever form they are given; None if they are left out."""
    docker = form.container.docker if form.container else None
    address = form.ipAddress
    if docker and docker.network:
        mode = _LEGACY_MODES[docker.network]
    elif address:
        mode = "container/bridge" if address.networkName == _OLD_BRIDGE else "container"
    else:
        return form.networks
    named = address if address and mode != "host" else None
    name = named.networkName if named and mode == "container" else None
    return (msgspec.convert({"mode": mode, "name": name, "labels": named.labels if named else {}}, Network),)


def _engine(form: ContainerForm) -> str:
    return form.type or ("DOCKER" if form.docker else "MESOS")


def _container(form: ContainerForm, app: AppForm) -> Container:
    ports = form.portMappings
    if not ports and form.docker and form.docker.portMappings is not None:
        ports = form.docker.portMappings
    if ports is None and app.ipAddress and app.ipAddress.discovery and app.ipAddress.discovery.ports:
        ports = tuple(
            PortMapping(port.number, labels=port.labels, name=port.name, protocol=port.protocol)
            for port in app.ipAddress.discovery.ports
        )
    return Container(
        "DOCKER" if _engine(form) == "DOCKER" else "MESOS",
        docker=msgspec.convert(form.docker, Docker, from_attributes=True) if form.docker else None,
        appc=form.appc,
        volumes=_volumes(form),
        portMappings=ports,
    )


def _volumes(form: ContainerForm) -> tuple[AppVolume, ...]:
    """With an image, a persistent volume at an absolute path is short for Marathon's two entries: the volume in the
    sandbox, and its mount. Only those are stored. The mounts come last, so that errors keep their indexes."""
    volumes, mounts = [], []
    for written in form.volumes:
        volume = msgspec.convert(written, AppVolume, from_attributes=True)
        name = volume_name_for(volume.containerPath)
        if form.docker and volume.persistent and volume.containerPath.startswith("/") and name:
            mounts.append(AppVolume(volume.containerPath, volume.mode, hostPath=name))
            volume = msgspec.structs.replace(volume, containerPath=name)
        volumes.append(volume)
    return (*volumes, *mounts)


def _with_defaults(app: App, form: AppForm, network_name: str | None) -> App:
    """Fill in defaults that depend on other fields."""
    app = _with_ports(app, form, network_name)
    fields: dict[str, Any] = {}
    if app.healthChecks:
        fields["healthChecks"] = tuple(_check(check, bool(app.ports)) for check in app.healthChecks)
    if app.resident:
        fields["residency"] = app.residency or Residency()
        if app.unreachableStrategy == UnreachableStrategy() and form.unreachableStrategy is None:
            fields["unreachableStrategy"] = "disabled"
        if app.upgradeStrategy == UpgradeStrategy() and form.upgradeStrategy is None:
            fields["upgradeStrategy"] = UpgradeStrategy(maximumOverCapacity=0.0, minimumHealthCapacity=0.5)
    if app.acceptedResourceRoles is not None:
        fields["acceptedResourceRoles"] = tuple(dict.fromkeys(app.acceptedResourceRoles))
    return msgspec.structs.replace(app, **fields)


def _check(check: AppHealthCheck, ports: bool) -> AppHealthCheck:
    """Ask the first port unless another is given, and do not ignore 1xx answers; only COMMAND has a command."""
    if ports and check.protocol != "COMMAND" and check.port is None and check.portIndex is None:
        check = msgspec.structs.replace(check, portIndex=0)
    if check.protocol != "COMMAND" and check.command is not None:
        check = msgspec.structs.replace(check, command=None)
    if check.protocol in ("HTTP", "HTTPS") and check.ignoreHttp1xx is None:
        check = msgspec.structs.replace(check, ignoreHttp1xx=False)
    return check


def _with_ports(app: App, form: AppForm, network_name: str | None) -> App:
    """Port definitions for host networking, port mappings for other networks; a single port if none is given."""
    replace = msgspec.structs.replace
    if app.network == "host":
        container = app.container and replace(app.container, portMappings=None)
        ports = app.portDefinitions if app.portDefinitions is not None else (PortDefinition(name="default"),)
        return replace(app, container=container, portDefinitions=ports)
    networks = tuple(
        replace(network, name=network_name) if network.mode == "container" and not network.name else network
        for network in app.networks
    )
    container = app.container or Container()
    mappings = (PortMapping(name="default"),) if container.portMappings is None else container.portMappings
    unmapped_ports = (form.ports or form.portDefinitions or ())[len(mappings) :]
    mappings += tuple(PortMapping() for _ in unmapped_ports)
    if app.network == "container/bridge":
        mappings = tuple(replace(mapping, hostPort=0) if mapping.hostPort is None else mapping for mapping in mappings)
    container = replace(container, portMappings=mappings)
    return replace(app, networks=networks, container=container, portDefinitions=None, requirePorts=False)
