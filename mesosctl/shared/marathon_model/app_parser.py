"""Parses the JSON of an app, in any notation that Marathon 1.5 accepts, into an `App` with all defaults filled in.

The JSON is first read into a "form": an `AppForm`, with nested structs that are also named `…Form`. A form describes
what clients may send. Nearly every field is optional, and the notations of earlier Marathon releases are allowed. The
form's fields are then translated to the current notation and applied to a new or an existing app.

Sources: docs/networking.md and docs/ports.md of Marathon 1.5 for the meaning of the older notations, and Marathon's
RAML for the defaults.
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
from mesosctl.shared.marathon_model.group import ROOT, make_absolute, parent
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.single_instance import with_implied_strategy
from mesosctl.shared.marathon_model.volume_names import volume_name_for, with_volume_names_of

OPERATORS: tuple[str, ...] = get_args(Operator)
_EMPTY_IS_NONE = ("UNIQUE", "CLUSTER", "GROUP_BY")
"""The constraint operators for which an empty value means the same as no value."""
_ARCHIVES = (".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip")
NO_APPS: Mapping[str, App] = MappingProxyType({})
_HOST_NETWORKS = (Network(mode="host"),)
_LEGACY_MODES = {"BRIDGE": "container/bridge", "HOST": "host", "USER": "container"}
_LEGACY_BRIDGE_NAME = "mesos-bridge"


class DockerForm(msgspec.Struct, frozen=True):
    """A Docker image as clients send it. `network` and `portMappings` are the notation of Marathon 1.4 and earlier."""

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
    """One port in `ipAddress.discovery`, which is Marathon 1.4's notation for the ports of a container."""

    name: str
    number: int = 0
    protocol: PortProtocol = "tcp"
    labels: dict[str, str] = {}


class Discovery(msgspec.Struct, frozen=True):
    """The field `ipAddress.discovery`, which lists a container's ports in Marathon 1.4's notation."""

    ports: tuple[DiscoveryPort, ...] = ()


class IpAddress(msgspec.Struct, frozen=True):
    """Marathon 1.4's notation for giving each instance an IP address. It becomes a network of the mode `container`."""

    networkName: str | None = None
    labels: dict[str, str] = {}
    discovery: Discovery | None = None


class AppForm(msgspec.Struct, frozen=True):
    """An app, or a change to an app, as clients send it. A field that is left out is None."""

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
    # The notations of earlier Marathon releases.
    ipAddress: IpAddress | None = None
    ports: tuple[int, ...] | None = None
    uris: tuple[str, ...] | None = None


_TRANSLATED = {"id", "constraints", "container", "fetch", "networks", "portDefinitions", "dependencies", "version"}
_COPIED_FIELDS = tuple(
    name for name in App.__struct_fields__ if name in AppForm.__struct_fields__ and name not in _TRANSLATED
)
"""The fields that are copied from the form to the app without translation."""
_CHANGEABLE_FIELDS = tuple(name for name in AppForm.__struct_fields__ if name not in ("id", "version"))


def parse_app(
    raw: object, *, base: str = ROOT, network_name: str | None = None, present: Mapping[str, App] = NO_APPS
) -> App:
    """Parse the complete definition of an app.

    Relative ids are resolved against the group `base`. `network_name` is the default for container networks without a
    name.

    `present` has the existing apps by id. If the new app replaces an existing app, the new app inherits `version`,
    `versionInfo` and the names of the persistent volumes.

    Raise InvalidJson if the JSON cannot be read, or ValidationError if older and newer notations contradict each other.
    """
    form = read(raw, AppForm)
    if form.id is None:
        raise InvalidJson(Violation("/id", "error.path.missing"))

    id = make_absolute(form.id, base)
    if id not in present:
        return _apply_form(App(id), form, network_name, old=None)
    old = present[id]
    # `with_volume_names_of` keeps the names under which the old app's persistent volumes are stored.
    return with_volume_names_of(old, _apply_form(_reset_to_defaults(old), form, network_name, old=old))


def update_app(old: App, raw: object, *, partial: bool = True, network_name: str | None = None) -> App:
    """Return the app `old` with the change in the JSON `raw` applied.

    With `partial`, fields that the JSON leaves out keep their values. Without `partial`, they get their defaults. The
    id, `version` and `versionInfo` are kept. `versions.py` sets the new version later. Raise the same errors as
    `parse_app`.
    """
    form = read(raw, AppForm)
    if form.version is not None and any(getattr(form, name) is not None for name in _CHANGEABLE_FIELDS):
        raise ValidationError(Violation("/", "The 'version' field may only be combined with the 'id' field."))
    start = old if partial else _reset_to_defaults(old)
    return with_volume_names_of(old, _apply_form(start, form, network_name, old=old))


def _reset_to_defaults(old: App) -> App:
    """Return a blank app, as the starting point for a definition that replaces `old` completely.

    The result has the id, `version` and `versionInfo` of `old`, and defaults in the other fields. Only the flag
    `versionInfo.statesStrategy` is cleared.

    `maxLaunchDelaySeconds` is kept too. Its default was 300 in earlier releases of mesosctl, so an old app may be
    stored with that value. Resetting the field to today's default would count as a change, and would restart the app.
    """
    # `statesStrategy` records that the old JSON explicitly asked for the default upgrade strategy. That says nothing
    # about the new JSON, so clear the flag.
    info = msgspec.structs.replace(old.versionInfo, statesStrategy=False) if old.versionInfo else None
    return App(old.id, maxLaunchDelaySeconds=old.maxLaunchDelaySeconds, version=old.version, versionInfo=info)


def _apply_form(base_app: App, form: AppForm, network_name: str | None, *, old: App | None) -> App:
    """Return `base_app` with the fields that the form sets, translated to the current notation.

    Defaults that depend on other fields are then filled in. `old` is the stored app that is being changed, if any.
    `base_app` is `old` for a partial update, and otherwise a blank app.
    """
    _refuse_contradictions(form)

    group = parent(base_app.id)
    fields: dict[str, Any] = {name: value for name in _COPIED_FIELDS if (value := getattr(form, name)) is not None}
    if form.constraints is not None:
        fields["constraints"] = _parse_constraints(form.constraints)
    if form.dependencies is not None:
        fields["dependencies"] = tuple(sorted({make_absolute(id, group) for id in form.dependencies}))
    if (fetch := _read_fetch(form)) is not None:
        fields["fetch"] = fetch
    fields |= _find_cleared_fields(form)

    if (networks := _read_networks(form)) is not None:
        fields["networks"] = networks or _HOST_NETWORKS
    # The older `ipAddress` implies a container.
    container = form.container or (ContainerForm(type="MESOS") if form.ipAddress else None)
    if container is not None:
        fields["container"] = _build_container(container, form)
    if (ports := _read_port_definitions(form)) is not None:
        fields["portDefinitions"] = ports

    app = _with_defaults(msgspec.structs.replace(base_app, **fields), form, network_name)
    # An app with the label MARATHON_SINGLE_INSTANCE_APP must not run twice, so it has a different default strategy.
    return with_implied_strategy(app, old) if form.unreachableStrategy is None else app


def _read_fetch(form: AppForm) -> tuple[Fetch, ...] | None:
    """Return the files to fetch, from `fetch` or the older `uris`. Return None if both are left out."""
    if form.fetch or form.uris is None:
        return form.fetch
    return tuple(Fetch(uri, extract=uri.endswith(_ARCHIVES)) for uri in form.uris)


def _read_port_definitions(form: AppForm) -> tuple[PortDefinition, ...] | None:
    """Return the ports, from `portDefinitions` or the older `ports`. Return None if both are left out."""
    if form.portDefinitions is not None or form.ports is None:
        return form.portDefinitions
    return tuple(PortDefinition(port) for port in form.ports)


def _find_cleared_fields(form: AppForm) -> dict[str, Any]:
    """Return the app's fields that the form resets, with their empty values.

    Setting `cmd` clears `args`, and setting `args` clears `cmd`. An empty `user` or `resourceLimits` clears that field.
    """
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
    """Raise ValidationError if a definition uses older and newer notations that disagree."""
    violations = list(_find_contradictions(form))
    if form.container:
        violations += _find_container_contradictions(form.container, form)
    if violations:
        raise ValidationError(*violations)


def _find_contradictions(form: AppForm) -> Iterator[Violation]:
    if form.uris and form.fetch and form.uris != tuple(item.uri for item in form.fetch):
        yield Violation("/uris", "may not be set in conjunction with fetch")
    if form.ports and form.portDefinitions and form.ports != tuple(port.port for port in form.portDefinitions):
        yield Violation("/", "cannot specify both ports and port definitions")
    if form.ipAddress and (form.ports or form.portDefinitions):
        yield Violation("/", "cannot specify both an IP address and port")
    if form.ipAddress and form.networks:
        yield Violation("/", "must not specify both networks and ipAddress")


def _find_container_contradictions(container: ContainerForm, form: AppForm) -> Iterator[Violation]:
    """Yield a violation for each conflict between the older and newer notations for a container's network and ports."""
    if docker := container.docker:
        if docker.network and form.networks:
            yield Violation("/", "must not specify both container.docker.network and networks")
        if docker.network == "NONE":
            yield Violation("/container/docker/network", "NONE is not supported")
        if docker.portMappings and container.portMappings:
            yield Violation("/container", "cannot specify both portMappings and docker.portMappings")

    if form.ipAddress and form.ipAddress.discovery and form.ipAddress.discovery.ports:
        if _infer_container_type(container) == "DOCKER":
            yield Violation("/ipAddress", "ipAddress/discovery is not allowed for Docker containers")
        elif container.portMappings:
            yield Violation("/container/portMappings", "may not be set in conjunction with ipAddress/discovery")


def _parse_constraints(rows: tuple[tuple[str | None, ...], ...]) -> tuple[Constraint, ...]:
    """Parse constraints that are written as `[field, operator]` or `[field, operator, value]`, dropping duplicates.

    A null value counts as left out. Raise a ValidationError that lists all malformed constraints.
    """
    violations, constraints = [], []
    for index, row in enumerate(rows):
        has_null_value = row[2:] == (None,)
        parts = row[:2] if has_null_value else row
        operator = (parts[1] or "").upper() if len(parts) > 1 else ""
        if not 2 <= len(parts) <= 3:
            violations.append(Violation(f"/constraints({index})", "Each constraint must have either 2 or 3 fields"))
        elif operator not in OPERATORS:
            known = ", ".join(OPERATORS)
            message = f"{parts[1]} is not a valid operator: use one of {known}"
            violations.append(Violation(f"/constraints({index})", message))
        else:
            has_empty_optional_value = parts[2:] == ("",) and operator in _EMPTY_IS_NONE
            value_part = () if has_empty_optional_value else parts[2:]
            constraints.append(msgspec.convert([parts[0] or "", operator, *value_part], Constraint))

    if violations:
        raise ValidationError(*violations)
    return tuple(dict.fromkeys(constraints))


def _read_networks(form: AppForm) -> tuple[Network, ...] | None:
    """Return the networks, from the older `container.docker.network` or `ipAddress`, or else from `networks`.

    Return None if all of these are left out.
    """
    docker = form.container.docker if form.container else None
    address = form.ipAddress
    if docker and docker.network:
        mode = _LEGACY_MODES[docker.network]
    elif address:
        mode = "container/bridge" if address.networkName == _LEGACY_BRIDGE_NAME else "container"
    else:
        return form.networks

    # The labels of `ipAddress` do not apply to the host's network, and its name applies only to the mode `container`.
    labels = address.labels if address and mode != "host" else {}
    name = address.networkName if address and mode == "container" else None
    return (msgspec.convert({"mode": mode, "name": name, "labels": labels}, Network),)


def _infer_container_type(form: ContainerForm) -> EngineType:
    return form.type or ("DOCKER" if form.docker else "MESOS")


def _build_container(container: ContainerForm, form: AppForm) -> Container:
    """Return the container in the current notation.

    Its port mappings may also come from the older `docker.portMappings` or `ipAddress.discovery`.
    """
    ports = container.portMappings
    if not ports and container.docker and container.docker.portMappings is not None:
        ports = container.docker.portMappings
    discovery = form.ipAddress.discovery if form.ipAddress else None
    if ports is None and discovery and discovery.ports:
        ports = tuple(
            PortMapping(port.number, labels=port.labels, name=port.name, protocol=port.protocol)
            for port in discovery.ports
        )

    return Container(
        _infer_container_type(container),
        docker=msgspec.convert(container.docker, Docker, from_attributes=True) if container.docker else None,
        appc=container.appc,
        volumes=_expand_volumes(container),
        portMappings=ports,
    )


def _expand_volumes(form: ContainerForm) -> tuple[AppVolume, ...]:
    """Return the container's volumes, with the short notation for a persistent volume expanded.

    Marathon needs two entries to give a Docker container a persistent volume: the volume itself in the sandbox, and a
    mount of that volume into the container. A client may instead write a single persistent volume at an absolute path.
    For example, `/var/lib/data` becomes the volume `var-lib-data` and a mount at `/var/lib/data`. The short notation
    itself is not stored.

    The added mounts come last, so that errors still refer to the indexes that the client sent.
    """
    volumes, mounts = [], []
    for volume_form in form.volumes:
        volume = msgspec.convert(volume_form, AppVolume, from_attributes=True)
        name = volume_name_for(volume.containerPath)
        uses_short_notation = form.docker and volume.persistent and volume.containerPath.startswith("/")
        if uses_short_notation and name:
            mounts.append(AppVolume(volume.containerPath, volume.mode, hostPath=name))
            volume = msgspec.structs.replace(volume, containerPath=name)
        volumes.append(volume)
    return (*volumes, *mounts)


def _with_defaults(app: App, form: AppForm, network_name: str | None) -> App:
    """Return the app with the defaults that depend on other fields: for ports, health checks and persistent volumes.

    Duplicates in `acceptedResourceRoles` are dropped too.
    """
    app = _with_ports(app, form, network_name)
    fields: dict[str, Any] = {}
    if app.healthChecks:
        fields["healthChecks"] = tuple(_with_check_defaults(check, bool(app.ports)) for check in app.healthChecks)

    # A "resident" app has persistent volumes. Its instances stay on their agents, so its default strategies differ.
    if app.resident:
        fields["residency"] = app.residency or Residency()
        if app.unreachableStrategy == UnreachableStrategy() and form.unreachableStrategy is None:
            fields["unreachableStrategy"] = "disabled"
        if app.upgradeStrategy == UpgradeStrategy() and form.upgradeStrategy is None:
            fields["upgradeStrategy"] = UpgradeStrategy(maximumOverCapacity=0.0, minimumHealthCapacity=0.5)

    if app.acceptedResourceRoles is not None:
        fields["acceptedResourceRoles"] = tuple(dict.fromkeys(app.acceptedResourceRoles))
    return msgspec.structs.replace(app, **fields)


def _with_check_defaults(check: AppHealthCheck, app_has_ports: bool) -> AppHealthCheck:
    """Return a health check with its defaults filled in.

    By default, a check uses the app's first port, and an HTTP check does not ignore 1xx responses. The field `command`
    is dropped unless the protocol is COMMAND.
    """
    names_no_port = check.port is None and check.portIndex is None
    if app_has_ports and check.protocol != "COMMAND" and names_no_port:
        check = msgspec.structs.replace(check, portIndex=0)
    if check.protocol != "COMMAND" and check.command is not None:
        check = msgspec.structs.replace(check, command=None)
    if check.protocol in ("HTTP", "HTTPS") and check.ignoreHttp1xx is None:
        check = msgspec.structs.replace(check, ignoreHttp1xx=False)
    return check


def _with_ports(app: App, form: AppForm, network_name: str | None) -> App:
    """Return the app with its ports in the field that its network mode uses.

    Host networking uses `portDefinitions`, and the other modes use the container's `portMappings`. If that field is not
    set, the app gets a single port. A container network without a name gets `network_name`.
    """
    replace = msgspec.structs.replace
    if app.network == "host":
        container = replace(app.container, portMappings=None) if app.container else None
        ports = app.portDefinitions if app.portDefinitions is not None else (PortDefinition(name="default"),)
        return replace(app, container=container, portDefinitions=ports)

    networks = tuple(
        replace(network, name=network_name) if network.mode == "container" and not network.name else network
        for network in app.networks
    )

    container = app.container or Container()
    mappings = (PortMapping(name="default"),) if container.portMappings is None else container.portMappings
    # If the form lists more ports than there are mappings, each further port gets a default mapping.
    unmapped_ports = (form.ports or form.portDefinitions or ())[len(mappings) :]
    mappings += tuple(PortMapping() for _ in unmapped_ports)
    if app.network == "container/bridge":
        mappings = tuple(replace(mapping, hostPort=0) if mapping.hostPort is None else mapping for mapping in mappings)

    container = replace(container, portMappings=mappings)
    return replace(app, networks=networks, container=container, portDefinitions=None, requirePorts=False)
