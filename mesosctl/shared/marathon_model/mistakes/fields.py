"""Finds the fields of an app, pod or group definition that Marathon ignores or drops when it parses the JSON.

These fields are missing from the parsed definition, so the checks look at the `raw` JSON as the user wrote it.
`marathon_model.review` calls `check_lost_fields`, and shows each resulting `Notice` to the user. A notice with the code
`NO_EFFECT` is only a warning. The other codes used here mark a probable mistake, which the user must fix or explicitly
accept.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from mesosctl.shared.marathon_model.admission import UnknownField, find_ignored_fields, find_unknown_fields
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.field_table import Kind
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.mistakes.notice import Notice, did_you_mean
from mesosctl.shared.marathon_model.mistakes.vocabulary import find_closest_name, find_equivalent

Json = dict[str, Any]

# A message may be part of a refusal, so none says that a field "is ignored". That would suggest that the
# rest was applied.
_UNKNOWN_FIELD_MESSAGE = "is not a known field"
_IGNORED_FIELD_MESSAGE = f"{_UNKNOWN_FIELD_MESSAGE}, and has no effect"
_REMOVE_FIELD_ADVICE = "remove it, or begin its name with _ as a comment"
_ADD_NETWORK_ADVICE = "add networks: [{mode: container/bridge}]"
_INSTANCE_COUNT_FIELDS = ("replicas", "scale", "count")
"""Names that other tools use for the number of instances."""


def check_lost_fields(kind: Kind, raw: Json, spec: RunSpec | None) -> Iterator[Notice]:
    """Yield a notice for each field of `raw` that is unknown, ignored or dropped.

    `spec` is the parsed form of `raw`. It is None for a group, and for a definition that was refused.
    """
    # A group's apps and subgroups are checked as definitions of their own.
    own_fields = {name: value for name, value in raw.items() if kind != "group" or name not in ("apps", "groups")}
    yield from (_make_unknown_field_notice(kind, field, spec) for field in find_unknown_fields(kind, own_fields))
    for ignored in find_ignored_fields(kind, own_fields):
        # Marathon itself adds `residency` to the definitions that it returns, so the user is not warned about that
        # field.
        if ignored.path != "/residency":
            yield Notice(Code.NO_EFFECT, ignored.path, f"has no effect. {ignored.message}")

    if isinstance(spec, App):
        yield from (
            _check_ports_on_host_network(raw, spec)
            if spec.network == "host"
            else _check_ports_on_container_network(raw)
        )
        yield from _check_health_check_fields(raw, spec)


def check_argument_names(kind: Kind, raw: Json) -> Iterator[Notice]:
    """Yield a mistake for each unknown name in `raw`, which has the fields that the user typed on the command line."""
    variables = "environment" if kind == "pod" else "env"
    for field in find_unknown_fields(kind, raw):
        notice = _make_unknown_field_notice(kind, field, None)
        fix, suggestion = notice.fix, notice.suggestion
        has_advice = fix != _REMOVE_FIELD_ADVICE
        if not field.within and (field.name.isupper() or not has_advice):
            suggestion = f"{variables}.{field.name}"
            fix = f"if you mean the environment variable, write {suggestion}"
        elif not has_advice:
            fix = f"`mesosctl explain {kind}` lists the fields"
        yield Notice(Code.UNKNOWN_FIELD, field.pointer, _UNKNOWN_FIELD_MESSAGE, fix, suggestion)


def _make_unknown_field_notice(kind: Kind, field: UnknownField, spec: RunSpec | None) -> Notice:
    """Return the notice for an unknown field, with a suggestion of what was meant.

    The field is a probable mistake, unless it is null, or is another tool's way to ask for what Marathon does anyway,
    as `restart: always` is.
    """
    # `find_equivalent` looks up Marathon's counterpart of a misplaced field or of another tool's field. `field.within`
    # is the path of the enclosing object, and `field.siblings` are the names that are valid in that object.
    equivalent = find_equivalent(kind, field.within, field.name)
    if suggestion := find_closest_name(field.name, field.siblings):
        # If the field has a known counterpart, suggest that instead of the similar name. For example, Kubernetes'
        # periodSeconds looks like gracePeriodSeconds, but means intervalSeconds.
        if equivalent and equivalent.field and equivalent.field in field.siblings:
            suggestion = equivalent.field
        fix = did_you_mean(suggestion, "")
        return Notice(Code.UNKNOWN_FIELD, field.pointer, _UNKNOWN_FIELD_MESSAGE, fix, suggestion)

    if equivalent is None and field.value is None:
        return Notice(Code.NO_EFFECT, field.pointer, _IGNORED_FIELD_MESSAGE, _REMOVE_FIELD_ADVICE)
    if equivalent is None and field.name.isupper():
        # Removing such a line could take the password from an app's URL.
        fix = "if it is a label or a variable, indent it below `labels` or `env`"
        return Notice(Code.UNKNOWN_FIELD, field.pointer, _UNKNOWN_FIELD_MESSAGE, fix)
    if equivalent is None:
        return Notice(Code.UNKNOWN_FIELD, field.pointer, _UNKNOWN_FIELD_MESSAGE, _REMOVE_FIELD_ADVICE)
    if _asks_for_default_behaviour(field, spec):
        return Notice(Code.NO_EFFECT, field.pointer, _IGNORED_FIELD_MESSAGE, equivalent.advice, equivalent.field)
    return Notice(Code.UNKNOWN_FIELD, field.pointer, _UNKNOWN_FIELD_MESSAGE, equivalent.advice, equivalent.field)


def _asks_for_default_behaviour(field: UnknownField, spec: RunSpec | None) -> bool:
    """Return whether an unknown field asks only for what Marathon does anyway, or has an empty or false value."""
    if field.name in _INSTANCE_COUNT_FIELDS:
        return spec is not None and field.value == spec.instances
    if field.name in ("restart", "restartPolicy"):
        return field.value in ("always", "Always", "unless-stopped")
    return field.value is False or field.value in (None, "", [], {})


def _check_ports_on_host_network(raw: Json, app: App) -> Iterator[Notice]:
    """Yield notices for port settings that do not work as expected in an app that uses the host's network."""
    for field in _find_port_mapping_field(raw):
        message = "has no effect, because the app uses the host's network: the program would listen on the agent itself"
        yield Notice(Code.DROPPED_FIELD, field, message, _ADD_NETWORK_ADVICE)

    # Without `requirePorts`, the numbers in `ports` are the ports on which the ingress (the cluster's load balancer)
    # listens. The task itself gets random ports, in $PORT0, $PORT1 and so on. If the app never reads those variables,
    # its author probably expects the task to get the numbers in `ports`.
    expects_fixed_ports = any(raw.get("ports") or ()) and not app.requirePorts and not _mentions_port_variable(app)
    if expects_fixed_ports:
        has_image = bool(app.container and app.container.docker)
        message = "are ports of the ingress, not of the task, which gets other ports in $PORT0, $PORT1 …"
        fix = (
            f"use container.portMappings, and {_ADD_NETWORK_ADVICE}" if has_image else "use $PORT0, or set requirePorts"
        )
        yield Notice(Code.DROPPED_FIELD if has_image else Code.NO_EFFECT, "/ports", message, fix)


def _check_ports_on_container_network(raw: Json) -> Iterator[Notice]:
    """Yield notices for port settings that are dropped because the app has a container network.

    Definitions exported from Marathon 1.4 have port mappings, and also repeat the service ports in `ports` and
    `portDefinitions`. Such a repetition is harmless, and is not reported.
    """
    message = "is only for the host's network, and has no effect here"
    has_mappings = any(_find_port_mapping_field(raw))
    definitions = raw.get("portDefinitions") or ()

    for index, port in enumerate(definitions):
        field = f"/portDefinitions({index})"
        labels = port.get("labels")
        loses_labels = labels and not any(labels == mapping.get("labels") for mapping in _get_port_mappings(raw))
        if loses_labels:
            yield Notice(Code.DROPPED_FIELD, f"{field}/labels", message, "move them to container.portMappings")
        elif port.get("port") and not has_mappings:
            yield Notice(Code.DROPPED_FIELD, field, message, "use container.portMappings with a containerPort")

    if any(raw.get("ports") or ()) and not definitions and not has_mappings:
        yield Notice(Code.DROPPED_FIELD, "/ports", message, "use container.portMappings with a containerPort")
    if raw.get("requirePorts"):
        yield Notice(Code.NO_EFFECT, "/requirePorts", message, "for a fixed port, set the mapping's hostPort")


def _find_port_mapping_field(raw: Json) -> Iterator[str]:
    """Yield the path of the field that holds the port mappings, if there are any."""
    container = raw.get("container") or {}
    if container.get("portMappings"):
        yield "/container/portMappings"
    elif (container.get("docker") or {}).get("portMappings"):
        yield "/container/docker/portMappings"


def _get_port_mappings(raw: Json) -> list[Json]:
    container = raw.get("container") or {}
    return container.get("portMappings") or (container.get("docker") or {}).get("portMappings") or []


def _mentions_port_variable(app: App) -> bool:
    return any("PORT" in text for text in (app.cmd or "", *app.args, *map(str, app.env.values())))


def _check_health_check_fields(raw: Json, app: App) -> Iterator[Notice]:
    """Yield a notice for each `command` or `path` of a health check that its protocol ignores."""
    for index, (raw_check, check) in enumerate(zip(raw.get("healthChecks") or (), app.healthChecks, strict=False)):
        field = f"/healthChecks({index})"
        message = f"has no effect on a check with the protocol {check.protocol}"
        if raw_check.get("command") and check.protocol != "COMMAND":
            yield Notice(Code.DROPPED_FIELD, f"{field}/command", message, "add protocol: COMMAND")
        if check.path not in (None, "", "/") and "HTTP" not in check.protocol:
            yield Notice(Code.NO_EFFECT, f"{field}/path", message, "remove it, or set protocol: HTTP")
