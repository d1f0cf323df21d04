"""Converts apps, pods and groups to the JSON that Marathon's API returns to clients.

A field is left out if it is None, or if it is empty and its default is empty too. The exceptions are the fields that
the original Marathon always writes. A number without a fraction is written as an integer. Tests compare the result with
answers of Marathon 1.5.
"""

from __future__ import annotations

from functools import cache
from typing import Any

import msgspec

from mesosctl.shared.marathon_model.app import (
    App,
    AppHealthCheck,
    AppVersionInfo,
    Constraint,
    Container,
    Docker,
    ExternalVolume,
    HttpCheck,
    PortMapping,
    TcpCheck,
)
from mesosctl.shared.marathon_model.group import Group
from mesosctl.shared.marathon_model.pod import Placement, Pod

Json = dict[str, Any]

_PLAIN = frozenset({str, int, bool})
_EMPTY: tuple[object, ...] = ("", (), {})

_ALWAYS_WRITTEN: dict[type[msgspec.Struct], frozenset[str]] = {
    App: frozenset({"executor", "labels", "networks", "portDefinitions"}),
    Container: frozenset({"volumes", "portMappings"}),
    Docker: frozenset({"parameters"}),
    ExternalVolume: frozenset({"options"}),
    PortMapping: frozenset({"labels"}),
    Placement: frozenset({"constraints", "acceptedResourceRoles"}),
    Pod: frozenset({"labels", "environment", "containers", "secrets", "volumes", "networks"}),
}
"""Fields that are written even if they are empty."""


def app_json(app: App) -> Json:
    """Return the app as in `GET /v2/apps/{id}`, without the state of its instances."""
    return _encode_struct(app)


def pod_json(pod: Pod) -> Json:
    """Return the pod as in `GET /v2/pods/{id}`."""
    return _encode_struct(msgspec.structs.replace(pod, versionInfo=None))


def group_json(group: Group) -> Json:
    """Return the group as in `GET /v2/groups/{id}`, with everything in it."""
    return {
        "id": group.id,
        "dependencies": list(group.dependencies),
        "version": group.version,
        "apps": [app_json(app) for app in group.apps.values()],
        "groups": [group_json(subgroup) for subgroup in group.groups.values()],
        "pods": [pod_json(pod) for pod in group.pods.values()],
    }


def _encode_value(value: object) -> object:
    """Return the JSON form of any value in a definition.

    A constraint becomes a list. Redundant and internal fields are removed from a few structs.
    """
    value_type = type(value)
    if value_type in _PLAIN:
        return value
    if isinstance(value, float):
        return int(value) if value.is_integer() else value
    if isinstance(value, Constraint):
        return [value.fieldName, value.operator] + ([] if value.value is None else [value.value])

    if isinstance(value, msgspec.Struct):
        fields = _encode_struct(value)
        if isinstance(value, AppHealthCheck) and value.ipProtocol == "IPv4":
            del fields["ipProtocol"]
        elif isinstance(value, HttpCheck | TcpCheck) and value.port is not None:
            del fields["portIndex"]
        elif isinstance(value, AppVersionInfo):
            # These three flags are internal. Only `neverRoot` is shown, and only if it is set.
            del fields["hashedName"], fields["statesStrategy"]
            if not value.neverRoot:
                del fields["neverRoot"]
        return fields

    if isinstance(value, tuple):
        return [_encode_value(item) for item in value]
    if isinstance(value, dict):
        return {key: _encode_value(item) for key, item in value.items()}
    raise TypeError(value_type)


def _encode_struct(struct: msgspec.Struct) -> Json:
    """Return the fields of a struct as JSON. Fields that are None are left out, and so are most empty fields."""
    omittable = _find_omittable_fields(type(struct))
    fields = {}
    for name, value in zip(struct.__struct_fields__, msgspec.structs.astuple(struct), strict=True):
        # Write every value that is truthy. Also write 0, false and empty values, unless the field may be left out.
        if value or (value is not None and name not in omittable):
            fields[name] = _encode_value(value)
    return fields


@cache
def _find_omittable_fields(struct_type: type[msgspec.Struct]) -> frozenset[str]:
    """Return the names of the fields of a struct type that may be left out if they are empty.

    Only a field whose default is empty qualifies. The reason is that clients send definitions back, and a missing field
    then gets its default. If that default were not empty, the definition would change, and its tasks would restart.
    """
    defaults = {
        field.name: field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
        for field in msgspec.structs.fields(struct_type)
    }
    empty_by_default = frozenset(name for name, default in defaults.items() if default in _EMPTY)
    return empty_by_default - _ALWAYS_WRITTEN.get(struct_type, frozenset())
