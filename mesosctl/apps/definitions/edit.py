"""Turns the changes that a user gives on the command line into fields of an app's or pod's definition.

A change is either a file with a definition, or an *assignment*: `KEY=VALUE` sets a field, and `KEY-` removes it. A key
is a dotted path into the JSON, such as `env.DEBUG` or `container.portMappings.0.hostPort`.
"""

import copy
import json
import re
from collections.abc import Sequence
from typing import Any

from mesosctl.apps.definitions.files import Definition, assign_id, read
from mesosctl.apps.definitions.variables import NO_VARIABLES, Variables
from mesosctl.clients.added_fields import ADDED_FIELDS
from mesosctl.errors import UsageError
from mesosctl.support.file_structure import check_json_limits
from mesosctl.support.user_files import MAX_DEPTH

Json = dict[str, Any]

STRING_MAP_FIELDS = ("env", "environment", "labels")
"""The fields that map names to strings. Their keys may contain dots."""
_VARIABLE_FIELDS = ("env", "environment")
_SECRET_REFERENCE = re.compile(r"""\s*\{\s*(["']?)secret\1\s*:\s*(["']?)(?P<key>[^\s"',{}]+)\2\s*\}\s*""")
"""Matches `{"secret": "key"}`, also as YAML, or as it arrives if a shell has removed the quotes."""
_POD_PATHS = {"instances": ["scaling", "instances"], "env": ["environment"]}
"""Maps some fields of an app to the path at which a pod has the same setting."""
_KEY_PATTERN = r"((?:env|environment|labels)\.[^=]+|[A-Za-z][\w.]*)"
"""Matches the key of an assignment. After `env.`, `environment.` or `labels.`, any character but `=` is allowed."""


def is_assignment(word: str) -> bool:
    """Return whether an argument is `KEY=VALUE` or `KEY-`, rather than a file name."""
    return bool(_parse_assignment(word))


def read_app_file(file: str, app_id: str, variables: Variables = NO_VARIABLES) -> Definition:
    """Return the definition in a file. Raises UsageError if the file defines anything other than this app."""
    definitions = read(file, variables)
    if len(definitions) != 1 or assign_id(definitions[0], app_id).kind != "app":
        raise UsageError("does not contain exactly one app", where=file)
    id_in_file = definitions[0].body.get("id")
    if isinstance(id_in_file, str) and "/" + id_in_file.strip("/") != app_id:
        raise UsageError(f"defines /{id_in_file.strip('/')}, not {app_id}", where=file)
    return definitions[0]


def collect_changed_fields(app: Json, from_file: Definition | None, words: Sequence[str]) -> Json:
    """Apply a definition from a file and assignments to an app, and return the top-level fields that they set.

    `app` is the current definition of an app or a pod, and is not modified. `words` are the assignments, as
    command-line arguments. The file is applied first. Each returned field has its complete new value, even if only a
    part of the field changes. A field that an assignment removes has the value None.

    Raises UsageError if an assignment is invalid.
    """
    file_fields = from_file.body.items() if from_file else ()
    changes = {name: value for name, value in file_fields if name not in ADDED_FIELDS and value is not None}

    paths = []
    for word in words:
        key, value = _parse_assignment(word) or ("", None)
        path = _resolve_path(app, key)
        top_field = path[0]
        if top_field in ADDED_FIELDS:
            raise UsageError(f"{top_field} cannot be changed")
        if top_field not in changes:
            changes[top_field] = copy.deepcopy(app.get(top_field))
        _set_at_path(changes, path, _parse_value(path, value), key)
        paths.append(path)

    # This comes last, because a later assignment may declare the secret.
    for field, *names in paths:
        if field in _VARIABLE_FIELDS and names:
            _resolve_dotted_reference(changes[field], names[0], app.get(field) or {}, {**app, **changes}.get("secrets"))
    return changes


def expand_assignment(app: Json, word: str) -> Json:
    """Return a definition with only the field that an assignment sets or removes, so that its names can be checked.

    For example, `healthChecks.1.path=/up` gives `{"healthChecks": [{}, {"path": "/up"}]}`.
    """
    key, text = _parse_assignment(word) or ("", None)
    top_field, *parts = path = _resolve_path(app, key)
    value = _parse_value(path, text)
    for part in reversed(parts):
        value = [*[{}] * int(part), value] if re.fullmatch("[0-9]{1,3}", part) else {part: value}
    return {top_field: value}


def list_unset_removals(app: Json, words: Sequence[str]) -> list[str]:
    """Return the keys of the assignments that remove a variable or a label which the app does not have."""
    removed = (key for key, value in filter(None, map(_parse_assignment, words)) if value is None)
    paths = {key: _resolve_path(app, key) for key in removed}
    return [
        key
        for key, (field, *names) in paths.items()
        if field in STRING_MAP_FIELDS and names and names[0] not in (app.get(field) or {})
    ]


def _resolve_path(app: Json, key: str) -> list[str]:
    """Return the path that an assignment's key refers to. A pod accepts some keys of an app for its own fields."""
    top_field, *parts = _split_key(key)
    return [*_POD_PATHS.get(top_field, [top_field]), *parts] if "containers" in app else [top_field, *parts]


def _resolve_dotted_reference(variables: Json | None, name: str, stored: Json, secrets: object) -> None:
    """Turn a new variable such as `PASSWORD.secret` into the reference `PASSWORD: {secret: …}`, if that was meant.

    A variable's name may also end like that, as in `jwt.secret`. Such a name is in lower case, and its value is not the
    key of one of the app's `secrets`.
    """
    owner = name.removesuffix(".secret")
    if not variables or owner == name or name in stored or not isinstance(variables.get(name), str):
        return
    is_declared = isinstance(secrets, dict) and variables[name] in secrets
    if is_declared or owner.isupper() or isinstance(stored.get(owner), dict):
        variables[owner] = {"secret": variables.pop(name)}


def with_port(app: Json, port: int) -> Json:
    """Return a copy of the app with bridge networking, in which container port `port` is mapped to a free host port."""
    container = {**app["container"], "portMappings": [{"containerPort": port, "hostPort": 0}]}
    return {**app, "container": container, "networks": [{"mode": "container/bridge"}]}


def merge_changes(app: Json, changes: Json) -> Json:
    """Return the app's complete definition with the changes applied, and without the read-only fields.

    The complete definition is needed to remove a field, because Marathon ignores null in a partial update.
    """
    fields = {**app, **changes}
    return {name: value for name, value in fields.items() if name not in ADDED_FIELDS and value is not None}


def _parse_assignment(word: str) -> tuple[str, str | None] | None:
    """Return the key and the value of an assignment, or None for any other word. The value of `KEY-` is None."""
    if match := re.fullmatch(_KEY_PATTERN + "=(.*)", word, re.DOTALL):
        return match[1], match[2]
    if match := re.fullmatch(_KEY_PATTERN + "-", word):
        return match[1], None
    return None


def _split_key(key: str) -> list[str]:
    """Split a dotted key into its parts. The name of a variable or a label stays whole, even if it contains dots."""
    first, _, rest = key.partition(".")
    if not rest:
        return [first]
    if first in STRING_MAP_FIELDS:
        return [first, rest]
    if key.count(".") >= MAX_DEPTH:
        raise UsageError(f"a key that begins with {first} is nested deeper than {MAX_DEPTH} levels")
    return [first, *rest.split(".")]


def _parse_value(path: Sequence[str], text: str | None) -> Any:
    """Parse an assignment's value as JSON if possible, and otherwise return it as a string.

    The value of an environment variable or a label stays a string, unless it is a variable's reference to a secret.
    """
    is_variable = len(path) > 1 and path[-2] in _VARIABLE_FIELDS
    if is_variable and (reference := _SECRET_REFERENCE.fullmatch(text or "")):
        return {"secret": reference["key"]}

    is_variable_or_label = len(path) > 1 and path[-2] in STRING_MAP_FIELDS
    if text is None or is_variable_or_label:
        return text

    if text.lstrip().startswith(("[", "{")):
        check_json_limits(text, f"the value of {'.'.join(path)}")
    try:
        return json.loads(text)
    except ValueError:
        return text


def _set_at_path(definition: Json, path: Sequence[str], value: Any, key: str) -> None:
    """Set the value at a path in the definition, and create any missing objects on the way.

    If `value` is None, the item at that path is removed. But a top-level field is set to None instead, so that the
    caller can see the removal. `key` is the path as the user typed it, for messages.
    """
    parent: Any = definition
    for depth, part in enumerate(path[:-1]):
        if isinstance(parent, list):
            parent = parent[_parse_index(parent, part, key)]
        else:
            if parent.get(part) is None:
                parent[part] = {}
            parent = parent[part]
        if not isinstance(parent, dict | list):
            raise UsageError(f"{'.'.join(path[: depth + 1])} has no fields", fix=f"correct {key}")

    last = path[-1]
    if isinstance(parent, list):
        index = _parse_index(parent, last, key)
        if value is None:
            del parent[index]
        else:
            parent[index] = value
    elif value is None and parent is not definition:
        parent.pop(last, None)
    else:
        parent[last] = value


def _parse_index(items: list[Any], part: str, key: str) -> int:
    """Return a part of a key as an index into `items`. Raises UsageError if there is no such item."""
    if not part.isdecimal() or int(part) >= len(items):
        raise UsageError(
            f"{key}: the list has no item {part}", fix=f"its length is {len(items)}, and the first item is 0"
        )
    return int(part)
