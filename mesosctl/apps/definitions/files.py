"""Reads definitions of Marathon's apps, pods and groups from JSON or YAML, in files or on standard input.

A file may contain one object, a list of objects, or several YAML documents. An object with `containers` is a pod. An
object with `apps`, `pods` or `groups` is a group. Anything else is an app.

A file may also be an *export*: the output of `app list` or `app show`, or a response of `/v2/apps`, `/v2/pods`,
`/v2/pods/::status` or `/v2/groups`. The definitions are then extracted from it. An export has read-only fields such as
`tasks`, which are listed in `ADDED_FIELDS`. These fields are removed.

`load` returns the definitions as they are nested in the file. `Definition.members` flattens a group into single apps,
pods and groups.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from mesosctl.apps.definitions.folders import list_files
from mesosctl.apps.definitions.foreign import refuse_foreign
from mesosctl.apps.definitions.places import Steps, find_key, find_node, resolve_pointer
from mesosctl.apps.definitions.report import Doubt
from mesosctl.apps.definitions.variables import NO_VARIABLES, Variables
from mesosctl.clients.added_fields import ADDED_FIELDS
from mesosctl.errors import UsageError
from mesosctl.settings.nodes import Node
from mesosctl.support import user_files
lazy from mesosctl.apps.definitions.file_text import parse_file_content
lazy from mesosctl.shared.marathon_model import make_absolute

Json = dict[str, Any]
Kind = Literal["app", "pod", "group"]
ROOT = "/"
GROUP_CONTENT_FIELDS: dict[str, Kind] = {"apps": "app", "pods": "pod", "groups": "group"}
"""The fields in which a group lists its contents, and the kind of definition that each holds."""


@dataclass(frozen=True, slots=True)
class Definition:
    """One app, pod, group or job, as it was read from a file."""

    source: str
    """The name of the file that the definition was read from, for messages."""
    body: Json
    """The JSON object. After `assign_id` or `with_own_id`, it has an absolute id and no read-only fields."""
    warnings: tuple[str, ...] = ()
    """Warnings about the text of the source file, each with its position."""
    doubts: tuple[Doubt, ...] = ()
    """The doubts about the text of the source file."""
    node: Node | None = field(default=None, compare=False, repr=False)
    """The definition as it is written in the file."""

    def locate(self, pointer: str) -> str:
        """Return the file, line and column of a field such as `/container/volumes(1)/mode`, or else only the file."""
        for steps in resolve_pointer(self.body, pointer):
            if steps and (mark := find_key(self.node, steps)):
                return f"{self.source}:{mark.line}:{mark.column}"
        return self.source

    @property
    def id(self) -> str:
        return str(self.body["id"])

    @property
    def kind(self) -> Kind:
        if "containers" in self.body:
            return "pod"
        return "group" if self.body.keys() & GROUP_CONTENT_FIELDS else "app"

    @property
    def is_group(self) -> bool:
        return self.kind == "group"

    @property
    def is_pod(self) -> bool:
        return self.kind == "pod"

    @property
    def is_job(self) -> bool:
        """Whether this is a job, or a list of jobs as `job list` prints it. In both cases, `kind` is meaningless."""
        if "id" not in self.body and isinstance(self.body.get("jobs"), list):
            return True
        has_app_or_pod_fields = bool(self.body.keys() & {"cmd", "args", "container", "containers"})
        return "run" in self.body and not has_app_or_pod_fields

    @property
    def members(self) -> list[Definition]:
        """This definition and everything in it as a flat list. Parents come first, and every id is absolute.

        A group in the list has no contents, because its apps, pods and subgroups are separate items of the list. The
        group keeps an empty field `groups`, so that `kind` still recognizes it.
        """
        members = _flatten_members(self.body, self.kind, ROOT, ())
        return [replace(self, body=body, node=find_node(self.node, *steps)) for body, steps in members]


def read_all(sources: Sequence[str], variables: Variables = NO_VARIABLES) -> list[Definition]:
    """Return the definitions in these files and folders, as `read` does. Each file is read once."""
    return [definition for file in list_files(sources) for definition in read(file, variables)]


def read(source: str, variables: Variables = NO_VARIABLES) -> list[Definition]:
    """Return the definitions in a file, or on standard input if `source` is `-`.

    `variables` are the values of `--var`. Ids are not checked or completed yet. Raises UsageError with the position of
    an error.
    """
    name = user_files.name_source(source)
    content = parse_file_content(user_files.read_bytes(source, user_files.DEFINITIONS), name, variables)

    definitions = []
    for document, root in zip(content.documents, content.roots, strict=True):
        listed: list[tuple[Any, Steps]] = [(document, ())]
        if isinstance(document, list):
            listed = [(body, (index,)) for index, body in enumerate(document)]
        for body, _ in listed:
            _check_group_contents(body, name)

        for body, steps in _extract_exported_definitions(document) or listed:
            if not isinstance(body, dict):
                raise UsageError(
                    "contains something that is not a definition", where=name, fix="each must be an object"
                )
            # Raise a helpful error if this is a Kubernetes manifest or a Compose file.
            refuse_foreign(body, name)
            node = find_node(root, *steps, "spec") or find_node(root, *steps)
            definitions.append(Definition(name, _unwrap_pod_status(body), content.warnings, content.doubts, node))

    if not definitions:
        raise UsageError("defines nothing", where=name)
    return definitions


def _check_group_contents(body: object, name: str) -> None:
    """Raise UsageError if a group lists something other than definitions.

    Such an item would be left out of the group's members, and `--prune` would destroy the app that it stands for.
    """
    if not isinstance(body, dict) or "containers" in body:
        return
    for key in GROUP_CONTENT_FIELDS:
        members = body.get(key) or []
        if not isinstance(members, list) or not all(isinstance(member, dict | None) for member in members):
            owner = f" of {body['id']}" if "id" in body else ""
            fix = f"write each as an item with its fields, as in `{key}: [{{id: web, …}}]`"
            raise UsageError(f"`{key}`{owner} is not a list of definitions", where=name, fix=fix)
    for group in body.get("groups") or []:
        _check_group_contents(group, name)


def file_warnings(definitions: Iterable[Definition]) -> tuple[str, ...]:
    """Return the warnings about the files that these definitions come from, without duplicates."""
    return tuple(dict.fromkeys(warning for definition in definitions for warning in definition.warnings))


def define_command_app(cmd: str | None, image: str | None) -> Definition:
    """Return the definition of a small app that runs a shell command, an image, or a command in an image.

    The definition has no id yet.
    """
    body: Json = {"cpus": 0.1, "mem": 64}
    if cmd:
        body["cmd"] = cmd
    if image:
        body["container"] = {"type": "DOCKER", "docker": {"image": image}}
    return Definition("the command line", body)


def assign_id(definition: Definition, id: str | None) -> Definition:
    """Return the definition with an absolute id, and without read-only fields at any depth.

    `id` is the value of the option --id, and overrides the id in the definition. Raises UsageError if `id` is None and
    the definition has no id. Only a group may have the id `/`.
    """
    chosen_id = id if id is not None else definition.body.get("id")
    return _with_id(definition, chosen_id, fix="add one, or use --id")


def with_own_id(definition: Definition) -> Definition:
    """Like `assign_id`, for a command that has no option --id. Only the advice in the error differs."""
    return _with_id(definition, definition.body.get("id"), fix="add one, such as `id: /shop/web`")


def _with_id(definition: Definition, id: object, *, fix: str) -> Definition:
    is_root_group = id == ROOT and definition.is_group
    if not isinstance(id, str) or not (id.strip("/") or is_root_group):
        raise UsageError("the definition has no id", where=definition.source, fix=fix)
    return replace(
        definition, body={**_strip_added_fields(definition.body, definition.kind), "id": "/" + id.strip("/")}
    )


def list_group_members(group: Json) -> list[Definition]:
    """Return the definition of a group, and the definitions of all apps, pods and groups in it.

    `group` is the JSON that Marathon reports for the group.
    """
    # The first argument of `Definition` names the source of the JSON. A definition only counts as a group if it has the
    # field `groups`, so make sure that the field exists. `assign_id` makes the ids of the group's members absolute.
    return assign_id(Definition("Marathon", {"groups": [], **group}), None).members


def _flatten_members(body: Json, kind: Kind, base: str, steps: Steps) -> Iterator[tuple[Json, Steps]]:
    """Yield each of `Definition.members` with the steps that lead to it. `base` is the parent's id."""
    id = make_absolute(str(body.get("id") or ""), base)
    if kind != "group":
        # `Definition.kind` recognizes a pod by `containers`, so add that field if a group's pod lacks it.
        pod_marker: Json = {"containers": []} if kind == "pod" else {}
        yield {**pod_marker, **body, "id": id}, steps
        return

    own_fields = {name: value for name, value in body.items() if name not in GROUP_CONTENT_FIELDS}
    yield {**own_fields, "id": id, "groups": []}, steps
    for name, member_kind in GROUP_CONTENT_FIELDS.items():
        for index, member in enumerate(_filter_objects(body.get(name))):
            yield from _flatten_members(member, member_kind, id, (*steps, name, index))


def _strip_added_fields(body: Json, kind: Kind) -> Json:
    """Return a definition without the read-only fields of an export, at any depth. The id is kept.

    Those fields must not be sent back to Marathon. For example, Marathon would take a `version` as a request to roll
    back to that version.
    """
    writable = {
        name: value for name, value in _unwrap_pod_status(body).items() if name not in ADDED_FIELDS or name == "id"
    }
    for name, member_kind in GROUP_CONTENT_FIELDS.items():
        if kind == "group" and isinstance(writable.get(name), list):
            writable[name] = [
                _strip_added_fields(member, member_kind) if isinstance(member, dict) else member
                for member in writable[name]
            ]
    return writable


def _unwrap_pod_status(body: Json) -> Json:
    """If `body` is the status of a pod, return the definition in its field `spec`. Otherwise return `body`."""
    spec = body.get("spec")
    return spec if isinstance(spec, dict) and "containers" in spec else body


def _extract_exported_definitions(document: object) -> list[tuple[Json, Steps]]:
    """Return the definitions in an export with the steps that lead to them, or [] if the document is not an export.

    An export is the output of `app list`, `app show` or Marathon's API, such as `{"apps": [...]}`.
    """
    if not isinstance(document, dict) or "id" in document:
        return []

    exported: list[tuple[Json, Steps]] = []
    for kind in ("app", "pod"):
        listed = enumerate(_filter_objects(document.get(f"{kind}s")))
        exported += [(spec, (f"{kind}s", index)) for index, spec in listed]
        exported += [(spec, (kind,)) for spec in _filter_objects([document.get(kind)])]
    if not all(_unwrap_pod_status(spec).keys() >= {"id", "version"} for spec, _ in exported):
        # In an export, every app and pod has an id and a version, and here that is not so. The document must be a group
        # without an id of its own. The user will give the group's id with --id.
        return []
    return [(_strip_added_fields(spec, "app"), steps) for spec, steps in exported]


def _filter_objects(value: object) -> list[Json]:
    """Return the JSON objects in a list, or nothing if the value is not a list."""
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []
