"""Inventories with the defaults turned off, for tests that need a cluster without passwords, limits or DNS names."""

import re
from functools import cache
from pathlib import Path

import yaml

from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model.old_defaults import OLD_DEFAULTS, nest_values


def turn_off_defaults(document):
    """Return an inventory's mapping with the old value of every default whose key it does not set."""
    has_ingress = "ingress" in yaml.safe_dump(document)
    values = ((old.key, old.value) for old in OLD_DEFAULTS if old.edition)
    return _merge(nest_values(pair for pair in values if has_ingress or not pair[0].startswith("ingress.")), document)


@cache
def with_defaults_off(text):
    """Do the same to an inventory's text. The keys that need no change keep their lines."""
    document = yaml.safe_load(text)
    if text.startswith("{"):
        return format_flow(turn_off_defaults(document))
    return _with_keys(
        text, {key: value for key, value in turn_off_defaults(document).items() if (key, value) not in document.items()}
    )


def with_settings(text, settings):
    """Return an inventory's text with more settings, given as YAML. They replace those that it has, key by key."""
    values = yaml.safe_load(settings) or {}
    present = {key: value for key, value in yaml.safe_load(text).items() if key in values}
    return _with_keys(text, _merge(present, values))


def add_settings(settings):
    """Do the same to the inventory in the working directory."""
    path = Path("inventory.yaml")
    path.write_text(with_settings(path.read_text(), settings))


def _with_keys(text, values):
    """Return the text with a last line for each of these top-level keys, in place of the key's present lines."""
    for key, value in values.items():
        others = re.sub(rf"(?m)^{key}:.*\n?(?: .*\n?)*", "", text).rstrip("\n")
        text = f"{others}\n{key}: {format_flow(value)}\n"
    return text


def _merge(fallback, values):
    merged = dict(values)
    for name, value in fallback.items():
        if isinstance(value, dict) and isinstance(values.get(name) or {}, dict):
            merged[name] = _merge(value, values.get(name) or {})
        else:
            merged.setdefault(name, value)
    return merged
