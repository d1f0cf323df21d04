"""The fields of apps, pods and groups, with sample values."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from typing import Any

import msgspec.inspect as types

from mesosctl.shared.marathon_model import Pod
from mesosctl.shared.marathon_model.app_parser import AppForm
from mesosctl.shared.marathon_model.group_parser import GroupForm

FORMS = {"app": types.type_info(AppForm), "pod": types.type_info(Pod), "group": types.type_info(GroupForm)}
MINIMAL: dict[str, Any] = {
    "app": {"id": "/a", "cmd": "x"},
    "pod": {"id": "/p", "containers": [{"name": "c", "exec": {"command": {"shell": "x"}}}]},
    "group": {"id": "/g"},
}


def inner_forms(form: types.Type) -> Iterator[types.Type]:
    """The alternatives of a type, and the items of its lists."""
    if isinstance(form, types.UnionType):
        for each in form.types:
            yield from inner_forms(each)
    elif isinstance(form, types.VarTupleType):
        yield from inner_forms(form.item_type)
    elif not isinstance(form, types.NoneType):
        yield form


def children(form: types.Type) -> dict[str, types.Type]:
    fields = {}
    for each in inner_forms(form):
        if isinstance(each, types.StructType) and not each.array_like:
            fields |= {field.name: field.type for field in each.fields}
        elif isinstance(each, types.DictType) and not isinstance(each.value_type, types.AnyType):
            fields["*"] = each.value_type
    return fields


REQUIRED: dict[str, Any] = {
    "container": {"docker": {"image": "i"}},
    "docker": {"image": "i"},
    "parameters": {"key": "k", "value": "v"},
    "fetch": {"uri": "u"},
    "artifacts": {"uri": "u"},
    "persistent": {"size": 1},
    "exec": {"command": {}},
    "endpoints": {"name": "e"},
    "volumeMounts": {"name": "v", "mountPath": "m"},
    "constraints": {"fieldName": "f", "operator": "UNIQUE"},
    "ports": {"name": "p"},
    "app volumes": {"containerPath": "c"},
    "pod volumes": {"name": "v"},
    "pod http": {"endpoint": "e"},
    "pod tcp": {"endpoint": "e"},
}
"""What an object must contain, by its name."""
CONTEXT: dict[str, Any] = {
    "container.portMappings": {"networks": [{"mode": "container/bridge"}]},
    "container.docker.portMappings": {"networks": [{"mode": "container/bridge"}]},
    "ipAddress": {"container": {"type": "MESOS"}},
    "healthChecks.command": {"healthChecks": [{"protocol": "COMMAND"}]},
}
"""Fields without which these have no meaning."""
VALUES: dict[str, tuple[Any, Any]] = {
    "id": ("/other", "/other"),
    "dependencies": (["/b"], ["/b"]),
    "constraints": ([["rack", "LIKE", "r"]],) * 2,
    "container.volumes.persistent.constraints": ([["path", "LIKE", "r"]],) * 2,
    "volumes.persistent.constraints": ([["path", "LIKE", "r"]],) * 2,
    "container.docker.network": ("BRIDGE", "container/bridge"),
    "uris": (["u"], [{"uri": "u", "extract": False, "executable": False, "cache": False}]),
    "secrets.*": ({"source": "s"},) * 2,
    "ports": ([7], [{"port": 7, "protocol": "tcp"}]),
}
"""Values that do not follow from the type, as they are sent and as they are shown."""


def samples(form: types.Type) -> list[Any]:
    """Values of a type, of which at least one is not the default."""
    if isinstance(form, types.UnionType):
        return [value for each in form.types for value in samples(each)]
    if isinstance(form, types.VarTupleType):
        return [[value] for value in samples(form.item_type)]
    if isinstance(form, types.LiteralType):
        return list(form.values)
    known = {types.BoolType: [True, False], types.IntType: [7], types.FloatType: [0.75], types.StrType: ["other"]}
    return known.get(type(form), [])


def is_list(form: types.Type) -> bool:
    return any(isinstance(each, types.VarTupleType) for each in getattr(form, "types", (form,)))


def with_field(kind: str, path: str, value: Any) -> dict[str, Any]:
    context = next((fields for prefix, fields in CONTEXT.items() if path.startswith(f"{prefix}.")), {})
    place = definition = copy.deepcopy({**MINIMAL[kind], **context})
    form: types.Type = FORMS[kind]
    *above, last = path.split(".")
    for name in above:
        form = children(form).get(name, types.AnyType())
        start = copy.deepcopy(REQUIRED.get(f"{kind} {name}", REQUIRED.get(name, {})))
        place = place.setdefault(name, [start] if is_list(form) else start)
        place = place[0] if isinstance(place, list) else place
    place[last] = value
    return definition
