"""Records which fields of a Mesos task mesosctl's own Mesos supports, and finds the unsupported fields in a task.

`FIELDS` has a rule for every field of TaskInfo, ExecutorInfo, ContainerInfo and the messages inside them. A field is
implemented, or is harmless to ignore, or makes the task fail with an error ("refused"). Some fields are refused only
for certain values, or depending on where the task runs. If a field is always refused or ignored, its nested fields are
not listed.

A test checks that `FIELDS` covers the whole protocol, and generates the reference page docs/reference/mesos-fields.md.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, StrEnum, auto
from functools import cache
from typing import Any

import msgspec

from mesosctl.runtime.container_info import BRIDGE_NETWORK, runs_in_docker
from mesosctl.runtime.protocol import basics, containers, tasks
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo, LinuxInfo, NetworkInfo
from mesosctl.runtime.protocol.resources import Image, MountPropagation, Resource, Value, Volume
from mesosctl.runtime.protocol.tasks import CheckInfo, ExecutorInfo, HealthCheck, TaskInfo
from mesosctl.runtime.protocol.wire import WireMessage, fields


class Place(Enum):
    """Where a command runs."""

    HOST = auto()
    """As a plain process on the host."""
    POD = auto()
    """As part of a pod: on the host, in a nested container."""
    DOCKER = auto()
    """In the Docker engine. The container has the type DOCKER, or has the type MESOS and a Docker image."""


class Support(StrEnum):
    """How far a field is supported, in the words of the reference page."""

    IMPLEMENTED = "implemented"
    HARMLESS = "harmless"
    PARTLY = "partly refused"
    REFUSED = "refused"


RefusalCondition = Callable[[Any, Place], object]
"""A function that returns a true value if a field must be refused.

Its arguments are the message that contains the field, and the place where the task runs.
"""


class FieldRule(msgspec.Struct, frozen=True):
    """The support for one field. `note` is shown in the reference page, and in the error if the field is refused."""

    support: Support
    note: str = ""
    refuses: RefusalCondition | None = None
    """Decides whether a field that is set must be refused. None if the field is always accepted."""


def _mark_implemented(*names: str, **notes: str) -> dict[str, FieldRule]:
    """Return the rules for implemented fields. Pass a field as `name="note"` to give it a note."""
    return {name: FieldRule(Support.IMPLEMENTED, note) for name, note in (dict.fromkeys(names, "") | notes).items()}


def _mark_harmless(reason: str) -> FieldRule:
    return FieldRule(Support.HARMLESS, reason)


def _refuse_always(reason: str) -> FieldRule:
    return FieldRule(Support.REFUSED, reason, lambda message, place: True)


def _refuse_if(refuses: RefusalCondition, reason: str) -> FieldRule:
    return FieldRule(Support.PARTLY, reason, refuses)


def _runs_on_host(message: object, place: Place) -> bool:
    return place is not Place.DOCKER


def _contradicts_docker(container: ContainerInfo, place: Place) -> bool:
    """Check whether `network_infos` asks for a network or a port mapping that the container's DockerInfo lacks."""
    docker = container.docker
    if docker is None:
        return False

    published = {(mapping.host_port, mapping.container_port) for mapping in docker.port_mappings}
    # The network mode USER allows any network name. BRIDGE allows only the bridge's name, and the other modes allow no
    # name.
    implied_names = (None, "", BRIDGE_NETWORK) if docker.network is _Network.BRIDGE else (None, "")
    for network in container.network_infos:
        if docker.network is not _Network.USER and network.name not in implied_names:
            return True
        if any((mapping.host_port, mapping.container_port) not in published for mapping in network.port_mappings):
            return True
    return False


def _is_unsupported_source(source: Volume.Source, place: Place) -> bool:
    """Check whether a volume has a type of source that cannot be mounted where the task runs."""
    if source.type is _Source.Type.DOCKER_VOLUME:
        return place is not Place.DOCKER
    return source.type not in (_Source.Type.HOST_PATH, _Source.Type.SANDBOX_PATH, _Source.Type.SECRET)


def _asks_for_other_ipc_mode(linux: LinuxInfo, place: Place) -> bool:
    """Check whether `ipc_mode` differs from what the task will get: PRIVATE in Docker, and SHARE_PARENT elsewhere."""
    asks_for_private = linux.ipc_mode is LinuxInfo.IpcMode.PRIVATE
    gets_private = place is Place.DOCKER
    return asks_for_private != gets_private


_Network = ContainerInfo.DockerInfo.Network
_Source = Volume.Source
_Disk = Resource.DiskInfo

# The notes and rules that several fields share. In these texts, "the state" is the response of the endpoint `/state`.
_SHOWN_IN_STATE_NOTE = "shown in the state, for service discovery and other clients"
_MATCHES_OFFER_NOTE = "must match the offer"
_CHECK_COMMAND_NOTE = "runs as the task does; as in Apache Mesos, its own `user` and `uris` are not needed"
"""The command of a check runs as the task's user and in its sandbox, so the command's `user` and `uris` are ignored."""
_CNI_ONLY_RULE = _mark_harmless("only CNI plugins read it")
_CAPABILITIES_RULE = _refuse_always(
    "capabilities are not set; use type DOCKER with the parameters `cap-add` and `cap-drop`"
)
_ONLY_DOCKER_IMAGES_NOTE = "only Docker images are run"

# The rule for each field, by message type and field name. Each text is a note, which the reference page prints beside
# the name of its field. So "it" in a note means that field, and a value such as "false" is a value of that field. "Type
# DOCKER" and "type MESOS" are values of `ContainerInfo.type`, and a "parameter" is an option of `docker run`.
FIELDS: dict[type[WireMessage], dict[str, FieldRule]] = {
    TaskInfo: _mark_implemented(
        *("name", "task_id", "agent_id", "resources", "command", "container", "health_check", "check", "kill_policy"),
        *("labels", "max_completion_time"),
        executor="a framework's own executor gets the task as it is, and decides what the other fields mean",
        data="passed to the executor",
        discovery=_SHOWN_IN_STATE_NOTE,
        limits="enforced in Docker, and on the host by `tasks.enforce_cpus` and `tasks.enforce_mem`",
    ),
    ExecutorInfo: _mark_implemented(
        *("executor_id", "type", "framework_id", "command", "container", "resources", "name", "source", "labels"),
        "shutdown_grace_period",
        data="passed to the executor",
        discovery=_SHOWN_IN_STATE_NOTE,
    ),
    CommandInfo: _mark_implemented(
        *("uris", "environment", "shell", "value", "arguments"),
        user="without it, a container of type DOCKER runs as its image's user, not as the framework's",
    ),
    CommandInfo.URI: _mark_implemented("value", "executable", "extract", "cache", "output_file"),
    containers.Environment: _mark_implemented("variables"),
    containers.Environment.Variable: _mark_implemented("name", "type", "value", "secret"),
    basics.Secret: {
        **_mark_implemented("type", "value"),
        "reference": _refuse_always("agents have no secret store; send a secret of type VALUE"),
    },
    basics.Secret.Value: _mark_implemented("data"),
    ContainerInfo: {
        **_mark_implemented("type", "volumes", "linux_info", "tty_info"),
        "hostname": _refuse_if(_runs_on_host, "a task without an image has the name of its host"),
        "docker": _refuse_if(
            lambda container, place: container.type is ContainerInfo.Type.MESOS,
            "a container of type MESOS has its image in `mesos.image`",
        ),
        "mesos": _refuse_if(
            lambda container, place: container.type is ContainerInfo.Type.DOCKER and container.mesos.image,
            "a container of type DOCKER has its image in `docker.image`",
        ),
        "network_infos": _refuse_if(
            _contradicts_docker, "with type DOCKER, they must agree with `docker.network` and `docker.port_mappings`"
        ),
        "rlimit_info": _refuse_if(
            lambda container, place: place is Place.POD and container.rlimit_info.rlimits,
            "the containers of a pod have the resource limits of the agent",
        ),
    },
    ContainerInfo.DockerInfo: _mark_implemented(
        *("image", "network", "port_mappings", "privileged", "force_pull_image", "volume_driver"),
        parameters="an unknown one fails the task, with its name in the message",
    ),
    ContainerInfo.DockerInfo.PortMapping: _mark_implemented("host_port", "container_port", "protocol"),
    ContainerInfo.MesosInfo: {
        "image": _refuse_if(lambda mesos, place: place is Place.POD, "the containers of a pod run without images")
    },
    Image: {
        **_mark_implemented("docker", "cached"),
        "type": _refuse_if(lambda image, place: image.type is not Image.Type.DOCKER, _ONLY_DOCKER_IMAGES_NOTE),
        "appc": _refuse_always(_ONLY_DOCKER_IMAGES_NOTE),
    },
    Image.Docker: _mark_implemented(
        "name", "credential", config="a Docker configuration with the login for the registry"
    ),
    basics.Credential: _mark_implemented("principal", "secret"),
    NetworkInfo: {
        **_mark_implemented("ip_addresses"),
        "name": _refuse_if(
            lambda network, place: network.name and place is not Place.DOCKER,
            "a task without an image uses the network of its host",
        ),
        "port_mappings": _refuse_if(
            lambda network, place: (
                place is not Place.DOCKER
                and any(mapping.host_port != mapping.container_port for mapping in network.port_mappings)
            ),
            "a task without an image listens on the ports of its host",
        ),
        "groups": _CNI_ONLY_RULE,
        "labels": _CNI_ONLY_RULE,
    },
    NetworkInfo.IPAddress: {
        "protocol": _mark_harmless("a container gets an address of each protocol that its network has"),
        "ip_address": _refuse_always("the network chooses the address; use type DOCKER with the parameter `ip`"),
    },
    NetworkInfo.PortMapping: _mark_implemented("host_port", "container_port", "protocol"),
    LinuxInfo: {
        # With `share_cgroups: false`, a container in a pod has its own limits, instead of sharing those of the pod.
        **_mark_implemented("seccomp", share_cgroups="false gives a container of a pod limits of its own"),
        "capability_info": _CAPABILITIES_RULE,
        "bounding_capabilities": _CAPABILITIES_RULE,
        "effective_capabilities": _CAPABILITIES_RULE,
        "share_pid_namespace": _refuse_if(
            lambda linux, place: linux.share_pid_namespace and place is Place.DOCKER,
            "a task with an image has process ids of its own; use type DOCKER with the parameter `pid`",
        ),
        "ipc_mode": _refuse_if(
            _asks_for_other_ipc_mode,
            "it is always PRIVATE for a task with an image, and SHARE_PARENT for others",
        ),
        "shm_size": _refuse_if(_runs_on_host, "a task without an image uses /dev/shm of its host"),
    },
    containers.SeccompInfo: {
        "profile_name": _refuse_always("agents have no profiles; use type DOCKER with the parameter `security-opt`"),
        "unconfined": _refuse_if(
            lambda seccomp, place: seccomp.unconfined and place is Place.DOCKER,
            "a task with an image has the engine's profile; use type DOCKER with the parameter `security-opt`",
        ),
    },
    containers.RLimitInfo: _mark_implemented("rlimits"),
    containers.RLimitInfo.RLimit: _mark_implemented("type", "hard", "soft"),
    containers.TTYInfo: _mark_implemented("window_size"),
    containers.TTYInfo.WindowSize: _mark_implemented("rows", "columns"),
    Volume: {
        **_mark_implemented(
            *("container_path", "host_path", "source"),
            # Volumes in pods, and persistent volumes of tasks on the host, are only symbolic links. A link cannot be
            # made read-only (RO).
            mode="RO is not enforced for symbolic links: the volumes of pods, and persistent volumes on the host",
        ),
        "image": _refuse_always("an image cannot be mounted as a volume"),
    },
    _Source: {
        **_mark_implemented("docker_volume", "host_path", "sandbox_path", "secret"),
        "type": _refuse_if(
            _is_unsupported_source,
            "a volume is a HOST_PATH, SANDBOX_PATH or SECRET, or a DOCKER_VOLUME of a task with an image",
        ),
        "csi_volume": _refuse_always("there are no CSI volumes"),
    },
    _Source.DockerVolume: {
        **_mark_implemented("name", "driver"),
        "driver_options": _refuse_if(
            lambda volume, place: volume.driver_options.parameter,
            "options are not passed to the driver; create the volume with `docker volume create`",
        ),
    },
    _Source.HostPath: _mark_implemented("path", "mount_propagation"),
    MountPropagation: {
        "mode": _refuse_if(
            lambda propagation, place: propagation.mode is MountPropagation.Mode.BIDIRECTIONAL,
            "the mounts of a task never reach its host",
        )
    },
    _Source.SandboxPath: {
        **_mark_implemented("path"),
        "type": _refuse_if(
            lambda path, place: path.type is _Source.SandboxPath.Type.PARENT and place is not Place.POD,
            "only the containers of a pod have a parent",
        ),
    },
    HealthCheck: _mark_implemented(
        *("type", "http", "tcp", "delay_seconds", "interval_seconds", "timeout_seconds", "consecutive_failures"),
        "grace_period_seconds",
        command=_CHECK_COMMAND_NOTE,
    ),
    HealthCheck.HTTPCheckInfo: {
        **_mark_implemented("port", "protocol", "scheme", "path"),
        "statuses": _mark_harmless("Apache Mesos does not use it either: 200 to 399 are healthy"),
    },
    HealthCheck.TCPCheckInfo: _mark_implemented("port", "protocol"),
    CheckInfo: _mark_implemented(
        "type", "command", "http", "tcp", "delay_seconds", "interval_seconds", "timeout_seconds"
    ),
    CheckInfo.Command: _mark_implemented(command=_CHECK_COMMAND_NOTE),
    CheckInfo.Http: _mark_implemented("port", "path"),
    CheckInfo.Tcp: _mark_implemented("port"),
    containers.KillPolicy: _mark_implemented("grace_period"),
    Resource: {
        **_mark_implemented(
            *("type", "scalar", "ranges", "set", "role", "allocation_info", "reservation", "reservations", "disk"),
            "shared",
            name="`gpus` and custom resources are counted, not isolated",
            revocable=_MATCHES_OFFER_NOTE,
        ),
        "provider_id": _refuse_always("there are no resource providers"),
    },
    Resource.AllocationInfo: _mark_implemented("role"),
    Resource.ReservationInfo: _mark_implemented("type", "role", "principal", "labels"),
    _Disk: _mark_implemented("persistence", "volume", source=_MATCHES_OFFER_NOTE),
    _Disk.Persistence: _mark_implemented("id", "principal"),
    _Disk.Source: _mark_implemented("type", "path", "mount", "vendor", "id", "metadata", "profile"),
    _Disk.Source.Path: _mark_implemented("root"),
    _Disk.Source.Mount: _mark_implemented("root"),
    Value.Scalar: _mark_implemented("value"),
    Value.Ranges: _mark_implemented("range"),
    Value.Range: _mark_implemented("begin", "end"),
    Value.Set: _mark_implemented("item"),
    tasks.DiscoveryInfo: _mark_implemented(
        "visibility", "name", "environment", "location", "version", "ports", "labels"
    ),
    tasks.Ports: _mark_implemented("ports"),
    tasks.Port: _mark_implemented("number", "name", "protocol", "visibility", "labels"),
    basics.Labels: _mark_implemented("labels"),
    basics.Label: _mark_implemented("key", "value"),
    basics.Parameters: _mark_implemented("parameter"),
    basics.Parameter: _mark_implemented("key", "value"),
    basics.DurationInfo: _mark_implemented("nanoseconds"),
    basics.TaskID: _mark_implemented("value"),
    basics.AgentID: _mark_implemented("value"),
    basics.ExecutorID: _mark_implemented("value"),
    basics.FrameworkID: _mark_implemented("value"),
}


def place_of(container: ContainerInfo | None) -> Place:
    """Return where a top-level container runs: in Docker or on the host."""
    return Place.DOCKER if runs_in_docker(container) else Place.HOST


def describe_unsupported_field(message: WireMessage | None, place: Place, path: str) -> str | None:
    """Return an error text about the first unsupported field of a message, or None if all fields are supported.

    `path` is the message's name in that text. For example, with the path `container`, the text may name the field
    `container.hostname`.
    """
    unsupported = _find_unsupported_field(message, place) if message else None
    if unsupported is None:
        return None

    field_path, reason = unsupported
    return f"'{path}{field_path}' is not supported: {reason}"


def _find_unsupported_field(message: WireMessage, place: Place) -> tuple[str, str] | None:
    """Search a message and its nested messages for an unsupported field.

    Returns the path of the first such field, for example `.volumes[/data].image`, and the reason. Returns None if all
    fields are supported.
    """
    for name, rule, checks_nested in _list_fields_to_check(type(message)):
        value = getattr(message, name)
        if value is None or value == ():
            continue
        if rule.refuses and rule.refuses(message, place):
            return f".{name}", rule.note

        if checks_nested and isinstance(value, tuple):
            for index, item in enumerate(value):
                if inner := _find_unsupported_field(item, place):
                    inner_path, reason = inner
                    # An element of a list is identified by its name or its path, or else by its index.
                    key = getattr(item, "name", None) or getattr(item, "container_path", index)
                    return f".{name}[{key}]{inner_path}", reason
        elif checks_nested and (inner := _find_unsupported_field(value, place)):
            inner_path, reason = inner
            return f".{name}{inner_path}", reason
    return None


@cache
def _list_fields_to_check(message_type: type[WireMessage]) -> tuple[tuple[str, FieldRule, bool], ...]:
    """Return the fields of a message type that might be refused, or that contain a field that might be refused.

    Each entry has the field's name, its rule, and whether its nested fields must be checked. A task's executor is left
    out. Callers check the executor separately, because the executor's `Place` may differ from the task's.
    """
    rules = FIELDS[message_type]
    entries: list[tuple[str, FieldRule, bool]] = []
    for field in fields(message_type):
        if field.type is ExecutorInfo:
            continue
        rule = rules[field.name]
        checks_nested = field.type in FIELDS and bool(_list_fields_to_check(field.type))
        if rule.refuses or checks_nested:
            entries.append((field.name, rule, checks_nested))
    return tuple(entries)
