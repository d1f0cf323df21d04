"""Finds the type of each field in the structs that Marathon parses definitions into, and puts types into words."""

from collections.abc import Iterator
from functools import cache
from typing import Literal

import msgspec.inspect as types

from mesosctl.shared.marathon_model.app_parser import AppForm
from mesosctl.shared.marathon_model.group_parser import GroupForm
from mesosctl.shared.marathon_model.job import JobSpec
from mesosctl.shared.marathon_model.pod import Pod

Kind = Literal["app", "job", "pod", "group"]
ANY_NAME = "*"
"""In a path, this stands for a name that the user chooses, as in `env.*`."""

_FORMS: dict[Kind, type] = {"app": AppForm, "job": JobSpec, "pod": Pod, "group": GroupForm}
_SCALAR_WORDS: dict[type, tuple[str, str]] = {
    types.StrType: ("text", "texts"),
    types.IntType: ("whole number", "whole numbers"),
    types.FloatType: ("number", "numbers"),
    types.BoolType: ("`true` or `false`", "booleans"),
}
"""The singular and the plural for each simple type."""


@cache
def get_form(kind: Kind) -> types.Type:
    """Return the type of a whole definition."""
    return types.type_info(_FORMS[kind])


def list_alternatives(value_type: types.Type) -> list[types.Type]:
    """Return the members of a union without null, or else the type itself."""
    members = value_type.types if isinstance(value_type, types.UnionType) else (value_type,)
    return [member for member in members if not isinstance(member, types.NoneType)]


def has_free_names(value_type: types.Type) -> bool:
    """Return whether a type is a mapping whose names the user chooses."""
    return any(isinstance(alternative, types.DictType) for alternative in list_alternatives(value_type))


def walk_fields(value_type: types.Type, prefix: str = "") -> Iterator[tuple[str, types.Field]]:
    """Yield the path and the declaration of every field in a type, at any depth."""
    for alternative in list_alternatives(value_type):
        if isinstance(alternative, types.VarTupleType):
            yield from walk_fields(alternative.item_type, prefix)
        elif isinstance(alternative, types.DictType):
            yield from walk_fields(alternative.value_type, f"{prefix}{ANY_NAME}.")
        elif isinstance(alternative, types.StructType) and not alternative.array_like:
            for field in alternative.fields:
                yield prefix + field.name, field
                yield from walk_fields(field.type, f"{prefix}{field.name}.")


def describe_type(value_type: types.Type, *, plural: bool = False) -> str:
    """Return a type in words, such as "list of mappings"."""
    words = []
    for alternative in list_alternatives(value_type):
        if isinstance(alternative, types.LiteralType):
            words += [f"`{value}`" for value in alternative.values]
        elif isinstance(alternative, types.VarTupleType):
            words.append("lists" if plural else f"list of {describe_type(alternative.item_type, plural=True)}")
        elif isinstance(alternative, types.StructType) and alternative.array_like:
            words.append("lists" if plural else "list")
        elif isinstance(alternative, types.DictType) and not plural:
            words.append("mapping with names of your choice")
        elif isinstance(alternative, types.StructType | types.DictType):
            words.append("mappings" if plural else "mapping")
        else:
            words.append(_SCALAR_WORDS[type(alternative)][plural])

    *others, last = words
    return f"{', '.join(others)} or {last}" if others else last
