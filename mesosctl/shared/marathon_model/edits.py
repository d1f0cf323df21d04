"""Applies requested changes to Marathon's tree of groups, which contains all apps and pods.

An `Edit` is one such change. `TreeDraft` parses and validates edits, and produces the new tree without storing or
deploying anything. Every endpoint of Marathon's API that changes the tree uses `TreeDraft`, and so does the endpoint
for dry runs. Some versions of Marathon lack that endpoint. For those, the mesosctl command uses `TreeDraft` locally to
compute a preview.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, auto
from functools import cached_property, partial
from typing import Any, Literal, NamedTuple, Protocol

from mesosctl.shared.marathon_model.admission import Setup, admit
from mesosctl.shared.marathon_model.answers.verdict import Change, Code
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.app_parser import parse_app, update_app
from mesosctl.shared.marathon_model.errors import InvalidJson, RefusedEdit, Violation
from mesosctl.shared.marathon_model.group import (
    ROOT,
    Group,
    RunSpec,
    collect_apps,
    find_group,
    find_spec,
    make_absolute,
    parent,
    put,
    put_all,
    remove_all,
)
from mesosctl.shared.marathon_model.group_parser import parse_pod, parse_rollback_version, update_group
from mesosctl.shared.marathon_model.pod import Pod


class Presence(Enum):
    """Whether the id of an edit must be new, must already exist, or may be either."""

    NEW = auto()
    EXISTING = auto()
    ANY = auto()


class Edit(NamedTuple):
    """One definition to create or update, or one id to remove or restart."""

    kind: Literal["app", "pod", "group", "removal", "restart"]
    id: str
    """The absolute id. It is empty if the definition has no id."""
    raw: Any = None
    """The definition's JSON, as the client sent it."""
    presence: Presence = Presence.ANY
    is_partial: bool = False
    """Whether an existing app keeps its current values for the fields that the definition leaves out."""
    based_on: str | None = None
    """The version that the app or pod must still have, or "" if it must not exist. None accepts any version."""


class StoredVersions(Protocol):
    """Looks up earlier versions of apps and groups, for rolling back to them."""

    def app_at(self, id: str, version: str) -> App | None: ...

    def group_at(self, id: str, version: str) -> Group | None: ...


def read_id(raw: object) -> str:
    """Return the absolute id in a definition's JSON, or "" if it has none."""
    id = raw.get("id") if isinstance(raw, dict) else None
    return make_absolute(id) if isinstance(id, str) else ""


def split_into_requests(change: Change) -> Iterator[list[Edit]]:
    """Split a change into the API requests that would carry it out, and yield each request's edits, in order.

    A `Change` is everything that one mesosctl command wants to do. It may also include jobs, which are skipped here
    because jobs are not in the tree.
    """
    presence = Presence.NEW if change.create_only else Presence.ANY
    versions = {make_absolute(id): version for id, version in change.based_on.items()}

    def add_version(edit: Edit) -> Edit:
        # Only the first edit of an id gets the version, because that edit changes it.
        return edit._replace(based_on=versions.pop(edit.id, None))

    for raw in change.groups:
        yield [Edit("group", read_id(raw), raw)]
    definitions = [Edit("app", read_id(raw), raw, presence, change.partial) for raw in change.apps]
    definitions += (Edit("pod", read_id(raw), raw, presence) for raw in change.pods)
    if definitions:
        yield list(map(add_version, definitions))
    if change.restarts:
        yield [add_version(Edit("restart", make_absolute(id))) for id in change.restarts]
    if change.removals:
        yield [add_version(Edit("removal", make_absolute(id))) for id in change.removals]


class TreeDraft:
    """A working copy of the tree of groups. The edits of one request are applied to it.

    A draft must not mix removals with other edits. An edit that is refused leaves the draft as it was.
    """

    def __init__(
        self, root: Group, setup: Setup, versions: StoredVersions | None = None, max_apps: int | None = None
    ) -> None:
        self._root = root
        self._setup = setup
        self._versions = versions
        self._max_apps = max_apps
        self._pending_specs: dict[str, RunSpec] = {}
        """The apps and pods that edits have created or updated, but that are not inserted into `_root` yet.

        Each insertion copies part of the immutable tree, so inserting one by one would take quadratic time. The
        property `tree` inserts all pending apps and pods at once.
        """
        self._pending_groups: set[str] = set()
        """The ids of the groups that contain a pending app or pod."""
        self._removed: set[str] = set()
        """The ids that edits have removed, but that are still in `_root`. The property `tree` removes them all at
        once.
        """
        self.written: list[RunSpec] = []
        """The apps and pods that the edits have created or updated, in the order of the edits."""

    @property
    def tree(self) -> Group:
        """The tree with all edits so far."""
        if self._pending_specs:
            self._root = put_all(self._root, self._pending_specs.values())
            self._pending_specs, self._pending_groups = {}, set()
        if self._removed:
            self._root = Group() if ROOT in self._removed else remove_all(self._root, self._removed)
            self._removed = set()
        return self._root

    def apply(self, edit: Edit) -> None:
        """Validate an edit and apply it to the draft.

        If the edit is refused, raise RefusedEdit, InvalidJson or ValidationError. A restart changes nothing in the
        tree, so for a restart this method only checks that the app exists.
        """
        self._require_version(edit)

        match edit.kind:
            case "app":
                self._put_spec(self._admit_app(edit), edit.presence)
            case "pod":
                self._put_spec(self._admit_pod(edit), edit.presence)
            case "group":
                self._root = self._apply_group_edit(edit)
            case "removal" if self._find_spec(edit.id) or self._is_group(edit.id):
                self._removed.add(edit.id)
            case "restart" if isinstance(self._find_spec(edit.id), App):
                pass
            case _:
                raise _make_not_found_error("App", edit.id)

    def _require_version(self, edit: Edit) -> None:
        """Raise RefusedEdit if the app or pod no longer has the version that the edit is based on."""
        if edit.based_on is None:
            return

        stored = find_spec(self._root, edit.id)
        if edit.based_on == (stored.version if stored else ""):
            return

        if stored is None:
            message = f"no app or pod has the id {edit.id} now, so it cannot have version {edit.based_on}"
        elif edit.based_on:
            message = f"{edit.id} has changed since version {edit.based_on}, and now has version {stored.version}"
        else:
            message = f"{edit.id} has been created in the meantime"
        raise RefusedEdit(412, Code.OUTDATED, message)

    def _admit_app(self, edit: Edit) -> App:
        """Return the validated app that an edit results in.

        JSON with only `id` and `version` is a rollback, and gives that stored version. Any other JSON updates the
        existing app, or creates a new app.
        """
        raw = edit.raw
        old = self._find_spec(edit.id)
        network = self._setup.network_name

        if edit.presence is not Presence.NEW:
            if set(raw) == {"id", "version"}:
                return self._get_earlier_app(edit.id, raw["version"])
            if isinstance(old, App):
                update = partial(update_app, old, raw, partial=edit.is_partial, network_name=network)
                return admit("app", raw, update, self._setup, old)

        if edit.presence is Presence.EXISTING:
            raise _make_not_found_error("App", edit.id)
        return admit("app", raw, partial(parse_app, raw, network_name=network), self._setup)

    def _admit_pod(self, edit: Edit) -> Pod:
        """Return the validated pod that an edit defines."""
        present = None if edit.presence is Presence.NEW else self._find_spec(edit.id)
        old = present if isinstance(present, Pod) else None
        parse = partial(parse_pod, edit.raw, network_name=self._setup.network_name, old=old)
        pod = admit("pod", edit.raw, parse, self._setup, old)
        if old is None and edit.presence is Presence.EXISTING:
            raise _make_not_found_error("Pod", edit.id)
        return pod

    def _put_spec(self, spec: RunSpec, presence: Presence) -> None:
        """Add an app or a pod to the draft, or replace the existing definition.

        Raise RefusedEdit if a new app would exceed `--max_apps`, or if the id is taken. An app can only replace an app,
        and a pod can only replace a pod. If `presence` is NEW, the id must not exist at all.
        """
        old = self._find_spec(spec.id)
        if old is not None and (presence is Presence.NEW or type(old) is not type(spec)):
            holder = "An app" if isinstance(old, App) else "A pod"
            raise RefusedEdit(409, Code.ID_TAKEN, f"{holder} with id [{spec.id}] already exists.")
        if self._is_group(spec.id):
            raise RefusedEdit(409, Code.ID_TAKEN, f"Group [{spec.id}] already exists.")

        if old is None and isinstance(spec, App) and self._max_apps is not None:
            if len(self._app_ids) >= self._max_apps:
                message = f"This Marathon allows at most {self._max_apps} apps (--max_apps)"
                raise RefusedEdit(403, Code.OVER_LIMIT, message)
            self._app_ids.add(spec.id)

        self._pending_specs[spec.id] = spec
        self.written.append(spec)

        group = parent(spec.id)
        while group != ROOT:
            self._pending_groups.add(group)
            group = parent(group)

    def _apply_group_edit(self, edit: Edit) -> Group:
        """Return the tree with a group created, updated, or rolled back to the version that the edit names."""
        root, id = self.tree, edit.id
        if not id:
            raise InvalidJson(Violation("/id", "error.path.missing"))
        if edit.presence is Presence.NEW and self._is_group(id):
            raise RefusedEdit(409, Code.ID_TAKEN, f"Group {id} is already created. Use PUT to change this group.")
        if isinstance(self._find_spec(id), App):
            raise RefusedEdit(409, Code.ID_TAKEN, f"An app with the path {id} already exists.")

        version = parse_rollback_version(edit.raw)
        if version is None:
            return update_group(root, id, edit.raw, setup=self._setup)

        group = self._versions.group_at(id, version) if self._versions else None
        if group is None:
            raise RefusedEdit(404, Code.NOT_FOUND, f"Group '{id}' does not exist in version '{version}'")
        return put(root, group)

    def _get_earlier_app(self, id: str, version: object) -> App:
        app = self._versions.app_at(id, version) if self._versions and isinstance(version, str) else None
        if app is None:
            raise RefusedEdit(404, Code.NOT_FOUND, f"App '{id}' does not exist in version '{version}'")
        return app

    def _find_spec(self, id: str) -> RunSpec | None:
        return self._pending_specs.get(id) or find_spec(self._root, id)

    def _is_group(self, id: str) -> bool:
        return id in self._pending_groups or find_group(self._root, id) is not None

    @cached_property
    def _app_ids(self) -> set[str]:
        return set(collect_apps(self.tree))


def _make_not_found_error(kind: str, id: str) -> RefusedEdit:
    return RefusedEdit(404, Code.NOT_FOUND, f"{kind} '{id}' does not exist")
