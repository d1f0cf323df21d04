"""Reads the history of an app or pod, for `mesosctl app history` and `mesosctl app rollback`.

Each change makes Marathon store a new version of the definition. A version's name is the timestamp of that change.
Marathon also keeps a log of events, such as "changed" and "crashed". From the versions and the events, this module
works out what each version changed, who made the change, and whether the version failed. The module also picks the
version that a rollback should return to.
"""

from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise, zip_longest
from typing import Any

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.diff import FieldChange, list_differences, mask_secrets
from mesosctl.apps.inspection.kept_volumes import add_volumes_of_failed_release, has_larger_volumes
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.clients import specs
from mesosctl.clients.answers import AppOrPod, EventAnswer, Spec, Verbatim
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.shared.marathon_model import ModelError, parse_app
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState
from mesosctl.shared.marathon_model.answers.status import AppAnswer
from mesosctl.shared.marathon_model.consequences import describe_lifted_restrictions
from mesosctl.support.app_ids import absolute
from mesosctl.support.frozen import frozen

CHANGES = ("created", "changed", "scaled", "restarted", "rolled-back")
"""The kinds of events that create a version."""
_FAILURES = ("crashed", "unhealthy", "cancelled")
"""The kinds of events that mark a version as failed."""
_UNFINISHED = (ReleaseState.DEPLOYING, ReleaseState.FAILED, ReleaseState.STOPPED)


@frozen(kw_only=True)
class SpecVersion:
    """One version of an app or pod, as a row of `app history`."""

    version: str
    change: str
    """One of `CHANGES`, or "" if that is unknown because the preceding version is no longer kept."""
    differences: tuple[FieldChange, ...]
    """The differences from the preceding version, each with its full path such as `env.MODE`. Secrets are masked."""
    by: str | None
    """The user who made this version, if Marathon knows."""
    failed: bool
    """Whether this version is in `VersionHistory.failed`."""
    had_other_build: bool = False
    """Whether a tag such as `latest` stood for another image than the app runs now."""


@frozen(kw_only=True)
class AppHistory:
    """The versions and the other events of an app or pod, both with the newest first."""

    id: str
    versions: tuple[SpecVersion, ...]
    events: tuple[Verbatim[EventAnswer], ...]
    """The events that did not create a version, such as crashes."""


def fetch_history(connection: ClusterConnection, name: str, limit: int) -> AppHistory:
    """Return the latest `limit` versions and events of the app or pod `name`.

    If the app or pod has been destroyed, the result has only the events that Marathon still keeps. Raises NotFound if
    there are no such events.
    """
    id = absolute(name)
    try:
        history = VersionHistory(connection.marathon, find_app_or_pod(connection, id))
        versions = tuple(history.describe_versions(limit))
        events = [event for event in history.events if event.answer.kind not in (*CHANGES, "deployed")]
    except NotFound:
        versions, events = (), connection.marathon.history(id)
        if not events:
            raise
    newest_first = events[::-1]
    return AppHistory(id=id, versions=versions, events=tuple(newest_first[:limit]))


def find_last_crash(marathon: MarathonClient, spec: Spec, version: str) -> EventAnswer | None:
    """Return the latest recorded crash of the configuration that the app or pod `spec` had in `version`."""
    events = (event.answer for event in marathon.history(spec["id"]))
    crashes = {event.version: event for event in events if event.version and event.kind in ("crashed", "unhealthy")}

    # Scaling and rollbacks make further versions of the same configuration.
    configuration = spec.get("versionInfo", {}).get("lastConfigChangeAt")
    for name in sorted(crashes, key=lambda name: crashes[name].time, reverse=True):
        if name == version:
            return crashes[name]
        if configuration and name >= configuration:
            with suppress(NotFound):
                info = specs.fetch_version(marathon, spec, name).get("versionInfo", {})
                if info.get("lastConfigChangeAt") == configuration:
                    return crashes[name]
    return None


def list_lifted_restrictions(marathon: MarathonClient, spec: Spec, undone: str, restored: str) -> list[str]:
    """Return a warning for each restriction, such as a password, that a rollback between two versions removes."""
    # A rollback must go ahead, and be reported, even if a version cannot be read.
    with suppress(MesosctlError, ModelError):
        if not specs.is_pod(spec):
            before, after = (parse_app(specs.fetch_version(marathon, spec, name)) for name in (undone, restored))
            return [f"with the rollback, {note}" for note in describe_lifted_restrictions(before, after)]
    return []


class VersionHistory:
    """The stored versions of one existing app or pod. `present` is the app or pod as it is now.

    Each version's definition costs a request to Marathon, so definitions are fetched on demand.
    """

    def __init__(self, marathon: MarathonClient, present: AppOrPod) -> None:
        self._marathon = marathon
        self._present = present.spec
        self._definitions: dict[str, Spec] = {}
        self.id = present.id
        self.names = specs.versions(marathon, present.spec)
        """The names of the versions, the newest first."""
        self.events = marathon.history(self.id)

        diagnosis = present.answer.diagnosis
        self.last_good = diagnosis.last_good if diagnosis else ""
        """The last version that worked, or "" if Marathon does not know it."""
        self._previous_good = diagnosis.previous_good if diagnosis else ""
        release = diagnosis.release if diagnosis else None
        self.unfinished_release = release if release and release.state in _UNFINISHED else None
        self.running_rollback = release if release and release.returning_version else None

        # A release can fail after its deployment has finished. Only the rollback that follows it shows that.
        rollbacks = self._find_versions_with_events("rolled-back")
        reverted = {earlier for name, earlier in pairwise(self.names) if name in rollbacks}
        self.failed = self._find_versions_with_events(*_FAILURES) | reverted
        """The versions that have crashed, were unhealthy or cancelled, or that Marathon has rolled back."""
        failure = present.answer.last_task_failure if isinstance(present.answer, AppAnswer) else None
        # TASK_GONE does not count. It means that the host went down, which is not the version's fault.
        if failure and failure.state != "TASK_GONE":
            self.failed.add(failure.version)

    def _find_versions_with_events(self, *kinds: str) -> set[str]:
        return {event.answer.version for event in self.events if event.answer.kind in kinds and event.answer.version}

    def fetch_definition(self, version: str) -> Spec:
        if version not in self._definitions:
            self._definitions[version] = specs.fetch_version(self._marathon, self._present, version)
        return self._definitions[version]

    def have_same_definition(self, first: str, second: str) -> bool:
        """Return whether two versions differ at most in the number of instances."""
        return _is_same_except_instances(self.fetch_definition(first), self.fetch_definition(second))

    def describe_versions(self, limit: int) -> Iterator[SpecVersion]:
        """Yield the latest `limit` versions, the newest first, each compared with the version before it."""
        events_by_version = {
            event.answer.version: event.answer for event in self.events if event.answer.kind in CHANGES
        }
        overview = self._marathon.overview(self.id) if self._present.get("container") else None
        for name, earlier in list(zip_longest(self.names, self.names[1:]))[:limit]:
            event = events_by_version.get(name, EventAnswer())
            changed_fields: list[FieldChange] = []
            change = ""
            if earlier:
                before = _strip_generated_fields(self.fetch_definition(earlier))
                after = _strip_generated_fields(self.fetch_definition(name))
                changed_fields = list(_diff_leaves("", mask_secrets(before), mask_secrets(after, before)))
                if not changed_fields:
                    change = "restarted"
                elif _is_same_except_instances(before, after):
                    change = "scaled"
                else:
                    change = "changed"

            # Take the kind of change from the event if a comparison cannot tell it. A comparison cannot recognize a
            # creation or a rollback, and the oldest version has no predecessor to compare with.
            if event.kind in ("created", "rolled-back") or not change:
                change = event.kind

            yield SpecVersion(
                version=name,
                change=change,
                differences=() if change == "created" else tuple(changed_fields),
                by=event.by,
                failed=name in self.failed,
                had_other_build=overview is not None and name in overview.differing_builds,
            )

    def find_version(self, text: str) -> str:
        """Return the name of the only version that contains `text`. Raises UsageError if there are none or several."""
        matches = [name for name in self.names if text in name]
        if len(matches) != 1:
            what = (
                f"{len(matches)} versions of {self.id} match {text}" if matches else f"{self.id} has no version {text}"
            )
            raise UsageError(what, fix=f"see: mesosctl app history {self.id}")
        return matches[0]

    def choose_rollback_version(self) -> str:
        """Return the version that a rollback should return to. Raises MesosctlError if no version qualifies.

        The result is the newest version that differs from the present version in more than the number of instances. Two
        kinds of version are skipped: a version whose deployment was cancelled, and a version that failed and was then
        undone. For example, suppose that the app had the definitions A, B, C and now B again. The result is C if C
        worked, and A if C failed.
        """
        # While a release has not succeeded, Marathon knows what worked before it, however many attempts lie between.
        last_good = self.unfinished_release.rollback_version if self.unfinished_release else ""
        if last_good and not _is_same_except_instances(self._present, self.fetch_definition(last_good)):
            return last_good

        # Ignore the versions from before the app was created. They belong to a destroyed app with the same id.
        created_at = max(self._find_versions_with_events("created"), default="")
        never_worked: list[Spec] = []
        # `candidate_definition` is the best definition to roll back to so far. Several consecutive versions can share
        # that definition, for example after scaling. `candidates` has the names of all those versions, the newest
        # first.
        candidates: list[str] = []
        candidate_definition: Spec = {}

        for name, definition in self._iterate_finished_versions():
            if name < created_at:
                break

            # A new app whose first deployment fails has no earlier version, so its rollback only suspends the app. Skip
            # all versions with the same definition as such a suspended version, because that definition has never
            # worked.
            if specs.is_suspended_by_rollback(definition):
                never_worked.append(definition)
            if any(_is_same_except_instances(suspended, definition) for suspended in never_worked):
                continue

            if _is_same_except_instances(self._present, definition):
                # This version equals the present version, like the older B in the example. So the candidates (C) were
                # undone. They are still the result if they did not fail.
                if candidates and not (self.failed.intersection(candidates) or self._has_failed_since(candidates[0])):
                    break
                # Either there are no candidates yet, or they failed and were undone. Look further back.
                candidates = []
            elif candidates and not _is_same_except_instances(candidate_definition, definition):
                # This version has yet another definition, so the list of candidates is complete.
                break
            else:
                candidates.append(name)
                candidate_definition = definition

        if not candidates:
            raise MesosctlError(
                f"{self.id} has no previous version to roll back to",
                fix=f"scalings, restarts and releases that failed do not count; see: mesosctl app history {self.id}",
            )
        return candidates[0]

    def _has_failed_since(self, version: str) -> bool:
        """Return whether the definition of `version` has failed, even if only in a scaling that never finished."""
        failed = (name for name in self.names if name >= version and name in self.failed)
        return any(self.have_same_definition(name, version) for name in failed)

    def is_in_place(self, version: str) -> bool:
        """Return whether the app still has the definition of `version`, and the next change did not roll it back."""
        if version not in self.names or not self.have_same_definition(version, self.names[0]):
            return False
        successor = min((name for name in self.names if name > version), default="")
        return successor not in self._find_versions_with_events("rolled-back")

    def was_undone(self, version: str) -> bool:
        """Return whether the app has gone back from `version` to the definition before it, ignoring failed ones."""
        # To repeat a release that was cancelled is not to go back.
        cancelled = self._find_versions_with_events("cancelled")
        for name in self.names:
            if name < version and name not in cancelled and not self.have_same_definition(name, version):
                is_present = _is_same_except_instances(self._present, self.fetch_definition(name))
                if is_present or name not in self.failed:
                    return is_present
        return False

    def _iterate_finished_versions(self) -> Iterator[tuple[str, Spec]]:
        """Yield the name and definition of each version whose deployment was not cancelled, the newest first.

        A failed version may have enlarged or added volumes. Its rollback has kept those volumes, so the present
        definition still has them. That alone must not make the older definitions count as different from the present
        definition. So the same volumes are added to each older definition that is yielded.
        """
        # A version that was kept with `app cancel --keep` may have become good afterwards.
        cancelled = self._find_versions_with_events("cancelled") - {self._previous_good}
        # Scaling an unfinished release to 0 always succeeds, but does not show that its definition works.
        scaled = self._find_versions_with_events("scaled")
        for name, earlier in pairwise(self.names):
            if name in scaled and earlier in cancelled - scaled and not specs.instances_of(self.fetch_definition(name)):
                cancelled.add(name)

        has_volumes = specs.has_volumes(self._present)
        grew_and_failed: list[Spec] = []

        for next_name, name in pairwise(["", *self.names]):
            if has_volumes and next_name in self.failed:
                failed_definition = self.fetch_definition(next_name)
                was_undone = next_name in cancelled or not _is_same_except_instances(self._present, failed_definition)
                if was_undone and has_larger_volumes(failed_definition, self.fetch_definition(name)):
                    grew_and_failed.append(failed_definition)
            if name in cancelled:
                continue

            definition = self.fetch_definition(name)
            for failed_definition in grew_and_failed:
                definition = add_volumes_of_failed_release(definition, failed_definition, self._present)
            yield name, definition

    def make_rollback_definition(self, version: str) -> Spec:
        """Return the definition of `version`, with the present number of instances.

        Raises RefusedError if the present version has persistent volumes and `version` has none, because the rollback
        would give up the volumes' data.
        """
        earlier = self.fetch_definition(version)
        if specs.has_volumes(self._present) and not specs.has_volumes(earlier):
            raise RefusedError(
                f"{self.id} had no persistent volumes in version {version}: rolling back would release them"
            )
        return _make_replacement(self._present, earlier)


def _make_replacement(present: Spec, other: Spec) -> Spec:
    """Return the definition that replaces `present` by `other`, but keeps the present number of instances."""
    return specs.build_replacement(present, specs.with_instances(other, specs.instances_of(present)))


def _is_same_except_instances(first: Spec, second: Spec) -> bool:
    """Return whether two definitions differ at most in the number of instances."""
    first = _strip_generated_fields(first)
    return not list_differences(_make_replacement(first, second), first, replaces_definition=True)


def _strip_generated_fields(definition: Spec) -> Spec:
    """Return a definition without the status fields that Marathon adds and the labels that mesosctl adds."""
    return specs.without_labels(specs.definition_of(definition), *specs.OWN_LABELS)


def _diff_leaves(path: str, before: Any, after: Any) -> Iterator[FieldChange]:
    """Yield the innermost differences between two JSON values, with paths such as `env.MODE` instead of `env`."""
    # A missing or empty value counts as an empty mapping, so that each added or removed key is listed.
    before_fields, after_fields = before or {}, after or {}
    are_mappings = isinstance(before_fields, dict) and isinstance(after_fields, dict)
    if are_mappings and (before or after):
        for name in {**before_fields, **after_fields}:
            yield from _diff_leaves(f"{path}.{name}".lstrip("."), before_fields.get(name), after_fields.get(name))
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for number, pair in enumerate(zip(before, after, strict=True)):
            yield from _diff_leaves(f"{path}.{number}", *pair)
    elif before != after:
        yield FieldChange(path, before, after)
