"""Tells which type Marathon expects at a place in a file with definitions."""

from functools import cache

lazy import msgspec.inspect as types

lazy from mesosctl.apps.definitions.forms import get_form, list_alternatives
lazy from mesosctl.shared.marathon_model.field_table import TABLES
lazy from mesosctl.shared.marathon_model.mistakes.vocabulary import find_closest_name, find_equivalent

FieldPath = tuple[str, ...]
"""The keys that lead from the top of a document to a value. List indexes are left out."""

_WRAPPERS = frozenset(("apps", "pods", "groups", "jobs", "app", "pod", "spec"))
"""The keys under which groups and exports have whole definitions."""


def is_definition(path: FieldPath) -> bool:
    """Return whether the mapping at this path is an app, a pod, a group or a job, rather than a part of one."""
    return _WRAPPERS.issuperset(path)


@cache
def find_field_types(path: FieldPath) -> frozenset[type]:
    """Return which of `str`, `int`, `float` and `bool` the field accepts. The set is empty for an unknown field."""
    scalar_types: dict[type, type] = {
        types.StrType: str,
        types.LiteralType: str,
        types.IntType: int,
        types.FloatType: float,
        types.BoolType: bool,
    }
    return frozenset(scalar_types[type(found)] for found in _find_types(path) if type(found) in scalar_types)


def may_be_meant_as_field(name: str, parent: FieldPath) -> bool:
    """Return whether a key of the mapping at `parent` is a field, resembles one, or is another tool's word for one."""
    owners = _find_types(parent)
    if any(isinstance(owner, types.DictType) for owner in owners):
        return True
    names = {field.name for owner in owners if isinstance(owner, types.StructType) for field in owner.fields}
    is_known = name in _WRAPPERS or any(name in path.split(".") for table in TABLES.values() for path in table)
    return is_known or bool(find_closest_name(name, names) or find_equivalent("app", "", name))


def _find_types(path: FieldPath) -> list[types.Type]:
    """Return the types that a value may have at this path, in any kind of definition."""

    def unwrap(value_type: types.Type) -> list[types.Type]:
        """Return the alternatives of a type, with each list replaced by the alternatives of its items."""
        alternatives = []
        for alternative in list_alternatives(value_type):
            alternatives += (
                unwrap(alternative.item_type) if isinstance(alternative, types.VarTupleType) else [alternative]
            )
        return alternatives

    while path and path[0] in _WRAPPERS:
        path = path[1:]

    # No field is a number in one kind of definition and text in another, so the kind need not be known.
    candidates = [get_form("app"), get_form("pod"), get_form("group"), get_form("job")]
    for name in path:
        children = []
        for candidate in candidates:
            if isinstance(candidate, types.DictType):
                children.append(candidate.value_type)
            elif isinstance(candidate, types.StructType):
                children += [field.type for field in candidate.fields if field.name == name]
        candidates = [alternative for child in children for alternative in unwrap(child)]
    return candidates
