"""Generates the JSON Schema (draft 2020-12) with which editors complete, explain and check an inventory file."""

from typing import Any

from mesosctl.inventory.defaults import DEFAULTS
from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.spec_lists import ALSO_SECTIONS, LISTS


def json_schema() -> dict[str, Any]:
    """Return the schema as plain data.

    It covers every key, type and range. Rules that involve several keys are checked only by `mesosctl validate`.
    """
    schema = INVENTORY.schema()

    for default in DEFAULTS:
        *sections, name = default.path
        keys = schema["properties"]
        for section_name in sections:
            described = keys[section_name].get("anyOf", [keys[section_name]])[0]  # a section that may be null
            keys = described.get("properties", {})  # flags have no schemas of their own
        if name in keys:
            keys[name]["default"] = list(default.value) if isinstance(default.value, tuple) else default.value

    # Keys such as `zookeeper` may hold a list of hosts instead of a section. Its items are those of `zookeepers`.
    for role in ALSO_SECTIONS:
        section = schema["properties"][role]
        section["type"] = [*section["type"], "array", "string"]
        section["items"] = schema["properties"][LISTS[role]]["items"]

    # No key is required, because the hosts may be in another file than the one that is being edited.
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "mesosctl inventory",
        **schema,
        "type": "object",
    }
