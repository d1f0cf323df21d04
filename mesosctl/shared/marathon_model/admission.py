"""Decides whether Marathon accepts the definition of an app or a pod.

Start with `admit`. A definition must be valid, and must not ask for anything that Marathon would silently fail to do.
So it must have no unsupported field, and no value that could not work in this cluster. The module also finds unknown
fields, so that clients can be warned about them.

When an app or a pod is updated, an unsupported field or an unworkable value is tolerated if the stored definition
already has it. So an app that an earlier release of mesosctl accepted can still be scaled, restarted and rolled back.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Iterator, Mapping
from functools import cache
from typing import NamedTuple, TypeVar

import msgspec

from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model.apache_mesos import find_refused_secrets
from mesosctl.shared.marathon_model.app import App, EnvSecret
from mesosctl.shared.marathon_model.errors import InvalidJson, ValidationError, Violation
from mesosctl.shared.marathon_model.field_table import (
    TABLES,
    Ignored,
    Implemented,
    Kind,
    OwnRole,
    RefusedField,
    Treatment,
)
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.output import app_json, pod_json
from mesosctl.shared.marathon_model.pod import Pod
from mesosctl.shared.marathon_model.secrets import SECRETS_OFF, secret_violations
from mesosctl.shared.marathon_model.stated_strategy import mark_explicit_strategy
from mesosctl.shared.marathon_model.validation import validate_app
from mesosctl.shared.marathon_model.validation_limits import find_excess
from mesosctl.shared.marathon_model.validation_pod import validate_pod

Spec = TypeVar("Spec", App, Pod)

COMMENT_PREFIXES = ("_", "#", "/", "$")
"""A field whose name begins with one of these prefixes counts as a comment, since JSON has no syntax for comments."""
_KIND_OF_GROUP_MEMBERS: dict[str, Kind] = {"apps": "app", "pods": "pod", "groups": "group"}
_APP_SUBPATHS = ("restart", "tasks", "versions")
"""The API's paths below an app, as in `/v2/apps/ID/tasks`. An app id that ends with such a word would be ambiguous."""
_MAX_ARGUMENT_BYTES = 2**17 - 1
"""The most bytes that Linux passes to a program in one argument, or in one `NAME=value`."""
_TOO_LONG = "is longer than the 128 KiB that Linux allows; fetch it as a file"
_COMMAND_FIELDS = ("cmd", "args", "shell", "argv", "command")
_SYSTEM_FIELDS = (
    *_COMMAND_FIELDS,
    *("user", "executor", "image", "parameters", "containerPath", "hostPath", "mountPath", "host", "uri", "destPath"),
)
"""The names of the fields, at any depth of an app or a pod, whose strings the agent passes to Linux."""
_OUTPUT_FILES = ("stdout", "stderr")


class Setup(msgspec.Struct, frozen=True):
    """The settings of a Marathon server that determine which definitions it accepts."""

    network_name: str | None = None
    """The value of Marathon's flag `--default_network_name`."""
    features: tuple[str, ...] = ()
    """The values of Marathon's flag `--enable_features`."""
    role: str = "*"
    """The Mesos role in which Marathon runs its tasks."""
    apache_mesos: bool = False
    """Whether the agents run Apache Mesos instead of mesosctl's own Mesos.

    Apache Mesos supports images and container networks even without Docker.
    """
    reserves: bool = True
    """Whether Marathon has the role and the principal that it needs to reserve persistent volumes."""
    secrets: bool = False
    """Whether Marathon can store secrets, which requires `--secret_keys`."""
    limits: ServerLimits = ServerLimits()
    restores_apps: bool = False
    """Only clients of mesosctl 0.12.0 read this. Without it, they refuse parts of a restore."""


class UnknownField(NamedTuple):
    """A field in a definition that Marathon does not know, with the details that help to suggest a correction."""

    path: str
    """The field's place, such as `container.docker.portMappings[0].hostport`."""
    name: str
    siblings: tuple[str, ...]
    """The names of the fields that are known in the same object."""
    pointer: str
    """The same place in the notation of Marathon's errors, such as `/container/docker/portMappings(0)/hostport`."""
    within: str
    """The path of the enclosing object in the field table, such as `container.docker.portMappings`."""
    value: object


def admit(kind: Kind, raw: object, parse: Callable[[], Spec], setup: Setup, old: RunSpec | None = None) -> Spec:
    """Parse and check a definition, and return the app or pod if Marathon accepts it.

    `raw` is the JSON, and `parse` turns that JSON into an app or a pod. `old` is the stored definition that the new
    definition replaces, if any. Raise InvalidJson if the JSON cannot be read, or a ValidationError that lists
    everything that is wrong.
    """
    refused = find_refused_fields(kind, raw, setup)
    try:
        spec = parse()
    except (InvalidJson, ValidationError) as error:
        if not refused:
            raise
        # Report the refused fields, and leave out the parser's complaints about their content.
        refused_paths = tuple(violation.path for violation in refused)
        other_violations = (violation for violation in error.violations if not violation.path.startswith(refused_paths))
        raise ValidationError(*refused, *other_violations) from None

    if too_large := find_excess(spec, setup.limits, old):
        # Stop here, because the other checks take more than linear time, and would be slow on a huge definition.
        raise ValidationError(*too_large)

    refused += _find_unworkable_values(spec, setup)
    if refused and old is not None:
        refused = _drop_tolerated(refused, old, setup)

    features = setup.features
    invalid = validate_pod(spec, features=features) if isinstance(spec, Pod) else validate_app(spec, features=features)
    if invalid or refused:
        raise ValidationError(*invalid, *refused)
    # After parsing, an omitted upgrade strategy looks the same as an explicit strategy with the default values.
    # Deployments treat the two differently, so record whether the JSON has an explicit strategy.
    return mark_explicit_strategy(spec, raw, old)


def _drop_tolerated(violations: list[Violation], old: RunSpec, setup: Setup) -> list[Violation]:
    """Return only the new violations: drop every violation that the stored definition `old` has too."""
    stored = (
        find_refused_fields("pod", pod_json(old), setup)
        if isinstance(old, Pod)
        else find_refused_fields("app", app_json(old), setup)
    )
    tolerated = {*stored, *_find_unworkable_values(old, setup)}
    return [violation for violation in violations if violation not in tolerated]


def find_refused_fields(kind: Kind, raw: object, setup: Setup) -> list[Violation]:
    """Return a violation for each field in the JSON that is set although Marathon does not support it.

    This includes a role that is not Marathon's own. For a group, only the group's own fields are checked. The apps,
    pods and subgroups in the group are not checked.
    """
    refused = []
    for steps, value, node in _find_unimplemented_fields(raw, _build_field_tree(kind), ()):
        match node.treatment if node else None:
            case RefusedField(message, works_on_apache):
                is_supported_here = works_on_apache and setup.apache_mesos
                if not _is_empty(value) and not is_supported_here:
                    refused.append(Violation(_format_pointer(steps), message))
            case OwnRole() if value not in (None, "", "*", setup.role):
                message = f"is {value}, but all apps and pods run in Marathon's role, {setup.role}; remove it"
                refused.append(
                    Violation(_format_pointer(steps), f"{message}, or use a Marathon with --mesos_role {value}")
                )
    return refused


def find_unknown_fields(kind: Kind, raw: object, prefix: str = "") -> Iterator[UnknownField]:
    """Yield the fields in the JSON, at any depth, that no release of Marathon has. Comments are skipped.

    For a group, its apps and subgroups are searched too. `prefix` is put before each field's `path`.
    """
    for steps, value, node in _find_unimplemented_fields(raw, _build_field_tree(kind), ()):
        name = str(steps[-1].key)
        if node is None and not name.startswith(COMMENT_PREFIXES):
            # The first step is always a field's name, so `path` begins with a dot. The dot is dropped below.
            path = "".join(f"[{step.key}]" if isinstance(step.key, int) else f".{step.key}" for step in steps)
            yield UnknownField(
                path=prefix + path[1:],
                name=name,
                siblings=tuple(steps[-1].parent.children),
                pointer=f"{_format_pointer(steps[:-1])}/{name}",
                within=".".join(step.key for step in steps[:-1] if isinstance(step.key, str)),
                value=value,
            )

    # The limit on the depth keeps deeply nested groups from exhausting the stack.
    group_depth = prefix.count(".")
    if kind == "group" and isinstance(raw, dict) and group_depth < 200:
        for name in ("apps", "groups"):
            members = raw[name] if isinstance(raw.get(name), list) else ()
            for index, member in enumerate(members):
                yield from find_unknown_fields(_KIND_OF_GROUP_MEMBERS[name], member, f"{prefix}{name}[{index}].")


def find_ignored_fields(kind: Kind, raw: object) -> Iterator[Violation]:
    """Yield the known fields in the JSON that have no effect. Each message says why ignoring the field is harmless."""
    for steps, _, node in _find_unimplemented_fields(raw, _build_field_tree(kind), ()):
        if node and isinstance(node.treatment, Ignored):
            yield Violation(_format_pointer(steps), node.treatment.reason)


def without_ignored(kind: Kind, raw: dict[str, object]) -> dict[str, object]:
    """Return a copy of the JSON without the fields that Marathon accepts but does not store.

    The copy can be compared with a stored definition. Three sorts of fields are removed: unknown fields, the field for
    the Mesos role, and unsupported fields that are empty.
    """
    body = copy.deepcopy(raw)
    for steps, value, node in list(_find_unimplemented_fields(body, _build_field_tree(kind), ())):
        treatment = node.treatment if node else None
        is_empty_refused_field = isinstance(treatment, RefusedField) and _is_empty(value)
        if node is None or isinstance(treatment, OwnRole) or is_empty_refused_field:
            owner = steps[-1].owner
            assert isinstance(owner, dict)
            # The field may be gone already: with YAML aliases, the same object can occur in two places.
            owner.pop(steps[-1].key, None)
    return body


def make_reservation_violation(spec: RunSpec) -> Violation:
    """Return the violation for an app or a pod whose persistent volumes this Marathon is not set up to reserve."""
    needs = "--mesos_role (other than *) and --mesos_authentication_principal"
    path = "/volumes" if isinstance(spec, Pod) else "/container/volumes"
    return Violation(path, f"{spec.id} has persistent volumes: that needs a Marathon with {needs}")


# Walking through a definition's JSON alongside the field table.


class _FieldNode:
    """One field in the tree form of a field table: how Marathon treats it, and the fields below it."""

    def __init__(self) -> None:
        self.treatment: Treatment = Implemented()
        self.children: dict[str, _FieldNode] = {}


class _Step(NamedTuple):
    """One step of the path to a value in the JSON.

    `key` is a field's name or an index in a list. `owner` is the JSON object or list that has this key. `parent` is the
    node in the field table that describes `owner`.
    """

    key: str | int
    owner: object
    parent: _FieldNode


@cache
def _build_field_tree(kind: Kind) -> _FieldNode:
    """Return the field table for apps, pods or groups as a tree, by splitting its dotted paths."""
    root = _FieldNode()
    for path, treatment in TABLES[kind].items():
        node = root
        for name in path.split("."):
            node = node.children.setdefault(name, _FieldNode())
        node.treatment = treatment
    return root


def _find_unimplemented_fields(
    value: object, node: _FieldNode, steps: tuple[_Step, ...]
) -> Iterator[tuple[tuple[_Step, ...], object, _FieldNode | None]]:
    """Yield each field in the JSON that is unknown, or that the field table does not mark as implemented.

    Each result has the path to the field, the field's value, and the field's node in the table. That node is None for
    an unknown field.

    The search starts at the JSON `value`. `node` describes `value` in the table, and `steps` is the path to `value`.
    """
    # The table has no level for list items, so the items are searched with the list's own node. A list that is directly
    # inside another list is not searched.
    if isinstance(value, list) and steps and isinstance(steps[-1].key, str):
        for index, item in enumerate(value):
            yield from _find_unimplemented_fields(item, node, (*steps, _Step(index, value, node)))
    elif isinstance(value, dict):
        for name, item in value.items():
            # In the table, `*` stands for any name, as in `labels.*`.
            child = node.children.get(name) or node.children.get("*")
            if child is None or not isinstance(child.treatment, Implemented):
                yield (*steps, _Step(name, value, node)), item, child
            elif child.children and isinstance(item, dict | list):
                yield from _find_unimplemented_fields(item, child, (*steps, _Step(name, value, node)))


def _format_pointer(steps: tuple[_Step, ...]) -> str:
    """Format a path in the notation of Marathon's errors: `/container/volumes(0)/external`, `/env(NAME)/secret`."""
    return "".join(f"/{step.key}" if step.key in step.parent.children else f"({step.key})" for step in steps)


def _is_empty(value: object, depth: int = 0) -> bool:
    """Whether a value asks for nothing.

    That is true of null, false, 0, and an empty string or list. It is also true of an object that contains only such
    values, nested at most three levels deep.
    """
    if isinstance(value, dict) and depth < 3:
        return all(_is_empty(item, depth + 1) for item in value.values())
    return not value


# Checks for supported fields whose values cannot work.


def _find_unworkable_values(spec: RunSpec, setup: Setup) -> Iterator[Violation]:
    """Yield a violation for each value of a supported field that could not work on this Marathon or its agents."""
    if spec.secrets and not setup.secrets:
        yield Violation("/secrets", SECRETS_OFF)

    # Some ways of using a secret do not work with Apache Mesos. When a cluster is switched to Apache Mesos, the apps
    # that use them are kept, but are scaled to 0 instances. Marathon must still accept such a definition, so that a
    # failed deployment can roll back to it. So the secrets are refused only if the app has instances.
    if setup.secrets and setup.apache_mesos and spec.instances:
        yield from find_refused_secrets(spec)

    yield from secret_violations(spec)
    yield from _check_system_strings(spec)
    yield from _check_labels(spec.labels, "/labels")
    yield from _check_volume_paths(spec)
    yield from _check_accepted_roles(spec, setup)

    if isinstance(spec, Pod):
        yield from _check_pod_values(spec, setup)
    else:
        yield from _check_app_values(spec, setup)


def _check_accepted_roles(spec: RunSpec, setup: Setup) -> Iterator[Violation]:
    """Yield a violation if `acceptedResourceRoles` excludes all the resources that Mesos offers to Marathon."""
    roles = spec.acceptedResourceRoles
    # Marathon is offered unreserved resources, and resources that are reserved for its role or for a parent role.
    if roles and not any(role == "*" or f"{setup.role}/".startswith(f"{role}/") for role in roles):
        path = "/scheduling/placement/acceptedResourceRoles" if isinstance(spec, Pod) else "/acceptedResourceRoles"
        offered = " or ".join(dict.fromkeys(("*", setup.role)))
        yield Violation(path, f"this Marathon is never offered resources of {', '.join(roles)}; add {offered}")


def _check_pod_values(spec: Pod, setup: Setup) -> Iterator[Violation]:
    yield from _check_variables(spec.environment, "/environment")
    for index, container in enumerate(spec.containers):
        yield from _check_variables(container.environment, f"/containers({index})/environment")
        yield from _check_labels(container.labels, f"/containers({index})/labels")
    if spec.networks[0].mode != "host" and not setup.apache_mesos:
        yield Violation("/networks", "pods can only use the host's network; use the mode host, or a Docker app")


def _check_app_values(spec: App, setup: Setup) -> Iterator[Violation]:
    """Yield the violations in an app's variables, id, health checks and container."""
    yield from _check_variables(spec.env, "/env")
    if spec.id.rpartition("/")[2] in _APP_SUBPATHS:
        yield Violation("/id", f"must not end with any of {', '.join(_APP_SUBPATHS)}, which are paths of the API")

    agent_check_protocols = [
        check.protocol for check in spec.healthChecks if re.fullmatch("COMMAND|MESOS_.*", check.protocol)
    ]
    if len(agent_check_protocols) > 1 and "COMMAND" in agent_check_protocols:
        yield Violation("/healthChecks", "an agent runs one check for a task; keep only one of COMMAND and MESOS_*")

    if not setup.apache_mesos and not (spec.container and spec.container.type == "DOCKER"):
        yield from _check_mesos_container(spec)


def _check_mesos_container(app: App) -> Iterator[Violation]:
    """Yield the violations of an app that has no container, or has a container of the type MESOS.

    These checks apply only to mesosctl's own agent, which does not implement Mesos containers with images. That agent
    runs every image in the Docker engine, and runs an app without an image as a process on the host.
    """
    docker = app.container.docker if app.container else None
    if docker is None:
        if app.network != "host":
            yield Violation("/networks", "only a container has its own network; use the mode host, or a Docker image")
        return

    if docker.privileged:
        yield Violation("/container/docker/privileged", "is not supported with the type MESOS; use the type DOCKER")
    if len(app.networks) > 1:
        yield Violation("/networks", "images run in the Docker engine, where a task joins one network; keep only one")
    if app.gpus:
        yield Violation("/gpus", "images run in the Docker engine, where tasks get no GPUs; run it without an image")


def _check_variables(variables: Mapping[str, str | EnvSecret], path: str) -> Iterator[Violation]:
    """Yield a violation for each environment variable that could not be passed to a process."""
    for name, value in variables.items():
        if "=" in name or "\0" in name:
            yield Violation(f"{path}({name})", "the name of a variable must not contain = or NUL")
        # `EnvSecret("")` is the value `{"secret": ""}`, which names no secret.
        elif value == EnvSecret(""):
            yield Violation(f"{path}({name})", "must be text")
        elif isinstance(value, str) and "\0" in value:
            yield Violation(f"{path}({name})", "must not contain NUL; encode it, for example as Base64")
        elif len(f"{name}={value}".encode(errors="replace")) > _MAX_ARGUMENT_BYTES:
            yield Violation(f"{path}({name})", _TOO_LONG)


def _check_system_strings(spec: RunSpec) -> Iterator[Violation]:
    """Yield a violation for each command, name or path that Linux would refuse, so that every launch would fail."""
    encoded = msgspec.json.encode(spec)
    if len(encoded) <= _MAX_ARGUMENT_BYTES and b"\\u0000" not in encoded:
        return  # No string can be too long or contain NUL. This saves the walk for nearly every definition.

    for path, field, text in _find_system_strings(spec, path="", field=None):
        if "\0" in text:
            yield Violation(path, "must not contain NUL, which Linux cannot pass on; remove it")
        elif field in _COMMAND_FIELDS and len(text.encode()) > _MAX_ARGUMENT_BYTES:
            yield Violation(path, _TOO_LONG)


def _find_system_strings(value: object, path: str, field: str | None) -> Iterator[tuple[str, str, str]]:
    """Yield the path, the field name and the text of each string in `value` that the agent passes to Linux.

    These are the strings anywhere inside a field that is listed in `_SYSTEM_FIELDS`. The argument `field` is the name
    of the innermost such field around `value`, or None if there is no such field.
    """
    if isinstance(value, str) and field:
        yield path, field, value
    elif isinstance(value, tuple):
        for index, item in enumerate(value):
            yield from _find_system_strings(item, f"{path}({index})", field)
    elif isinstance(value, msgspec.Struct):
        for name in value.__struct_fields__:
            yield from _find_system_strings(
                getattr(value, name), f"{path}/{name}", name if name in _SYSTEM_FIELDS else field
            )


def _check_labels(labels: Mapping[str, str], path: str) -> Iterator[Violation]:
    for name, value in labels.items():
        if "\0" in value:
            yield Violation(f"{path}({name})", "must not contain NUL, because tasks get labels as variables")


def _check_volume_paths(spec: RunSpec) -> Iterator[Violation]:
    """Yield a violation for each volume that would take the place of a task's file `stdout` or `stderr`.

    Volumes that hold secrets are skipped, because their paths have their own rules.
    """
    if isinstance(spec, Pod):
        secret_volumes = {volume.name for volume in spec.volumes if volume.secret}
        mount_paths = {
            f"/containers({index})/volumeMounts({position})/mountPath": mount.mountPath
            for index, container in enumerate(spec.containers)
            for position, mount in enumerate(container.volumeMounts)
            if mount.name not in secret_volumes
        }
    else:
        mount_paths = {
            f"/container/volumes({index})/containerPath": volume.containerPath
            for index, volume in enumerate(spec.volumes)
            if volume.persistent or volume.hostPath
        }

    for path, mount_path in mount_paths.items():
        if mount_path in _OUTPUT_FILES:
            yield Violation(path, f"{mount_path} is the file with the task's output; choose another name")
