"""Turns dataclass fields into keys of the inventory.

    @frozen(kw_only=True)
    class Zookeeper:
        tick_time: int = setting(2000, Integer(100, 60_000), "Length of a tick in milliseconds.")

That one line declares the key `tick_time`: its default, its `Kind` (the type of value), and its description. The parser
of the inventory, its error messages, the JSON Schema and docs/reference/inventory.md are all derived from such lines.
Keys are listed in the order of the fields. A field with a plain default, without `setting`, is not a key.

A required key has no default, and is declared with `dataclasses.field` instead of `setting`. Only in that form do type
checkers see that the constructor needs the argument:

        username: str = field(metadata=inventory_key(Text("a user name"), "User name.", example="deploy"))
"""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any, TypedDict, Unpack, cast

from mesosctl.settings.cautions import Caution
from mesosctl.settings.kinds import Kind
from mesosctl.support.frozen import frozen

REQUIRED: Any = dataclasses.MISSING
"""The default of a key that must be given."""
EMPTY_MAPPING: Mapping[str, Any] = frozendict()
"""The default of a key whose value is a mapping."""

_METADATA_NAME = "inventory_key"


class KeyOptions(TypedDict, total=False):
    """The optional arguments of `setting` and `inventory_key`."""

    example: str
    """An example value as YAML text. Give an example if the default does not show what a value looks like."""
    synonyms: tuple[str, ...]
    """Other names under which the key is accepted."""
    common: bool
    """Whether most operators need the key. `mesosctl init` shows such keys in a new inventory."""
    cautions: Sequence[Caution]
    """What a plan says if the value changes. Those of a section apply to its keys that have none."""
    name: str
    """The name of the key, if it differs from the field's name. This is needed if the key is a Python keyword."""
    key_default: Any
    """The default of the key, as the inventory's documentation shows it, if that differs from the field's default.

    Use this option if the field's real default is computed when the inventory is loaded. `key_default` can be a word
    such as `auto`. It can also be `REQUIRED`, or None for a key that may be left out or be `null`.
    """


def setting[Value](default: Value, kind: Kind, doc: str, **options: Unpack[KeyOptions]) -> Value:
    """Return a dataclass field that is also a key of the inventory.

    `kind` reads and checks the value. `doc` describes the key to operators, in the reference page and in their text
    editors.

    The signature pretends that this function returns the default value, as the signature of `dataclasses.field` does.
    This makes mypy check the default against the field's type.
    """
    metadata = inventory_key(kind, doc, **options)
    if isinstance(default, Mapping):
        # Dataclasses refuse an unhashable default, such as a mapping, unless it comes from a factory.
        return cast(Value, dataclasses.field(default_factory=lambda: default, hash=False, metadata=metadata))
    return dataclasses.field(default=default, metadata=metadata)


def inventory_key(kind: Kind, doc: str, **options: Unpack[KeyOptions]) -> Mapping[str, Any]:
    """Return the `metadata` that turns a `dataclasses.field` into a key. See `setting` for the arguments."""
    return {_METADATA_NAME: (kind, doc, options)}


@frozen()
class Key:
    """A key of the inventory, with everything that the parser, the JSON Schema and the reference page need.

    `collect_keys` creates these objects from dataclass fields. Create a `Key` directly only if no field stores the
    key's value. The arguments are described in `setting` and `KeyOptions`.
    """

    name: str
    kind: Kind
    doc: str
    _: dataclasses.KW_ONLY
    default: Any
    example: str = ""
    synonyms: tuple[str, ...] = ()
    common: bool = False
    cautions: Sequence[Caution] = ()
    field_name: str | None = None
    """The name of the field that declares the key, or None if the key has no field."""

    @property
    def required(self) -> bool:
        return self.default is REQUIRED

    @property
    def optional(self) -> bool:
        """Whether `null` is allowed."""
        return self.default is None


def collect_keys(model: type[Any]) -> list[Key]:
    """Return the keys that a dataclass declares, in the order of its fields. Inherited fields are left out."""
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
