"""The classes with which the fields of apps, pods, groups and jobs are described."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass, replace


@dataclass(frozen=True, slots=True)
class Field:
    """The description of one field. Its type, and whether it is required, are taken from the parser."""

    path: str
    """The names that lead to the field, with dots and without list indexes. `*` is a name that the user chooses."""
    meaning: str
    _: KW_ONLY
    unit: str = ""
    default: str = ""
    """The value that the parser fills in if the field is left out, as YAML."""
    if_omitted: str = ""
    """What happens if the field is left out, in words. Use it where `default` does not tell the whole story."""
    example: str = ""
    """A part of a definition that uses the field, as YAML. It begins at the top level of the definition.

    A field without an example of its own must occur in the example of the nearest field before it that has one.
    """


@dataclass(frozen=True, slots=True)
class Topic:
    """The fields that serve one purpose. Each topic is a section of the reference page."""

    title: str
    fields: tuple[Field, ...]
    introduction: str = ""
    """Markdown for the reference page. Its links are relative to docs/reference."""


def place_below(parent: str, fields: Iterable[Field]) -> tuple[Field, ...]:
    """Return `fields` with their paths prefixed by `parent`, for fields that mean the same in several places."""
    return tuple(replace(field, path=f"{parent}.{field.path}") for field in fields)
