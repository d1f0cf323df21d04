"""The requests that carry out a release, and those that roll it back.

All apps go into one deployment, which Marathon accepts or refuses as a whole and orders by their dependencies. Each
pod needs its own, so a plan with dependencies on or of pods has several waves.

Cancelling a deployment is the best way back, because the old instances that still run are kept. It also destroys what
the deployment created. So whatever has persistent volumes is first created without instances: cancelling then suspends
it, even if someone else cancels. That definition is marked, so that the next release resumes the app.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import TypeVar

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound, Unavailable
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.diff import differences
from mesosctl.inspection.apps.kept_volumes import keeping_volumes
from mesosctl.inspection.apps.waiting import WaitGoal, snapshots
from mesosctl.operations.apps import trashed_data
from mesosctl.operations.apps.events import RollbackResult
from mesosctl.operations.apps.plans import ChangeKind, SpecChange
from mesosctl.operations.apps.release_plan import GroupChange, ReleasePlan
from mesosctl.shared.marathon_model.kept_label import KEPT_VOLUMES
from mesosctl.support.polling import retry
from mesosctl.transport import TransportError

LEADER_SECONDS = 60.0
"""How long a rollback waits for a Marathon that answers."""

Answer = TypeVar("Answer")
Sent = tuple[Deployment, Sequence[SpecChange]]


class ReleaseRequests:
    """Every method raises any refusal of Marathon; `has_changed` then says whether there is something to roll back."""

    def __init__(self, marathon: MarathonClient, plan: ReleasePlan, *, force: bool, creates_only: bool) -> None:
        self._marathon = marathon
        self._plan = plan
        self._force = force
        self._creates_only = creates_only
        self._groups: list[GroupChange] = []
        self._prepared: set[str] = set()
        """Those that were created without instances."""
        self._with_data: set[str] = set()
        """Those that may have been given restored data."""
        self.sent: list[Sent] = []
        self.results: dict[str, RollbackResult] = {}
        self.undoing: list[Deployment] = []
        """The deployments of the rollback."""

    @property
    def has_changed(self) -> bool:
        return bool(self._groups or self._prepared or self.sent)

    def prepare(self) -> None:
        """Change the groups, and create whatever has volumes without instances. Restored data get their volumes."""
        for group in self._plan.groups:
            self._marathon.set_dependencies(group.id, group.after, force=self._force)
            self._groups.append(group)

        for change in self._plan.of_kind(ChangeKind.CREATE):
            starts_with_volumes = specs.has_volumes(change.after) and specs.instances_of(change.after)
            if change.id in self._plan.places or (starts_with_volumes and not self._creates_only):
                self._create_suspended(change)

        for change in self._plan.released:
            if hostnames := self._plan.places.get(change.id):
                self._with_data.add(change.id)
                trashed_data.reserve(self._marathon, change, hostnames)

    def send(self, changes: Sequence[SpecChange]) -> Iterator[Sent]:
        """Begin the deployments of one wave."""
        if apps := [change for change in changes if not specs.is_pod(change.after)]:
            self.sent.append((self._send_apps(apps), apps))
            yield self.sent[-1]
        for change in changes:
            if specs.is_pod(change.after):
                is_new = change.kind is ChangeKind.CREATE and change.id not in self._prepared
                send = self._marathon.create_pod if is_new else self._marathon.update_pod
                self.sent.append((send(change.after, force=self._force), [change]))
                yield self.sent[-1]

    def roll_back(self) -> None:
        """Send what undoes the changes, and set `results` and `undoing`. It looks first, so it may be repeated."""
        for deployment, changes in reversed(self.sent):
            is_begun = any(change.id in self.results for change in changes)
            if is_begun or not self._cancel(deployment, changes):
                for change in changes:
                    if change.id not in self.results:
                        self.results[change.id] = self._undo(change, deployment)
        for change in self._plan.released:
            if change.id not in self._prepared or change.id in self.results:
                continue
            if change.id in self._with_data:
                self.results[change.id] = RollbackResult.SUSPENDED
            else:  # it never had an instance, nor a volume
                with suppress(NotFound):
                    self.undoing.append(specs.destroy(self._marathon, change.after, force=True))
                self.results[change.id] = RollbackResult.DESTROYED
        for group in reversed(self._groups):
            if group.after != (group.before or ()):
                with suppress(NotFound):
                    self._marathon.group(group.id)
                    self._marathon.set_dependencies(group.id, group.before or ())

    def _send_apps(self, apps: Sequence[SpecChange]) -> Deployment:
        is_single_new_app = self._creates_only and len(apps) == 1 and apps[0].id not in self._prepared
        if is_single_new_app:  # unlike a PUT, this fails if someone has just created it
            return self._marathon.create(apps[0].after, force=self._force)
        return self._marathon.replace_apps([change.after for change in apps], force=self._force)

    def _create_suspended(self, change: SpecChange) -> None:
        create = self._marathon.create_pod if specs.is_pod(change.after) else self._marathon.create
        deployment = create(specs.suspended_by_rollback(change.after))
        self._prepared.add(change.id)
        for _ in snapshots(self._marathon, [change.id], [deployment], WaitGoal(), timeout=LEADER_SECONDS):
            pass

    def _cancel(self, deployment: Deployment, changes: Sequence[SpecChange]) -> bool:
        """Returns False if the deployment has ended, or must not be undone as a whole."""
        results = {change.id: _intended_result(change) for change in changes}
        would_be_destroyed = (
            id for id in results if results[id] is RollbackResult.SUSPENDED and id not in self._prepared
        )
        if RollbackResult.KEPT in results.values() or any(would_be_destroyed):
            return False
        try:
            self.undoing.append(self._marathon.cancel(deployment.id))
        except NotFound:
            return False
        self.results |= results
        return True

    def _undo(self, change: SpecChange, deployment: Deployment) -> RollbackResult:
        result = _intended_result(change)
        try:
            present = specs.current(self._marathon, change.id)
        except NotFound:
            return result if result is RollbackResult.DESTROYED else RollbackResult.SUPERSEDED
        earlier = specs.definition_of(change.before) if change.before else specs.suspended_by_rollback(change.after)
        earlier = keeping_volumes(self._marathon, earlier, present)
        if present.get("version") != deployment.version and differences(change.after, present, whole=True):
            is_back = result is not RollbackResult.DESTROYED and _is_back(present, earlier)
            return result if is_back else RollbackResult.SUPERSEDED
        if result is RollbackResult.DESTROYED:
            self.undoing.append(specs.destroy(self._marathon, present, force=True))
        elif result is not RollbackResult.KEPT:
            self.undoing.append(specs.update(self._marathon, present, earlier, force=True, whole=True))
        return result


def patiently(request: Callable[[], Answer]) -> Answer:
    """Repeat a part of a rollback while Marathon elects a leader. Raises MesosctlError."""
    return retry(request, on=(TransportError, Unavailable), timeout=LEADER_SECONDS, interval=1.0)


def is_uncertain(error: MesosctlError) -> bool:
    """Whether Marathon may have made a change although the request failed."""
    return isinstance(error, TransportError | Unavailable)


def _is_back(present: Spec, earlier: Spec) -> bool:
    """An earlier release of Marathon keeps volumes without labelling them."""
    present, earlier = specs.without_labels(present, KEPT_VOLUMES), specs.without_labels(earlier, KEPT_VOLUMES)
    return not differences(earlier, present, whole=True)


def _intended_result(change: SpecChange) -> RollbackResult:
    has_volumes = specs.has_volumes(change.after)
    if change.kind is ChangeKind.CREATE:
        return RollbackResult.SUSPENDED if has_volumes else RollbackResult.DESTROYED
    return RollbackResult.KEPT if has_volumes and not specs.has_volumes(change.before) else RollbackResult.RESTORED
