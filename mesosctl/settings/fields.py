"""Declares a key of the inventory on the field that holds its value.

    @frozen(kw_only=True)
    class Zookeeper:
        tick_time: int = setting(2000, Integer(100, 60_000), "Length of a tick in milliseconds.")

That line is the whole declaration. Reading, the error messages, the JSON Schema and docs/reference/inventory.md follow
from it, and list the keys in the order of the fields. A field with a plain default is not a key.

A key that must be given has no default, and is written with `dataclasses.field` itself. Only in that form do type
checkers see that the constructor needs the argument:

        username: str = field(metadata=inventory_key(Text("a user name"), "User name.", example="deploy"))
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, TypedDict, TypeVar, Unpack, cast

from mesosctl.settings.kinds import Kind

Value = TypeVar("Value")

REQUIRED: Any = dataclasses.MISSING
"""The default of a key that must be given."""
NOTHING: Mapping[str, Any] = MappingProxyType({})
"""The default of a key whose value is a mapping."""

_METADATA_NAME = "inventory_key"


class KeyOptions(TypedDict, total=False):
    """The optional arguments of `setting` and `inventory_key`."""

    example: str
    """A value as YAML text. Give one if the default does not show what a value looks like."""
    synonyms: tuple[str, ...]
    """Other names under which the key is accepted."""
    common: bool
    """Whether most operators need the key."""
    name: str
    """The name of the key, if the field cannot have it because it is a keyword of Python."""
    key_default: Any
    """The default that the inventory's documentation shows, where that is not the field's default.

    Give it if the loader of the inventory computes the field's value. It is one of three things: a word such as `auto`;
    `REQUIRED`; or None, for a key that may be left out or be `null`.
    """


def setting(default: Value, kind: Kind, doc: str, **options: Unpack[KeyOptions]) -> Value:
    """Return a dataclass field that is also a key of the inventory.

    `kind` reads and checks the value. `doc` describes the key to operators, in the reference and in their editors.

    Like `dataclasses.field`, this is annotated as returning the default, so that mypy checks it against the field.
    """
    metadata = inventory_key(kind, doc, **options)
    if isinstance(default, Mapping):
        # A mapping cannot be hashed, so dataclasses accept it only from a factory.
        return cast(Value, dataclasses.field(default_factory=lambda: default, hash=False, metadata=metadata))
    return dataclasses.field(default=default, metadata=metadata)


def inventory_key(kind: Kind, doc: str, **options: Unpack[KeyOptions]) -> Mapping[str, Any]:
    """Return the `metadata` that makes a `dataclasses.field` a key. The arguments are those of `setting`."""
    return {_METADATA_NAME: (kind, doc, options)}


class Key:
    """A key of the inventory, with everything that the reader, the JSON Schema and the reference page need.

    `collect_keys` makes these from fields. Create one yourself only for a key whose value no field holds. The arguments
    are described in `setting` and `KeyOptions`.
    """

    def __init__(
        self,
        name: str,
        kind: Kind,
        doc: str,
        *,
        default: Any,
        example: str = "",
        synonyms: tuple[str, ...] = (),
        common: bool = False,
        field_name: str | None = None,
    ) -> None:
        self.name = name
        self.kind = kind
        self.doc = doc
        self.default = default
        self.example = example
        self.synonyms = synonyms
        self.common = common
        self.field_name = field_name
        """The field on which the key is declared, or None if it has none."""

    @property
    def required(self) -> bool:
        return self.default is REQUIRED

    @property
    def optional(self) -> bool:
        """Whether `null` is allowed."""
        return self.default is None


def collect_keys(model: type[Any]) -> list[Key]:
    """Return the keys that the body of a dataclass declares, in their order there. Keys are not inherited."""
    fields = {field.name: field for field in dataclasses.fields(model)}
    own_fields = [fields[name] for name in model.__annotations__ if name in fields]
    return [_create_key(field) for field in own_fields if _METADATA_NAME in field.metadata]


def _create_key(field: dataclasses.Field[Any]) -> Key:
    """Return the `Key` that a dataclass field declares in its metadata."""
    kind, doc, options = field.metadata[_METADATA_NAME]
    field_default = field.default if field.default_factory is dataclasses.MISSING else field.default_factory()

    other_options = dict(options)
    name = other_options.pop("name", field.name)
    default = other_options.pop("key_default", field_default)
    return Key(name, kind, doc, default=default, field_name=field.name, **other_options)
