"""Inventories with the defaults turned off, for tests that need a cluster without passwords, limits or DNS names."""

import yaml

from mesosctl.model.old_defaults import OLD_DEFAULTS, nest_values


def turn_off_defaults(document):
    """Return an inventory's mapping with the old value of every default whose key it does not set."""
    has_ingress = "ingress" in yaml.safe_dump(document)
    values = ((old.key, old.value) for old in OLD_DEFAULTS if old.edition)
    return _merge(nest_values(pair for pair in values if has_ingress or not pair[0].startswith("ingress.")), document)


def _merge(fallback, values):
    merged = dict(values)
    for name, value in fallback.items():
        if isinstance(value, dict) and isinstance(values.get(name) or {}, dict):
            merged[name] = _merge(value, values.get(name) or {})
        else:
            merged.setdefault(name, value)
    return merged
