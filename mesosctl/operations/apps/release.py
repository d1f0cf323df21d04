"""Carries out the plan of `app apply`, and takes it back.

All apps go into one deployment, which Marathon accepts or refuses as a whole and orders by their dependencies. Each
pod needs its own, so a plan with dependencies on or of pods has several waves.

Cancelling a deployment is the best way back, because the old instances that still run are kept. It also destroys what
the deployment created. So whatever has persistent volumes is first created without instances: cancelling then suspends
it, even if someone else cancels.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import Any

from mesosctl.clients import specs
from mesosctl.clients.errors import NotFound, Unavailable
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.deployments import refuse_locked
from mesosctl.inspection.apps.diff import differences
from mesosctl.inspection.apps.wait import follow
from mesosctl.operations.apps.apply_plan import ApplyPlan, GroupChange, SpecChange
from mesosctl.transport import TransportError

Json = dict[str, Any]

LEADER_SECONDS = 60.0
"""How long a rollback waits for a Marathon that answers."""


class Fate(StrEnum):
    """What a rollback has done with an app or a pod."""

    RESTORED = "restored"
    DESTROYED = "destroyed"
    """It was new."""
    SUSPENDED = "suspended"
    """It was new, and has persistent volumes."""
    KEPT = "kept"
    """The release gave it persistent volumes, which the previous definition would release."""
    SUPERSEDED = "superseded"
    """Someone else has changed it since."""


class AppRelease:
    def __init__(self, marathon: MarathonClient, plan: ApplyPlan) -> None:
        self._marathon = marathon
        self._plan = plan
        self._groups: list[GroupChange] = []
        self._prepared: list[SpecChange] = []
        """Those that were created without instances."""
        self.sent: list[tuple[Deployment, Sequence[SpecChange]]] = []
        self.fates: dict[str, Fate] = {}
        self.undoing: list[Deployment] = []
        """The deployments of the rollback."""

    @property
    def has_changed(self) -> bool:
        return bool(self._groups or self._prepared or self.sent)

    def start(self, *, force: bool) -> None:
        """Prepare for `send`. Raises Locked before the first change, and any refusal of Marathon; see `has_changed`."""
        changes = self._plan.changes
        if not force:
            refuse_locked(self._marathon, [*(each.id for each in changes), *(each["id"] for each in self._plan.pruned)])
        for group in self._plan.groups:
            self._marathon.set_dependencies(group.id, group.after, force=force)
            self._groups.append(group)
        for change in changes:
            if change.before is None and specs.has_volumes(change.after) and specs.instances_of(change.after):
                self._prepare(change)

    def send(self, changes: Sequence[SpecChange], *, force: bool) -> None:
        """Begin the deployments of these changes. Raises any refusal of Marathon."""
        if apps := [each for each in changes if not specs.is_pod(each.after)]:
            self.sent.append((self._marathon.replace_apps([each.after for each in apps], force=force), apps))
        for change in changes:
            if specs.is_pod(change.after):
                exists = change.before is not None or change in self._prepared
                send = self._marathon.update_pod if exists else self._marathon.create_pod
                self.sent.append((send(change.after, force=force), [change]))

    def roll_back(self, sleep: Callable[[float], None] = time.sleep) -> None:
        """Send what undoes the changes, and set `fates` and `undoing`. Raises MesosctlError."""
        end = time.monotonic() + LEADER_SECONDS
        while True:
            try:
                return self._roll_back()
            except (TransportError, Unavailable):
                if time.monotonic() > end:
                    raise
                sleep(1.0)

    def _prepare(self, change: SpecChange) -> None:
        create = self._marathon.create_pod if specs.is_pod(change.after) else self._marathon.create
        deployment = create(specs.with_instances(change.after, 0))
        self._prepared.append(change)
        for _ in follow(self._marathon, [change.id], [deployment], timeout=LEADER_SECONDS):
            pass

    def _roll_back(self) -> None:
        """May be repeated: it looks at what Marathon has."""
        for deployment, changes in reversed(self.sent):
            if any(each.id in self.fates for each in changes) or not self._cancel(deployment, changes):
                for change in changes:
                    if change.id not in self.fates:
                        self.fates[change.id] = self._undo(change, deployment)
        started = {change.id for _, changes in self.sent for change in changes}
        for change in self._prepared:
            if change.id not in started and change.id not in self.fates:  # it never had an instance, nor a volume
                with suppress(NotFound):
                    self.undoing.append(specs.destroy(self._marathon, change.after, force=True))
                self.fates[change.id] = Fate.DESTROYED
        for group in reversed(self._groups):
            if group.after != (group.before or ()):
                with suppress(NotFound):
                    self._marathon.group(group.id)
                    self._marathon.set_dependencies(group.id, group.before or ())

    def _cancel(self, deployment: Deployment, changes: Sequence[SpecChange]) -> bool:
        """Returns False if the deployment has ended, or must not be undone as a whole."""
        fates = {each.id: _fate(each) for each in changes}
        unprepared = (each for each in changes if fates[each.id] is Fate.SUSPENDED and each not in self._prepared)
        if Fate.KEPT in fates.values() or any(unprepared):
            return False
        try:
            self.undoing.append(self._marathon.cancel(deployment.id))
        except NotFound:
            return False
        self.fates |= fates
        return True

    def _undo(self, change: SpecChange, deployment: Deployment) -> Fate:
        fate = _fate(change)
        try:
            present = specs.current(self._marathon, change.id)
        except NotFound:
            return fate if fate is Fate.DESTROYED else Fate.SUPERSEDED
        earlier = specs.definition_of(change.before) if change.before else specs.with_instances(change.after, 0)
        if present.get("version") != deployment.version and differences(change.after, present, whole=True):
            is_back = fate is not Fate.DESTROYED and not differences(earlier, present, whole=True)
            return fate if is_back else Fate.SUPERSEDED
        if fate is Fate.DESTROYED:
            self.undoing.append(specs.destroy(self._marathon, present, force=True))
        elif fate is not Fate.KEPT:
            self.undoing.append(specs.update(self._marathon, present, earlier, force=True, whole=True))
        return fate


def is_uncertain(error: MesosctlError) -> bool:
    """Whether Marathon may have made a change although the request failed."""
    return isinstance(error, TransportError | Unavailable)


def _fate(change: SpecChange) -> Fate:
    if change.before is None:
        return Fate.SUSPENDED if specs.has_volumes(change.after) else Fate.DESTROYED
    return Fate.KEPT if specs.has_volumes(change.after) and not specs.has_volumes(change.before) else Fate.RESTORED
