"""Computes what an update would change in an app or pod, as a list of fields or as a diff with secrets masked.

Marathon fills in defaults and translates older forms (`docker.portMappings`, `uris` …), so it never returns an app as
the user wrote it. To make the stored app and the update comparable, this module normalizes both with "the model"
(`shared/marathon_model`). The model is the parser of mesosctl's own implementation of Marathon.

A cluster may instead run the original Marathon. Its versions after 1.5, called a "newer Marathon" here, have fields
that the model does not know. Those fields are compared literally, without normalization.

If the argument `replaces_definition` is true, an update replaces the whole definition, so omitted fields get their
defaults. Otherwise omitted fields keep their values.
"""

import json
import re
from dataclasses import dataclass
from itertools import takewhile
from typing import Any
lazy import difflib

import msgspec

from mesosctl.clients.specs import definition_of, is_pod
from mesosctl.shared.hidden_values import ValueKind, mask_sensitive_fields, mask_value
from mesosctl.shared.marathon_model import (
    App,
    ModelError,
    Pod,
    app_json,
    keep_service_ports,
    parse_app,
    parse_pod,
    pod_json,
    same_config,
    update_app,
    without_ignored,
)
from mesosctl.shared.marathon_model import app as app_module
from mesosctl.shared.marathon_model import app_parser as app_parser_module
lazy from mesosctl.support.yaml_writer import format_yaml

Json = dict[str, Any]

_VALUE_COLUMNS = 60
"""The most characters that `format_old_and_new` uses for one value."""
_MODEL_STRUCTS = [
    member
    for member in (*vars(app_module).values(), *vars(app_parser_module).values())
    if isinstance(member, type) and issubclass(member, msgspec.Struct)
]
_KNOWN_FIELDS = frozenset(name for struct in _MODEL_STRUCTS for name in struct.__struct_fields__)
"""The names of all fields that the model knows in an app, including nested fields and the older forms."""
_FREE_FORM_FIELDS = ("env", "labels", "options", "secrets")
"""The fields whose keys the user chooses freely. An unknown key in such a field is not a field of a newer Marathon."""
_SECRET_LABEL = re.compile(r"passw|secret|token|credential|(?<![a-z])(pass|pwd|auth|(api)?key)(?![a-z])", re.I)
"""Every user of the cluster can read labels, so they are hidden only if their name suggests a secret."""


@dataclass(frozen=True, slots=True)
class FieldChange:
    """A field that an update would change, with its current value (`now`) and its new value (`wanted`)."""

    field: str
    now: Any
    wanted: Any


def list_differences(definition: Json, app: Json, *, replaces_definition: bool = False) -> list[FieldChange]:
    """Return the fields that would change if `definition` were applied to `app`, which is what Marathon has now."""
    before, after = _simulate_update(app, definition, replaces_definition=replaces_definition)
    names = dict.fromkeys((*after, *before))
    return [
        FieldChange(name, before.get(name), after.get(name)) for name in names if before.get(name) != after.get(name)
    ]


def diff_update(app: Json, definition: Json, *, replaces_definition: bool) -> list[str]:
    """Return the lines of a unified diff of an app's YAML before and after an update, or [] if nothing changes."""
    return make_masked_diff(app["id"], *_simulate_update(app, definition, replaces_definition=replaces_definition))


def make_masked_diff(id: str, before: Any, after: Any) -> list[str]:
    """Return the lines of a unified diff of two definitions in YAML, with secrets masked."""
    before, after = mask_secrets(before), mask_secrets(after, before)
    lines = difflib.unified_diff(
        _to_yaml_lines(before), _to_yaml_lines(after), f"{id} as it is", "as it would be", lineterm=""
    )
    return list(lines)


def mask_secrets(definition: Any, before: Any = None) -> Any:
    """Return a copy of a definition for text output, which ends up in the logs of CI jobs.

    The values of variables, of Docker's parameters and of credentials in URLs are hidden. A hidden value is marked
    "(changed)" if it differs in `before`, the old definition.
    """
    return _mark_changes(_hide_values(definition), definition, before)


def _hide_values(value: Any) -> Any:
    if isinstance(value, list | tuple):
        return list(map(_hide_values, value))
    if not isinstance(value, dict):
        return mask_value(ValueKind.TEXT, value) if isinstance(value, str) else value

    shown = {name: _hide_values(item) for name, item in value.items()}
    if isinstance(labels := shown.get("labels"), dict):
        labels |= {name: mask_value(ValueKind.PASSWORD, labels[name]) for name in filter(_SECRET_LABEL.search, labels)}
    return shown | mask_sensitive_fields(shown)


def _mark_changes(shown: Any, value: Any, before: Any) -> Any:
    """Return `shown`, the masked copy of `value`, with a mark on each hidden text that was different `before`."""
    if isinstance(shown, dict) and isinstance(before, dict):
        return {name: _mark_changes(item, value[name], before.get(name)) for name, item in shown.items()}
    if isinstance(shown, list) and isinstance(before, list | tuple):
        return [*map(_mark_changes, shown, value, before, strict=False), *shown[len(before) :]]
    is_hidden = isinstance(shown, str) and shown != value
    return f"{shown} (changed)" if is_hidden and before not in (None, value) else shown


def format_old_and_new(before: object, after: object) -> tuple[str, str]:
    """Format the old and the new value of a field, so that both fit on one line.

    Long values are truncated in such a way that their first difference stays visible.
    """
    texts = ["not set" if value is None else json.dumps(value, ensure_ascii=False) for value in (before, after)]
    equal_pairs = takewhile(lambda pair: pair[0] == pair[1], zip(*texts, strict=False))
    common_prefix_length = len(list(equal_pairs))

    # Drop most of a long common beginning, except for some context before the first difference.
    if max(map(len, texts)) > _VALUE_COLUMNS and common_prefix_length > _VALUE_COLUMNS // 2:
        context_length = _VALUE_COLUMNS // 3
        texts = [f"…{text[common_prefix_length - context_length :]}" for text in texts]

    first, second = (text if len(text) <= _VALUE_COLUMNS else f"{text[: _VALUE_COLUMNS - 1]}…" for text in texts)
    return first, second


def _simulate_update(app: Json, definition: Json, *, replaces_definition: bool) -> tuple[Json, Json]:
    """Return the definition of an app or pod before and after an update, both in Marathon's normalized form.

    `app` is what Marathon has now, and `definition` is the update.
    """
    current, requested = definition_of(app), definition_of(definition)

    # `without_ignored` drops the fields that the model does not store, including `role`. A newer Marathon does store
    # the role, so keep the requested role if the current definition has a role.
    role = {"role": requested["role"]} if "role" in requested and "role" in current else {}
    requested = without_ignored("pod" if is_pod(current) else "app", requested) | role

    kept = {} if replaces_definition else current
    if is_pod(current):
        return _simulate_pod_update(current, {**kept, **requested, "id": current["id"]})

    try:
        old = parse_app(current)
        new = _apply_update(old, requested, replaces_definition=replaces_definition)
    except ModelError:
        # A newer Marathon may accept what the model rejects, so compare the definitions literally.
        return current, {**kept, **requested}
    # If the update makes no real difference, use the same object for both sides, so that the diff is empty.
    if same_config(old, new) and old.instances == new.instances:
        new = old
    before, after = app_json(old), app_json(new)

    # Normalizing has dropped the fields that only a newer Marathon knows. Put their literal values back.
    for name in dict.fromkeys((*current, *requested)):
        if name in _KNOWN_FIELDS:
            # A known field normally keeps its normalized form. But it may contain unknown fields, and the update may
            # change only those. That change would be invisible, so in that one case the literal values replace the
            # normalized form.
            looks_unchanged = name in requested and before.get(name) == after.get(name)
            if not looks_unchanged:
                continue
            if _extract_unknown_in_field(requested, name) == _extract_unknown_in_field(current, name):
                continue

        old_value = current.get(name)
        new_value = requested.get(name, kept.get(name))
        if old_value is not None:
            before[name] = old_value
        if new_value is not None:
            after[name] = new_value
    return before, after


def _simulate_pod_update(current: Json, requested: Json) -> tuple[Json, Json]:
    """Return a pod's normalized definition before and after an update. A pod is always replaced as a whole."""
    try:
        old = parse_pod(current)
        network = next((joined.name for joined in old.networks if joined.name), None)
        new = parse_pod(requested, network_name=network, old=old)
    except ModelError:
        return current, requested

    unknown_fields = {name for name in current if name not in Pod.__struct_fields__}
    before = pod_json(old) | {name: current[name] for name in unknown_fields}
    return before, pod_json(new) | {name: requested[name] for name in unknown_fields if name in requested}


def _apply_update(old: App, definition: Json, *, replaces_definition: bool) -> App:
    """Return the app after an update. As in Marathon, the app keeps the service ports that were assigned to it."""
    names = [network.name for network in old.networks if network.name]
    new = update_app(old, definition, partial=not replaces_definition, network_name=names[0] if names else None)
    return keep_service_ports(old, new)


def _extract_unknown_in_field(value: Any, name: str) -> Any:
    """Return the parts inside `value[name]` that the model does not know, or None if there are none."""
    inside = value[name] if isinstance(value, dict) and name in value else None
    return _extract_unknown(inside) if name not in _FREE_FORM_FIELDS else None


def _extract_unknown(value: Any) -> Any:
    """Return a JSON value reduced to the non-empty fields that the model does not know, or None if there are none."""
    if isinstance(value, list):
        items = [_extract_unknown(item) for item in value]
        return items if any(items) else None
    if not isinstance(value, dict):
        return None
    parts = {
        name: _extract_unknown_in_field(value, name) if name in _KNOWN_FIELDS else part for name, part in value.items()
    }
    return {name: part for name, part in parts.items() if part} or None


def _to_yaml_lines(definition: Json) -> list[str]:
    return format_yaml(definition, width=1000, sort_keys=True, is_compact=False).splitlines()
