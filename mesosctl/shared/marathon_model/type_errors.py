"""Rewrites Marathon's error codes for JSON of the wrong type as messages that people can read.

For example, `error.expected.jsnumber` at `/mem` becomes `is "512M", but must be a number`, with advice on how to write
that field. The module `json_reader` produces these codes when it parses an app, a pod or a job.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from functools import cache

import msgspec.inspect as types
from msgspec.structs import replace

from mesosctl.shared.marathon_model.app_parser import AppForm
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.job import JobSchedule, JobSpec
from mesosctl.shared.marathon_model.pod import Pod

_EXPECTED = {
    "error.expected.jsnumber": "a number",
    "error.expected.jsstring": "text",
    "error.expected.jsboolean": "true or false",
    "error.expected.jsarray": "a list",
    "error.expected.jsobject": "an object",
}
_CODES = frozenset({*_EXPECTED, "error.max", "error.unknown.enum.literal"})
_MEGABYTES_ADVICE = "write a number of MB, without a unit, such as 512"
_VARIABLE_ADVICE = "a variable is text, or {secret: NAME} with secrets: {NAME: {source: shop/db-password}}"
_JOB_RESOURCES = ("/run/cpus", "/run/mem")
_JOB_RESOURCES_ADVICE = "a job must state its CPUs and memory under `run`, such as `cpus: 0.1` and `mem: 128` (in MB)"
_ADVICE_BY_FIELD = {
    **dict.fromkeys(("mem", "disk", "size"), _MEGABYTES_ADVICE),
    "cpus": "write a number of cores, without quotes or a unit: 0.5",
    "cmd": "write one line for the shell, or move the list to args",
    "args": "write a list, or move the line to cmd",
    **dict.fromkeys(("env", "environment", "labels"), 'write names with values in quotes: {NAME: "1"}'),
    "ports": "to reach a port of an image, write container.portMappings: [{containerPort: 80}], and "
    "networks: [{mode: container/bridge}]",
    "portMappings": "write a list of objects: [{containerPort: 80}]",
    "networks": "write a list of objects: [{mode: container/bridge}]",
    "volumes": "write a list of objects: [{containerPath: /data, persistent: {size: 512}}]",
    "healthChecks": "write a list of objects: [{protocol: HTTP, path: /health}]",
    "command": "write an object: {value: COMMAND}",
    "constraints": "write a list of lists: [[hostname, UNIQUE]]",
    "secrets": "write an object: {NAME: {source: shop/db-password}}",
    "schedules": 'write a list of objects: `schedules: [{id: nightly, cron: "0 3 * * *"}]`',
    "user": "write an account's name",
}
"""Advice on how to write the fields that have a different form in Docker Compose or Kubernetes."""
_LONGEST_SHOWN_VALUE = 60
"""How many characters of a value a message shows."""


def explain_violation(violation: Violation, sent: object) -> Violation:
    """Return the violation with its error code replaced by a readable message, and with advice on how to fix it.

    `sent` is the JSON that was refused. The new message quotes the wrong value from that JSON. If the violation's
    message is not a known error code, the violation is returned unchanged.
    """
    path, code = violation.path, violation.message
    if code == "error.path.missing":
        is_variable = path.endswith(("/env/secret", "/environment/secret"))
        fix = _VARIABLE_ADVICE if is_variable else violation.fix
        return replace(violation, message="is missing", fix=_JOB_RESOURCES_ADVICE if path in _JOB_RESOURCES else fix)
    if code not in _CODES:
        return violation

    # Split the path into steps: `/healthChecks(0)/path` gives `healthChecks`, `0` and `path`. The field's name is the
    # last step that is not a list index.
    steps = re.findall(r"[^/()]+", path)
    field = next((step for step in reversed(steps) if not step.isdigit()), "")
    value = _find_value(sent, steps)

    # For a wrong entry in a map such as `env`, the violation's path names only the map. Find the entry's key, so that
    # the message can name it.
    if isinstance(value, dict) and field in ("env", "environment", "labels"):
        name = next((name for name, item in value.items() if not isinstance(item, str | dict | None)), None)
        if name is not None:
            path, value = f"{path}({name})", value[name]

    expected = _describe_expected(code, steps, value)
    message = expected if value is None else f"is {_format_value(value)}, but {expected}"
    fix = "" if code == "error.max" else _ADVICE_BY_FIELD.get(field, "")
    return replace(violation, path=path, message=message, fix=violation.fix or fix)


def _describe_expected(code: str, steps: Sequence[str], value: object) -> str:
    """Return the part of the message that says what the field at the path `steps` must be, as in "must be a number"."""
    if code == "error.max":
        return "must be smaller"

    choices = _list_choices(steps)
    if len(choices) > 1:
        return f"must be one of {', '.join(choices)}"
    # A pod's `scaling.kind` has just one valid value.
    if choices and steps[-1] == "kind":
        return f"must be {choices[0]}"
    # The field normally holds a number or an object, but also accepts one special word, such as `unlimited` or
    # `disabled`.
    if choices:
        return f"must be {'a number' if 'resourceLimits' in steps else 'an object'} or {choices[0]}"

    if code == "error.expected.jsnumber" and isinstance(value, float):
        return "must be a whole number"
    return f"must be {_EXPECTED.get(code, 'another value')}"


def _find_value(value: object, steps: Sequence[str]) -> object:
    """Return the part of a JSON value at the path `steps`, or None. The steps are keys and list indexes."""
    for step in steps:
        if isinstance(value, list) and step.isdecimal() and int(step) < len(value):
            value = value[int(step)]
        else:
            value = value.get(step) if isinstance(value, dict) else None
    return value


def _format_value(value: object) -> str:
    """Return a short form of a JSON value for a message."""
    # Do not show the contents, because they may include secrets.
    if isinstance(value, dict | list):
        return "an object" if isinstance(value, dict) else "a list"
    text = json.dumps(value, ensure_ascii=False, default=str)
    return text if len(text) <= _LONGEST_SHOWN_VALUE else f"{text[:_LONGEST_SHOWN_VALUE]}…"


def _list_choices(steps: Sequence[str]) -> list[str]:
    """Return the enumerated values that the field at the path `steps` accepts in an app, a pod or a job."""
    # Reduce the path to field names within one definition. Skip list indexes, and the `apps`, `pods` and `groups` of
    # any enclosing group.
    names = [step for step in steps if not step.isdigit() and step not in ("apps", "pods", "groups")]
    return list(
        dict.fromkeys(
            word for definition_type in _get_definition_types() for word in _find_literals(definition_type, names)
        )
    )


@cache
def _get_definition_types() -> tuple[types.Type, ...]:
    return types.multi_type_info((AppForm, Pod, JobSpec, JobSchedule))


def _find_literals(type_info: types.Type, names: Sequence[str]) -> Iterator[str]:
    """Yield the `Literal` values that a nested field accepts.

    `names` is the path to that field, starting from the type that `type_info` describes.
    """
    if isinstance(type_info, types.UnionType):
        for alternative in type_info.types:
            yield from _find_literals(alternative, names)
    elif isinstance(type_info, types.VarTupleType):
        yield from _find_literals(type_info.item_type, names)
    elif isinstance(type_info, types.LiteralType) and not names:
        yield from map(str, type_info.values)
    elif isinstance(type_info, types.StructType) and names:
        for field in type_info.fields:
            if field.name == names[0]:
                yield from _find_literals(field.type, names[1:])
