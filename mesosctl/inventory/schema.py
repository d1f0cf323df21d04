"""The inventory's JSON Schema (draft 2020-12), from which editors complete, explain and check."""

from __future__ import annotations

from typing import Any

from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.spec_lists import ALSO_SECTIONS, KEYS, LISTS


def json_schema() -> dict[str, Any]:
    """The schema as plain data. It knows every key, type and range; what spans several keys only `validate` checks."""
    schema = INVENTORY.schema()
    for role in ALSO_SECTIONS:
        section = schema["properties"][role]
        section["type"] = [*section["type"], "array", "string"]
        section["items"] = schema["properties"][LISTS[role]]["items"]
    has_lists = {"anyOf": [{"required": [word]} for key in KEYS for word in (key.name, *key.synonyms)]}
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "mesosctl inventory",
        **schema,
        "type": "object",
        "oneOf": [{"required": ["hosts"]}, has_lists],
    }
