"""Turns Marathon's codes for JSON of the wrong form (`error.expected.jsstring`) into the value and what is expected."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence

_EXPECTED = {
    "error.expected.jsnumber": "a number",
    "error.expected.jsstring": "text",
    "error.expected.jsboolean": "true or false",
    "error.expected.jsarray": "a list",
    "error.expected.jsobject": "an object",
}
_LONGEST = 60
"""Characters of a value in a message."""


def explained(path: str, message: str, sent: object) -> tuple[str, str]:
    """The place and the message for people. `sent` is the JSON that Marathon has refused."""
    if not message.startswith("error."):
        return path, message
    if message == "error.path.missing":
        return path, "is missing"
    steps = re.findall(r"[^/()]+", path)
    value = _at(sent, steps)
    if message == "error.expected.jsstring" and isinstance(value, dict):  # Marathon does not name the key of a map
        name = next((name for name, item in value.items() if not isinstance(item, str | dict | None)), None)
        if name is not None and steps[-1] in ("env", "environment", "labels"):
            path, value = f"{path}({name})", value[name]
    shown = "" if value is None else f"is {_short(value)}, but "
    if message == "error.max":
        return path, f"{shown}must be smaller"
    expected = [_EXPECTED[message]] if message in _EXPECTED else []
    if message == "error.expected.jsnumber" and isinstance(value, float):
        expected = ["a whole number"]
    choices = _choices(steps)
    if len(choices) > 1:
        return path, f"{shown}must be one of {', '.join(choices)}"
    if choices:  # one word, which only a pod's `scaling.kind` has no alternative to
        expected = [] if steps[-1] == "kind" else ["a number" if "resourceLimits" in steps else "an object"]
    return path, f"{shown}must be {' or '.join([*expected, *choices])}" if expected or choices else f"{shown}{message}"


def _at(value: object, steps: Sequence[str]) -> object:
    for step in steps:
        if isinstance(value, list) and step.isdigit() and int(step) < len(value):
            value = value[int(step)]
        else:
            value = value.get(step) if isinstance(value, dict) else None
    return value


def _short(value: object) -> str:
    if isinstance(value, dict | list):  # it may contain secrets
        return "an object" if isinstance(value, dict) else "a list"
    text = json.dumps(value, ensure_ascii=False, default=str)
    return text if len(text) <= _LONGEST else f"{text[:_LONGEST]}…"


def _choices(steps: Sequence[str]) -> list[str]:
    """The words that a field of an app or a pod takes."""
    import msgspec.inspect as types  # slow to load, and needed only after an error

    from mesosctl.marathon_model import Pod
    from mesosctl.marathon_model.app_parser import AppForm

    def words(form: types.Type, names: Sequence[str]) -> Iterator[str]:
        if isinstance(form, types.UnionType):
            for each in form.types:
                yield from words(each, names)
        elif isinstance(form, types.VarTupleType):
            yield from words(form.item_type, names)
        elif isinstance(form, types.LiteralType) and not names:
            yield from map(str, form.values)
        elif isinstance(form, types.StructType) and names:
            for field in form.fields:
                if field.name == names[0]:
                    yield from words(field.type, names[1:])

    names = [step for step in steps if not step.isdigit() and step not in ("apps", "pods", "groups")]
    return list(dict.fromkeys(word for form in (AppForm, Pod) for word in words(types.type_info(form), names)))
