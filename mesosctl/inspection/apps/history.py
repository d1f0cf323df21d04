"""The versions of an app or a pod: what each one changed, who made it, and which one a rollback returns to."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

from mesosctl.clients import specs
from mesosctl.clients.answers import EventAnswer, ShownSpec, Spec, Verbatim
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.diff import FieldChange, differences, masked
from mesosctl.inspection.apps.kept_volumes import as_rolled_back, has_larger_volumes
from mesosctl.inspection.apps.lookup import absolute, find
from mesosctl.shared.marathon_model.answers.status import AppAnswer
from mesosctl.support.frozen import frozen

CHANGES = ("created", "changed", "scaled", "restarted", "rolled-back")
"""The kinds of events that make a version."""
_FAILURES = ("crashed", "unhealthy", "cancelled")


@frozen(kw_only=True)
class SpecVersion:
    version: str
    change: str
    """One of `CHANGES`, or "" if the version before it is no longer kept."""
    differences: tuple[FieldChange, ...]
    """From the version before it, each as deep in the definition as it goes, with secrets masked."""
    by: str | None
    failed: bool
    """Whether its instances have crashed or its deployment was cancelled."""


@frozen(kw_only=True)
class AppPast:
    id: str
    versions: tuple[SpecVersion, ...]
    """The newest first, like the events."""
    events: tuple[Verbatim[EventAnswer], ...]
    """Those that did not make a version."""


def past_of(connection: ClusterConnection, name: str, limit: int) -> AppPast:
    """Raises NotFound, unless Marathon remembers who destroyed it."""
    id = absolute(name)
    try:
        history = VersionHistory(connection.marathon, find(connection, id))
        versions = tuple(history.versions(limit))
        events = [event for event in history.events if event.answer.kind not in (*CHANGES, "deployed")]
    except NotFound:
        versions, events = (), connection.marathon.history(id)
        if not events:
            raise
    return AppPast(id=id, versions=versions, events=tuple(events[::-1][:limit]))


class VersionHistory:
    """Reads definitions as they are needed, because each takes a request."""

    def __init__(self, marathon: MarathonClient, present: ShownSpec) -> None:
        self._marathon = marathon
        self._present = present.spec
        self._definitions: dict[str, Spec] = {}
        self.id = present.id
        self.names = specs.versions(marathon, present.spec)
        """The versions, the newest first."""
        self.events = marathon.history(self.id)
        self.failed = self._versions_with(*_FAILURES)
        """The versions whose instances have crashed, or whose deployment was cancelled."""
        failure = present.answer.last_task_failure if isinstance(present.answer, AppAnswer) else None
        if failure and failure.state != "TASK_GONE":  # a host that has lost power says nothing about the version
            self.failed.add(failure.version)

    def _versions_with(self, *kinds: str) -> set[str]:
        return {event.answer.version for event in self.events if event.answer.kind in kinds and event.answer.version}

    def definition(self, version: str) -> Spec:
        if version not in self._definitions:
            self._definitions[version] = specs.at_version(self._marathon, self._present, version)
        return self._definitions[version]

    def versions(self, limit: int) -> Iterator[SpecVersion]:
        """The newest first."""
        made = {event.answer.version: event.answer for event in self.events if event.answer.kind in CHANGES}
        for name, earlier in list(zip(self.names, [*self.names[1:], None], strict=False))[:limit]:
            event, changed, change = made.get(name, EventAnswer()), list[FieldChange](), ""
            if earlier:
                before, after = _as_written(self.definition(earlier)), _as_written(self.definition(name))
                changed = list(_leaves("", masked(before, before), masked(after, before)))
                if not changed:
                    change = "restarted"
                elif _same(before, after):
                    change = "scaled"
                else:
                    change = "changed"
            if event.kind in ("created", "rolled-back") or not change:
                change = event.kind
            yield SpecVersion(
                version=name,
                change=change,
                differences=() if change == "created" else tuple(changed),
                by=event.by,
                failed=name in self.failed,
            )

    def named(self, text: str) -> str:
        """The one version that contains this text. Raises UsageError."""
        matches = [name for name in self.names if text in name]
        if len(matches) != 1:
            what = (
                f"{len(matches)} versions of {self.id} match {text}" if matches else f"{self.id} has no version {text}"
            )
            raise UsageError(what, fix=f"see: mesosctl app history {self.id}")
        return matches[0]

    def previous(self) -> str:
        """The newest version that differs from the present one in more than the number of instances.

        Versions that failed and were then undone are skipped, so a rollback after a rollback never returns to them.
        So are those whose deployment never finished. Volumes that a failed release has left are no difference.
        Raises MesosctlError if there is none.
        """
        others: list[str] = []
        """The latest versions with one other definition."""
        # Marathon may still have versions of an app with the same id that was destroyed.
        created = max(self._versions_with("created"), default="")
        never_worked: list[Spec] = []
        other: Spec = {}
        for name, definition in self._finished_versions():
            if name < created:
                break
            if specs.is_suspended_by_rollback(definition):
                never_worked.append(definition)
            if any(_same(suspended, definition) for suspended in never_worked):
                continue
            if _same(self._present, definition):
                if others and not self.failed.intersection(others):
                    break
                others = []
            elif others and not _same(other, definition):
                break
            else:
                others.append(name)
                other = definition
        if not others:
            raise MesosctlError(
                f"{self.id} has no previous version to roll back to",
                fix=f"scalings, restarts and releases that failed do not count; see: mesosctl app history {self.id}",
            )
        return others[0]

    def _finished_versions(self) -> Iterator[tuple[str, Spec]]:
        """The newest first, each with the volumes that later releases have enlarged or added before they failed."""
        unfinished = self._versions_with("cancelled")
        has_volumes = specs.has_volumes(self._present)
        grew_and_failed: list[Spec] = []
        for later, name in pairwise(["", *self.names]):
            if has_volumes and later in self.failed:
                failed = self.definition(later)
                was_undone = later in unfinished or not _same(self._present, failed)
                if was_undone and has_larger_volumes(failed, self.definition(name)):
                    grew_and_failed.append(failed)
            if name in unfinished:
                continue

            definition = self.definition(name)
            for failed in grew_and_failed:
                definition = as_rolled_back(definition, failed, self._present)
            yield name, definition

    def restored(self, version: str) -> Spec:
        """The definition of a version, with the present number of instances. Raises RefusedError."""
        earlier = self.definition(version)
        if specs.has_volumes(self._present) and not specs.has_volumes(earlier):
            raise RefusedError(
                f"{self.id} had no persistent volumes in version {version}: rolling back would release them"
            )
        return _in_place_of(self._present, earlier)


def _in_place_of(present: Spec, other: Spec) -> Spec:
    return specs.replacement(present, specs.with_instances(other, specs.instances_of(present)))


def _same(one: Spec, other: Spec) -> bool:
    """Whether two definitions differ at most in the number of instances."""
    one = _as_written(one)
    return not differences(_in_place_of(one, other), one, whole=True)


def _as_written(definition: Spec) -> Spec:
    return specs.without_labels(specs.definition_of(definition), *specs.OWN_LABELS)


def _leaves(path: str, before: Any, after: Any) -> Iterator[FieldChange]:
    """The differences of two values, such as `env.MODE` rather than `env`."""
    if isinstance(before or {}, dict) and isinstance(after or {}, dict) and (before or after):
        for name in {**(before or {}), **(after or {})}:
            yield from _leaves(f"{path}.{name}".lstrip("."), (before or {}).get(name), (after or {}).get(name))
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for number, pair in enumerate(zip(before, after, strict=True)):
            yield from _leaves(f"{path}.{number}", *pair)
    elif before != after:
        yield FieldChange(path, before, after)
