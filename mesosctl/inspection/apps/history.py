"""The versions of an app or a pod: what each one changed, who made it, and which one a rollback returns to."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from mesosctl.clients import specs
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.errors import MesosctlError, RefusedError, UsageError
from mesosctl.frozen import frozen
from mesosctl.inspection.apps.deployments import in_progress
from mesosctl.inspection.apps.diff import Difference, differences, masked

Json = dict[str, Any]

CHANGES = ("created", "changed", "scaled", "restarted", "rolled-back")
"""The kinds of events that make a version."""
_FAILURES = ("crashed", "unhealthy", "cancelled")


@frozen()
class SpecVersion:
    version: str
    change: str
    """One of `CHANGES`, or "" if the version before it is no longer kept."""
    differences: tuple[Difference, ...]
    """From the version before it, each as deep in the definition as it goes, with secrets masked."""
    by: str | None
    failed: bool
    """Whether its instances have crashed or its deployment was cancelled."""


class VersionHistory:
    """Reads definitions as they are needed, because each takes a request."""

    def __init__(self, marathon: MarathonClient, present: Json) -> None:
        self._marathon = marathon
        self._present = present
        self._definitions: dict[str, Json] = {}
        self.id = str(present["id"])
        self.names = specs.versions(marathon, present)
        """The versions, the newest first."""
        self.events = marathon.history(self.id)
        self._failed = {event.get("version") for event in self.events if event.get("kind") in _FAILURES}
        self._failed.add((present.get("lastTaskFailure") or {}).get("version"))

    def definition(self, version: str) -> Json:
        if version not in self._definitions:
            self._definitions[version] = specs.at_version(self._marathon, self._present, version)
        return self._definitions[version]

    def versions(self, limit: int) -> Iterator[SpecVersion]:
        """The newest first."""
        made = {event.get("version"): event for event in self.events if event.get("kind") in CHANGES}
        for name, earlier in list(zip(self.names, [*self.names[1:], None], strict=False))[:limit]:
            event, changed, change = made.get(name, {}), list[Difference](), ""
            if earlier:
                before, after = (_without_restart(self.definition(each)) for each in (earlier, name))
                changed = list(_leaves("", masked(before, before), masked(after, before)))
                change = "restarted" if not changed else "scaled" if _same(before, after) else "changed"
            if event.get("kind") in ("created", "rolled-back") or not change:
                change = event.get("kind", "")
            yield SpecVersion(
                name, change, () if change == "created" else tuple(changed), event.get("by"), name in self._failed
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
        Raises MesosctlError if there is none.
        """
        others: list[str] = []
        """The latest versions with one other definition."""
        # Marathon may still have versions of an app with the same id that was destroyed.
        created = max((event["version"] for event in self.events if event.get("kind") == "created"), default="")
        for name in (name for name in self.names if name >= created):
            definition = self.definition(name)
            if _same(self._present, definition):
                if others and not self._failed.intersection(others):
                    break
                others = []
            elif others and not _same(self.definition(others[0]), definition):
                break
            else:
                others.append(name)
        if not others:
            raise MesosctlError(
                f"{self.id} has no previous version to roll back to",
                fix=f"scalings, restarts and releases that failed do not count; see: mesosctl app history {self.id}",
            )
        return others[0]

    def restored(self, version: str) -> Json:
        """The definition of a version, with the present number of instances. Raises RefusedError."""
        earlier = self.definition(version)
        if specs.has_volumes(self._present) and not specs.has_volumes(earlier):
            raise RefusedError(
                f"{self.id} had no persistent volumes in version {version}: rolling back would release them"
            )
        return _in_place_of(self._present, earlier)

    def roll_back(self, version: str, *, force: bool) -> Deployment:
        """A deployment of this app alone is replaced even without `force`: it is what the rollback undoes."""
        definition = self.restored(version)
        own = [each for each in in_progress(self._marathon, [self.id]) if each.affected == (self.id,)]
        is_undo = own and self.names[:2] == [own[0].version, version] and not own[0].created
        if is_undo and specs.instances_of(self.definition(version)) == specs.instances_of(self._present):
            with suppress(NotFound):  # cancelling keeps the old instances that still run
                return self._marathon.cancel(own[0].id)
        return specs.update(self._marathon, self._present, definition, force=force or bool(own), whole=True)


def _in_place_of(present: Json, other: Json) -> Json:
    return specs.replacement(present, specs.with_instances(other, specs.instances_of(present)))


def _same(one: Json, other: Json) -> bool:
    """Whether two definitions differ at most in the number of instances."""
    return not differences(_in_place_of(one, other), one, whole=True)


def _without_restart(definition: Json) -> Json:
    labels = {name: value for name, value in (definition.get("labels") or {}).items() if name != specs.RESTARTED}
    return {**specs.definition_of(definition), "labels": labels}


def _leaves(path: str, before: Any, after: Any) -> Iterator[Difference]:
    """The differences of two values, such as `env.MODE` rather than `env`."""
    if isinstance(before or {}, dict) and isinstance(after or {}, dict) and (before or after):
        for name in {**(before or {}), **(after or {})}:
            yield from _leaves(f"{path}.{name}".lstrip("."), (before or {}).get(name), (after or {}).get(name))
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for number, pair in enumerate(zip(before, after, strict=True)):
            yield from _leaves(f"{path}.{number}", *pair)
    elif before != after:
        yield Difference(path, before, after)
