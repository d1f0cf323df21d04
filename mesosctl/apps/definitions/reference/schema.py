"""Generates the JSON Schemas (draft 2020-12) with which editors complete, explain and check definitions.

A schema checks the names and the types of fields. It accepts whatever mesosctl reads from a file: `null` for a field
that is left out, enumerated values in any case, comments such as `_note`, numbers where `env` needs text, and
`${var.NAME}` for a number. Ranges, and rules that involve several fields, are left to `mesosctl app apply --dry-run`.
"""

import re
from typing import Any

import msgspec.inspect as types
import yaml

from mesosctl.apps.definitions.documents import STRING_ONLY_FIELDS
from mesosctl.apps.definitions.files import GROUP_CONTENT_FIELDS
from mesosctl.apps.definitions.forms import ANY_NAME, Kind, get_form, list_alternatives
from mesosctl.apps.definitions.reference.apps import OLDER_APP_FIELDS
from mesosctl.apps.definitions.reference.entries import TOPICS, collect_entries, describe_inactive_fields
from mesosctl.apps.definitions.variables import PLACEHOLDER_START
from mesosctl.shared.marathon_model.admission import COMMENT_PREFIXES

Schema = dict[str, Any]

_DRAFT = "https://json-schema.org/draft/2020-12/schema"
_COMMENT_PATTERN = f"^[{''.join(COMMENT_PREFIXES)}]"
_JSON_TYPES: dict[type, str] = {
    types.StrType: "string",
    types.IntType: "integer",
    types.FloatType: "number",
    types.BoolType: "boolean",
}
_OLDER_APP_PATHS = {field.path for field in OLDER_APP_FIELDS.fields}


def make_app_schema() -> Schema:
    """Return the schema of a file for `mesosctl app apply`: an app, a pod, a group or a job, or a list of them."""
    # Choose the kind by the same fields as `Definition` does. With a plain `anyOf`, an editor would answer one
    # misspelt field with the complaints of all four kinds.
    is_job = {"required": ["run"], "not": _require_any("cmd", "args", "container", "containers")}
    group_or_app = {"if": _require_any(*GROUP_CONTENT_FIELDS), "then": _refer_to("group"), "else": _refer_to("app")}
    not_a_job = {"if": _require_any("containers"), "then": _refer_to("pod"), "else": group_or_app}
    definition = {"if": is_job, "then": _refer_to("job"), "else": not_a_job}

    definitions = {kind: _make_definition_schema(kind) for kind in TOPICS}
    return _make_file_schema("mesosctl app", "definition", {"definition": definition, **definitions})


def make_job_schema() -> Schema:
    """Return the schema of a file for `mesosctl job apply`: a job, or a list of jobs."""
    return _make_file_schema("mesosctl job", "job", {"job": _make_definition_schema("job")})


def _make_file_schema(title: str, item_name: str, definitions: dict[Any, Schema]) -> Schema:
    """Return the schema of a file with one item or a list of items. `item_name` is a key of `definitions`."""
    return {
        "$schema": _DRAFT,
        "title": title,
        "if": {"type": "array"},
        "then": {"items": _refer_to(item_name)},
        "else": _refer_to(item_name),
        "$defs": definitions,
    }


def _refer_to(name: str) -> Schema:
    return {"$ref": f"#/$defs/{name}"}


def _require_any(*names: str) -> Schema:
    return {"anyOf": [{"required": [name]} for name in names]}


def _make_definition_schema(kind: Kind) -> Schema:
    schema = _make_value_schema(kind, get_form(kind), (), may_be_null=False)
    if kind == "pod":
        # As for apps and groups, the option --id can supply the id.
        schema["required"].remove("id")
    if kind == "group":
        for name, member_kind in GROUP_CONTENT_FIELDS.items():
            schema["properties"][name]["items"] = _refer_to(member_kind)
    return schema


def _make_value_schema(kind: Kind, value_type: types.Type, path: tuple[str, ...], *, may_be_null: bool) -> Schema:
    """Return the schema of the value at `path`.

    The alternatives of a union have different JSON types, and each keyword applies to only one JSON type. So the
    alternatives can be merged into one schema, for which editors give clearer messages than for an `anyOf`.
    """
    if isinstance(value_type, types.AnyType):
        return {}

    json_types: list[str] = []
    keywords: Schema = {}
    for alternative in list_alternatives(value_type):
        schema = _make_alternative_schema(kind, alternative, path)
        json_types += schema.pop("type")
        keywords |= schema

    if "string" not in json_types and {"integer", "number", "boolean"}.intersection(json_types):
        advice = f"Expected: {' or '.join(json_types)}, or a variable such as {PLACEHOLDER_START}NAME}}"
        json_types.append("string")
        keywords |= {"pattern": re.escape(PLACEHOLDER_START), "patternErrorMessage": advice}
    if may_be_null:
        json_types.append("null")
    return {"type": json_types, **keywords}


def _make_alternative_schema(kind: Kind, value_type: types.Type, path: tuple[str, ...]) -> Schema:
    """Return the schema of a type that is not a union. Its `type` is always a list."""
    match value_type:
        case types.StructType(array_like=True):
            return {"type": ["array"], "minItems": 2, "maxItems": 3}
        case types.StructType():
            return _make_struct_schema(kind, value_type, path)
        case types.VarTupleType(item_type=item_type):
            allows_null = isinstance(item_type, types.UnionType) and item_type.includes_none
            return {"type": ["array"], "items": _make_value_schema(kind, item_type, path, may_be_null=allows_null)}
        case types.DictType(value_type=item_type):
            values = _make_value_schema(kind, item_type, (*path, ANY_NAME), may_be_null=True)
            return {"type": ["object"], "additionalProperties": values}
        case types.LiteralType(values=words):
            # The pattern decides, because Marathon ignores the case. Editors offer the examples for completion.
            pattern = "|".join(_make_caseless_pattern(str(word)) for word in words)
            return {
                "type": ["string"],
                "pattern": f"^({pattern})$",
                "patternErrorMessage": f"Expected one of: {', '.join(map(str, words))}",
                "examples": list(words),
            }
        case types.StrType() if STRING_ONLY_FIELDS.intersection(path) or path[-1] == "id":
            return {"type": ["string", "number", "boolean"]}
    return {"type": [_JSON_TYPES[type(value_type)]]}


def _make_caseless_pattern(word: str) -> str:
    """Return a pattern that matches a word in any case. The patterns of JSON Schema have no flag for that."""
    return re.sub("[A-Za-z]", lambda letter: f"[{letter[0].upper()}{letter[0].lower()}]", word)


def _make_struct_schema(kind: Kind, struct: types.StructType, path: tuple[str, ...]) -> Schema:
    """Return the schema of a mapping with known fields, in which any other field is an error."""
    # A field that is refused or ignored may have any value. Marathon accepts a refused field if it is empty.
    properties: dict[str, Schema] = {}
    for inactive_path, description in describe_inactive_fields(kind).items():
        *parents, name = inactive_path.split(".")
        if tuple(parents) == path:
            properties[name] = {"description": description, "deprecated": True, "doNotSuggest": True}

    for field in struct.fields:
        if field.name not in properties:
            properties[field.name] = _make_field_schema(kind, field, (*path, field.name))

    return {
        "type": ["object"],
        "properties": properties,
        "required": [field.name for field in struct.fields if field.required],
        "patternProperties": {_COMMENT_PATTERN: {}},
        "additionalProperties": False,
    }


def _make_field_schema(kind: Kind, field: types.Field, path: tuple[str, ...]) -> Schema:
    """Return the schema of a field that works, with its description and its default."""
    entry = collect_entries(kind)[".".join(path)]
    sentences = [entry.meaning]
    if entry.unit:
        sentences.append(f"Unit: {entry.unit}.")
    if entry.default_in_words:
        sentences.append(f"Default: {entry.default_in_words}.")

    schema = {"description": " ".join(sentences)}
    schema |= _make_value_schema(kind, field.type, path, may_be_null=not field.required)
    if entry.default:
        schema["default"] = yaml.safe_load(entry.default)
    if kind == "app" and entry.path in _OLDER_APP_PATHS:
        return {**schema, "deprecated": True}
    return schema
