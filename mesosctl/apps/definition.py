"""Reads definitions of apps and groups from JSON or YAML, in files or standard input.

A file may contain one object, a list of them, or several YAML documents. An object with `apps` or `groups` is a group.
The documents that `app list` and `app show` print are read as the apps in them.
"""

from __future__ import annotations

import json
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from mesosctl.errors import UsageError
from mesosctl.text import decoded

Json = dict[str, Any]
STDIN = "-"


@dataclass(frozen=True, slots=True)
class Definition:
    source: str
    """The file that it comes from."""
    body: Json
    """The definition, with an absolute id."""

    @property
    def id(self) -> str:
        return str(self.body["id"])

    @property
    def is_group(self) -> bool:
        return "apps" in self.body or "groups" in self.body

    @property
    def apps(self) -> list[tuple[str, Json]]:
        """The app itself, or all apps of the group, by their absolute ids."""
        return apps_of(self.body) if self.is_group else [(self.id, self.body)]

    @property
    def app_ids(self) -> tuple[str, ...]:
        return tuple(id for id, _ in self.apps)


def read(source: str) -> list[Definition]:
    """Read definitions from a file or `-`, standard input. Raises UsageError with the place of an error."""
    name = "standard input" if source == STDIN else source
    try:
        text = decoded(sys.stdin.buffer.read() if source == STDIN else Path(source).read_bytes())
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not text in UTF-8"
        raise UsageError(f"cannot be read: {reason}", where=name) from None
    found: list[Json] = []
    for document in _documents(text, name):
        for body in _shown(document) or (document if isinstance(document, list) else [document]):
            if not isinstance(body, dict):
                raise UsageError(
                    "contains something other than app definitions", where=name, fix="each must be an object"
                )
            found.append(body)
    if not found:
        raise UsageError("defines nothing", where=name)
    return [Definition(name, body) for body in found]


def of_command(cmd: str | None, image: str | None) -> Definition:
    """An app without an id that runs a shell command, an image, or a command in an image."""
    body: Json = {"cpus": 0.1, "mem": 64}
    if cmd:
        body["cmd"] = cmd
    if image:
        body["container"] = {"type": "DOCKER", "docker": {"image": image}}
    return Definition("the command line", body)


def named(definition: Definition, id: str | None) -> Definition:
    """The definition with the absolute id `id`, or its own. Raises UsageError for a pod, or without an id."""
    own = id if id is not None else definition.body.get("id")
    if not isinstance(own, str) or not own.strip("/"):
        raise UsageError("a definition without an id", where=definition.source, fix="add one, or use --id")
    if "containers" in definition.body:
        raise UsageError(f"{own} is a pod, not an app", where=definition.source, fix="send pods to /v2/pods")
    body = {**definition.body, "id": "/" + own.strip("/")}
    if definition.is_group:
        body.pop("version", None)  # an exported group has one, which to Marathon means "go back to that version"
    return Definition(definition.source, body)


def apps_of(group: Json, base: str = "/") -> list[tuple[str, Json]]:
    """The apps of a group and of all groups below it, by absolute id."""
    from mesosctl.marathon_model import absolute  # only groups need it, and it takes a moment to load

    base = absolute(str(group.get("id") or ""), base)
    own = [(absolute(str(app.get("id") or ""), base), app) for app in _objects(group.get("apps"))]
    return own + [found for below in _objects(group.get("groups")) for found in apps_of(below, base)]


def _shown(document: object) -> list[Json]:
    """The apps of a document that `app list`, `app show` or Marathon itself printed, without what is not definition."""
    from mesosctl.apps.state import ADDED_FIELDS

    if not isinstance(document, dict) or "id" in document:
        return []
    found = _objects(document.get("apps")) or _objects([document.get("app")])
    if not all("version" in app and "id" in app for app in found):
        return []  # a group whose id is given with --id
    return [{name: value for name, value in app.items() if name not in ADDED_FIELDS or name == "id"} for app in found]


def _objects(value: object) -> list[Json]:
    return [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []


def _documents(text: str, name: str) -> list[Any]:
    if text.lstrip()[:1] in ("{", "["):  # JSON is read as JSON: YAML forbids its tabs, and tells less of mistakes
        try:
            return [json.loads(text)]
        except json.JSONDecodeError as error:
            if name.endswith((".yaml", ".yml")):
                return _yaml(text, name)
            raise UsageError(f"is not valid JSON: {error.msg}", where=f"{name}:{error.lineno}:{error.colno}") from None
    return _yaml(text, name)


def _yaml(text: str, name: str) -> list[Any]:
    try:
        return [each for each in yaml.load_all(text, _Loader) if each is not None]
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        place = f"{name}:{mark.line + 1}:{mark.column + 1}" if mark else name
        raise UsageError(f"is not valid YAML: {error.problem or error.context}", where=place) from None
    except yaml.YAMLError as error:
        raise UsageError(f"is not valid YAML: {error}", where=name) from None


class _Loader(yaml.SafeLoader):
    """Reads dates as text, because JSON has none."""

    yaml_implicit_resolvers = {  # noqa: RUF012 - the name and form are PyYAML's
        first: [(tag, pattern) for tag, pattern in found if tag != "tag:yaml.org,2002:timestamp"]
        for first, found in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }
