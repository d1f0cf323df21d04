"""From the bytes of a file to its documents, with the same care for invisible characters as an inventory gets."""

from __future__ import annotations

import re
from itertools import islice
from typing import Any, NamedTuple

from mesosctl.definitions.documents import documents, repeated_keys
from mesosctl.errors import UsageError
from mesosctl.support.text import as_it_looks, decoded, invisible_characters

_MOST_WARNINGS = 10
"""A pasted file may have an invisible character in every line."""
_LINE_END = re.compile(r"\r\n?|\n")


class DefinitionText(NamedTuple):
    documents: list[Any]
    warnings: tuple[str, ...] = ()


def content_of(data: bytes, name: str) -> DefinitionText:
    """An invisible character is an error where it changes how the file is read. Within a value it may be meant.

    Raises UsageError with the place of an error.
    """
    text = _text(data, name)
    invisible = list(islice(invisible_characters(_LINE_END.split(text)), _MOST_WARNINGS))
    if not invisible:
        return DefinitionText(documents(text, name), tuple(repeated_keys(text, name)))
    (where, problem), *others = [
        (f"{name}:{place.line}:{place.column}", f"{place.description}; {place.fix}") for place in invisible
    ]
    further = [f"{place}: {text}" for place, text in others]
    blame = UsageError("\n".join([problem, *further]), where=where)
    try:
        written = documents(text, name)
    except UsageError:
        documents(as_it_looks(text), name)  # an error that remains is a real one; any other is only a symptom
        raise blame from None
    if _looks_different(written, text, name):
        raise blame
    return DefinitionText(written, (f"{where}: {problem}", *further, *repeated_keys(text, name)))


def _looks_different(written: list[Any], text: str, name: str) -> bool:
    """Whether a person sees other keys, types or words in the text than it has."""
    try:
        return _appearance(written) != _appearance(documents(as_it_looks(text), name))
    except UsageError:
        return False


def _text(data: bytes, name: str) -> str:
    try:
        text = decoded(data)
    except UnicodeDecodeError as error:
        lines = _LINE_END.split(decoded(data, "replace").partition("\ufffd")[0])
        where = f"{name}:{len(lines)}:{len(lines[-1]) + 1}"
        raise UsageError("cannot be read: it is not UTF-8 text", where=where, fix="save it as UTF-8") from error
    if "\0" in text:
        what = "cannot be read: it is binary, or UTF-16 without a byte-order mark"
        raise UsageError(what, where=name, fix="save it as UTF-8")
    return text


def _appearance(value: object) -> object:
    """A document without the differences that invisible characters make within a text value."""
    if isinstance(value, dict):
        return {key: _appearance(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_appearance(item) for item in value]
    return as_it_looks(value).split() if isinstance(value, str) else repr(value)
