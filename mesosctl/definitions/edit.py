"""Changes of an app as users write them: a definition, `KEY=VALUE` and `KEY-`."""

from __future__ import annotations

import copy
import json
import re
from collections.abc import Sequence
from typing import Any

from mesosctl.definitions.added_fields import ADDED_FIELDS
from mesosctl.definitions.files import named, read
from mesosctl.errors import UsageError

Json = dict[str, Any]

TEXTS = ("env", "environment", "labels")
"""Maps with text values, whose keys may contain dots."""
_OF_PODS = {"instances": ["scaling", "instances"], "env": ["environment"]}
"""Where a pod has what an app has under these names."""
_KEY = r"((?:env|environment|labels)\.[^=]+|[A-Za-z][\w.]*)"


def is_assignment(word: str) -> bool:
    """Tell `KEY=VALUE` and `KEY-` from a file name."""
    return bool(_key(word))


def changed(app: Json, file: str | None, words: Sequence[str]) -> Json:
    """The fields that a definition or a word changes, each as a whole; None for one that a word removes.

    Raises UsageError.
    """
    wanted: Json = {}
    if file is not None:
        definitions = read(file)
        if len(definitions) != 1 or named(definitions[0], str(app["id"])).kind != "app":
            raise UsageError("does not contain exactly one app", where=file)
        own = definitions[0].body.get("id")
        if isinstance(own, str) and "/" + own.strip("/") != app["id"]:
            raise UsageError(f"defines /{own.strip('/')}, not {app['id']}", where=file)
        given = definitions[0].body.items()
        wanted = {name: value for name, value in given if name not in ADDED_FIELDS and value is not None}
    for word in words:
        key, value = _key(word) or ("", None)
        path = _path(key)
        if "containers" in app and path[0] in _OF_PODS:
            path[:1] = _OF_PODS[path[0]]
        if path[0] in ADDED_FIELDS:
            raise UsageError(f"{path[0]} cannot be changed")
        if path[0] not in wanted:
            wanted[path[0]] = copy.deepcopy(app.get(path[0]))
        _set(wanted, path, _value(path, value), key)
    return wanted


def with_port(app: Json, port: int) -> Json:
    """The app with a port of its container mapped to a free port of the host."""
    container = {**app["container"], "portMappings": [{"containerPort": port, "hostPort": 0}]}
    return {**app, "container": container, "networks": [{"mode": "container/bridge"}]}


def completed(app: Json, changes: Json) -> Json:
    """The whole definition after these changes. Removing a field takes a whole definition, because Marathon ignores
    null in an update."""
    fields = {**app, **changes}
    return {name: value for name, value in fields.items() if name not in ADDED_FIELDS and value is not None}


def _key(word: str) -> tuple[str, str | None] | None:
    """The key and the value; None as the value removes the key."""
    if match := re.fullmatch(_KEY + "=(.*)", word, re.DOTALL):
        return match[1], match[2]
    if match := re.fullmatch(_KEY + "-", word):
        return match[1], None
    return None


def _path(key: str) -> list[str]:
    first, _, rest = key.partition(".")
    if not rest:
        return [first]
    if first in TEXTS:
        return [first, rest]
    return [first, *rest.split(".")]


def _value(path: Sequence[str], text: str | None) -> Any:
    if text is None or (len(path) > 1 and path[-2] in TEXTS):
        return text
    try:
        return json.loads(text)
    except ValueError:
        return text


def _set(definition: Json, path: Sequence[str], value: Any, key: str) -> None:
    """Set the value at a path. None removes it."""
    at: Any = definition
    for place, part in enumerate(path[:-1]):
        if isinstance(at, list):
            at = at[_index(at, part, key)]
        else:
            if at.get(part) is None:
                at[part] = {}
            at = at[part]
        if not isinstance(at, dict | list):
            raise UsageError(f"{'.'.join(path[: place + 1])} has no fields", fix=f"correct {key}")
    last = path[-1]
    if isinstance(at, list):
        index = _index(at, last, key)
        at[index : index + 1] = [] if value is None else [value]
    elif value is None and at is not definition:
        at.pop(last, None)
    else:
        at[last] = value


def _index(items: list[Any], part: str, key: str) -> int:
    if not part.isdigit() or int(part) >= len(items):
        raise UsageError(
            f"{key}: the list has no item {part}", fix=f"its length is {len(items)}, and the first item is 0"
        )
    return int(part)
