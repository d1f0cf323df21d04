"""Sends the requests to Marathon that carry out a release, and the requests that roll it back.

All apps go into one deployment. Marathon accepts or refuses that deployment as a whole, and starts its apps in the
order of their dependencies. Each pod needs its own deployment. So if a dependency involves a pod, `release.py` sends
the release in several "waves", one after the other.

Marathon rolls back the existing apps of a failed deployment by itself. This module undoes the rest: new apps, other
waves, a release whose command has timed out, and everything if the leader keeps no record of releases. What it
undoes app by app follows the order of Marathon's rollbacks: the failed app, dependents, dependencies, new apps.

The best way to roll back is to cancel the deployment, because that keeps the old instances that still run. But
cancelling also destroys whatever the deployment created, including persistent volumes. A new app or pod with volumes is
therefore created in two steps. `prepare` creates it with zero instances, and the release's deployment then only scales
it up. Cancelling that deployment returns the app to zero instances, and keeps its volumes. The app is then "suspended",
and has a label that tells the next release to start it again.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from mesosctl.apps.inspection.diff import list_differences
from mesosctl.apps.inspection.kept_volumes import add_kept_volumes
from mesosctl.apps.inspection.waiting import WaitGoal, fetch_app_states, watch_deployments
from mesosctl.apps.operations import trashed_data
from mesosctl.apps.operations.events import RollbackResult
from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.release_plan import GroupChange, ReleasePlan
from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound, Unavailable
from mesosctl.clients.marathon import ROLLBACK_CHECK, Deployment, MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState, ReleaseStatus
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.support.polling import retry
from mesosctl.transport import TransportError

LEADER_SECONDS = 60.0
"""How long a rollback waits for Marathon to respond again, for example while it elects a leader."""

Sent = tuple[Deployment, Sequence[SpecChange]]
"""A deployment that has been started, and the changes that it carries out."""


class _Undo(NamedTuple):
    """A change that needs a request of its own to be undone."""

    change: SpecChange
    deployment: Deployment
    release: ReleaseStatus | None
    is_ordered_by_marathon: bool
    """Whether Marathon is rolling back the rest of the deployment. It then stops a new app only afterwards."""


class ReleaseRequests:
    """Sends the requests of one release, and remembers them so that they can be rolled back.

    If Marathon refuses a request, the method that sent the request raises Marathon's error. `creates_only` is set by
    `app run`, which must not overwrite an existing app.
    """

    def __init__(
        self,
        marathon: MarathonClient,
        plan: ReleasePlan,
        *,
        force: bool,
        creates_only: bool,
        check: StartupCheck | None = None,
    ) -> None:
        self._marathon = marathon
        self._plan = plan
        self._force = force
        self._creates_only = creates_only
        self._check = check

        self._changed_groups: list[GroupChange] = []
        self._prepared: set[str] = set()
        """The ids of the apps and pods that `prepare` has created with zero instances."""
        self._with_restored_data: set[str] = set()
        """The ids of the apps and pods whose volumes may have received data from `mesosctl volume restore`.

        A rollback must not destroy these apps and pods.
        """
        self.sent: list[Sent] = []
        self.results: dict[str, RollbackResult] = {}
        """What the rollback has done with each app or pod, by id."""
        self.undo_deployments: list[Deployment] = []
        """The deployments that the rollback has started."""

    @property
    def has_changed(self) -> bool:
        """Whether any request has changed something in Marathon, so that there is something to roll back."""
        return bool(self._changed_groups or self._prepared or self.sent)

    def prepare(self) -> None:
        """Send the requests that must precede the deployments.

        First set the dependencies of groups. Then create the new apps and pods that have volumes, with zero instances.
        Finally, reserve volumes on the agents where `mesosctl volume restore` has put an app's data. `plan.places`
        lists those agents by app id.
        """
        for group in self._plan.groups:
            self._marathon.set_dependencies(group.id, group.after, force=self._force)
            self._changed_groups.append(group)

        for change in self._plan.select_changes(ChangeKind.CREATE):
            # `app run` (`creates_only`) does not roll back a failed deployment, so it creates an app in advance only if
            # the app has restored data.
            starts_with_volumes = specs.has_volumes(change.after) and specs.instances_of(change.after)
            if change.id in self._plan.places or (starts_with_volumes and not self._creates_only):
                self._create_suspended(change)

        for change in self._plan.released:
            if hostnames := self._plan.places.get(change.id):
                self._with_restored_data.add(change.id)
                trashed_data.reserve_volumes(self._marathon, change, hostnames)

    def send(self, changes: Sequence[SpecChange]) -> Iterator[Sent]:
        """Start the deployments of one wave, and yield each deployment once it is sent.

        All apps of the wave share one deployment, and each pod gets its own.
        """
        if apps := [change for change in changes if not specs.is_pod(change.after)]:
            self.sent.append((self._send_apps(apps), apps))
            yield self.sent[-1]

        for change in changes:
            if specs.is_pod(change.after):
                is_new = change.kind is ChangeKind.CREATE and change.id not in self._prepared
                if is_new:
                    deployment = self._marathon.create_pod(change.after, force=self._force, check=self._check)
                else:
                    deployment = self._marathon.update_pod(change.after, force=self._force, check=self._check)
                self.sent.append((deployment, [change]))
                yield self.sent[-1]

    def roll_back(self, failed: str, await_return: Callable[[Sequence[SpecChange]], None]) -> None:
        """Send the requests that undo the release, and record them in `results` and `undo_deployments`.

        `failed` is the id of the app or pod that has failed, or "". `await_return` waits for changes to be undone.
        Whatever is already undone is skipped, so this method can be called again after a failure.
        """
        pending = [undo for sent in reversed(self.sent) for undo in self._undo_deployment(*sent)]
        self._undo_in_order(pending, failed, await_return)

        # Clean up the apps and pods that `prepare` has created, but whose real deployment was never sent.
        for change in self._plan.released:
            if change.id not in self._prepared or change.id in self.results:
                continue
            if change.id in self._with_restored_data:
                self.results[change.id] = RollbackResult.SUSPENDED
            else:
                # The app never had an instance or a volume, so nothing is lost.
                with suppress(NotFound):
                    self.undo_deployments.append(specs.destroy(self._marathon, change.after, force=True))
                self.results[change.id] = RollbackResult.DESTROYED

        # Restore the dependencies of the groups.
        for group in reversed(self._changed_groups):
            if group.after != (group.before or ()):
                with suppress(NotFound):
                    # This lookup raises NotFound if the group no longer exists. Setting its dependencies would create
                    # it again.
                    self._marathon.group(group.id)
                    self._marathon.set_dependencies(group.id, group.before or ())

    def _send_apps(self, apps: Sequence[SpecChange]) -> Deployment:
        """Send all apps of a wave in one request, and return its deployment."""
        is_single_new_app = self._creates_only and len(apps) == 1 and apps[0].id not in self._prepared
        if is_single_new_app:
            # Unlike a PUT, this request fails if someone else has just created the app.
            return self._marathon.create(apps[0].after, force=self._force, check=self._check)
        return self._marathon.replace_apps([change.after for change in apps], force=self._force, check=self._check)

    def _create_suspended(self, change: SpecChange) -> None:
        """Create an app or pod with zero instances, and wait until that deployment has finished."""
        create = self._marathon.create_pod if specs.is_pod(change.after) else self._marathon.create
        deployment = create(specs.suspend_for_rollback(change.after))
        self._prepared.add(change.id)
        for _ in watch_deployments(self._marathon, [change.id], [deployment], WaitGoal(), timeout=LEADER_SECONDS):
            pass

    def _undo_deployment(self, deployment: Deployment, changes: Sequence[SpecChange]) -> list[_Undo]:
        """Cancel a deployment that Marathon has not rolled back, if possible. Return what remains to be undone."""
        releases = self._adopt_rollbacks(deployment, changes)
        if not any(change.id in self.results for change in changes):
            # A forced change takes its app out of the deployment, so cancelling does nothing to that app.
            included = [change for change in changes if change.id in releases] or changes
            if not self._try_to_cancel(deployment, included):
                # Marathon may have begun its own rollback in the meantime.
                releases = self._adopt_rollbacks(deployment, changes)

        is_ordered = any(release.state == ReleaseState.ROLLING_BACK for release in releases.values())
        remaining = (change for change in changes if change.id not in self.results)
        return [_Undo(change, deployment, releases.get(change.id), is_ordered) for change in remaining]

    def _undo_in_order(
        self, pending: list[_Undo], failed: str, await_return: Callable[[Sequence[SpecChange]], None]
    ) -> None:
        """Undo these changes one by one, each after the apps and pods that may need it have returned."""
        dependencies, awaited = set(self._plan.dependencies), set[str]()
        needed = {id for _, id in dependencies}

        def rank(undo: _Undo) -> tuple[bool, ...]:
            is_needed = any((other.change.id, undo.change.id) in dependencies for other in pending)
            return undo.change.id != failed, undo.change.kind is ChangeKind.CREATE, is_needed, undo.change.id in needed

        while pending:
            pending.remove(undo := min(pending, key=rank))
            change, is_new = undo.change, undo.change.kind is ChangeKind.CREATE
            restored = (one for one in self._plan.released if self.results.get(one.id) is RollbackResult.RESTORED)
            users = [
                one for one in restored if one.id not in awaited and (is_new or (one.id, change.id) in dependencies)
            ]
            if users and change.id != failed and not (is_new and undo.is_ordered_by_marathon):
                await_return(users)
                awaited.update(one.id for one in users)

            try:
                self.results[change.id] = self._undo_change(change, undo.deployment, undo.release)
            except MesosctlError as error:
                # A new app may have taken a name that the earlier definition needs.
                new = [other for other in pending if other.change.kind is ChangeKind.CREATE]
                if may_have_taken_effect(error) or not new:
                    raise
                for other in new:
                    self.results[other.change.id] = self._undo_change(other.change, other.deployment, other.release)
                pending = [undo, *(other for other in pending if other not in new)]

    def _adopt_rollbacks(self, deployment: Deployment, changes: Sequence[SpecChange]) -> dict[str, ReleaseStatus]:
        """Record the changes that Marathon has rolled back, and return its records of this release, by app id."""
        apps = fetch_app_states(self._marathon, [change.id for change in changes])
        releases = {id: app.release for id, app in apps.items() if app.release and app.release.id == deployment.id}
        for change in changes:
            if change.id in releases and apps[change.id].is_release_undone and change.id not in self.results:
                self.results[change.id] = _choose_rollback_result(change)
                rollback = Deployment(releases[change.id].deployment, apps[change.id].version)
                if rollback not in self.undo_deployments:
                    self.undo_deployments.append(rollback)
        return releases

    def _try_to_cancel(self, deployment: Deployment, changes: Sequence[SpecChange]) -> bool:
        """Cancel a deployment, record the result for each of its changes, and return True.

        Returns False if the deployment has already finished, or if cancelling it would give up persistent volumes.
        """
        results = {change.id: _choose_rollback_result(change) for change in changes}
        # Cancelling destroys the apps that the deployment itself has created, and removes the volumes that the
        # deployment has added. So do not cancel if an existing app got its first volumes (KEPT), or if a new app with
        # volumes was not created in advance.
        created_with_volumes = (
            id for id in results if results[id] is RollbackResult.SUSPENDED and id not in self._prepared
        )
        if RollbackResult.KEPT in results.values() or any(created_with_volumes):
            return False

        try:
            self.undo_deployments.append(self._marathon.cancel(deployment.id))
        except NotFound:
            return False
        self.results |= results
        return True

    def _undo_change(self, change: SpecChange, deployment: Deployment, release: ReleaseStatus | None) -> RollbackResult:
        """Undo the change to one app or pod with a separate request, and return the result.

        If someone else has changed or destroyed the app or pod since `deployment`, nothing is sent, and the result is
        SUPERSEDED. `release` is Marathon's record of the change. If it exists, the app has at most been scaled.
        """
        result = _choose_rollback_result(change)
        try:
            present = specs.fetch_definition(self._marathon, change.id)
        except NotFound:
            return result if result is RollbackResult.DESTROYED else RollbackResult.SUPERSEDED

        target = self._choose_target(change, present, release)
        # If the release has added or enlarged volumes, keep them as they are now.
        rollback_definition = add_kept_volumes(self._marathon, specs.definition_of(target), present)

        # Do not overwrite a change that was made after our deployment. Either someone else made that change, or an
        # earlier attempt at this same rollback made it.
        has_other_version = release is None and present.get("version") != deployment.version
        if has_other_version and list_differences(change.after, present, replaces_definition=True):
            is_already_undone = result is not RollbackResult.DESTROYED and _is_rolled_back(present, rollback_definition)
            return result if is_already_undone else RollbackResult.SUPERSEDED

        if result is RollbackResult.DESTROYED:
            self.undo_deployments.append(specs.destroy(self._marathon, present, force=True))
        elif result is not RollbackResult.KEPT:
            version = target.get("version") if change.before else None
            self.undo_deployments.append(
                specs.update(
                    self._marathon,
                    present,
                    rollback_definition,
                    force=True,
                    replaces_definition=True,
                    check=ROLLBACK_CHECK,
                    image_of=version,
                )
            )
        return result

    def _choose_target(self, change: SpecChange, present: Spec, release: ReleaseStatus | None) -> Spec:
        """Return the definition that undoes a change. A new app has no earlier one, and is suspended instead."""
        if not change.before:
            return specs.suspend_for_rollback(change.after)
        if not (release and release.rollback_version and specs.instances_of(change.before)):
            return change.before

        # The definition from before the release may be that of another release which never worked.
        last_good = specs.fetch_version(self._marathon, present, release.rollback_version)
        was_scaled = specs.instances_of(present) != specs.instances_of(change.after)
        return specs.with_instances(last_good, specs.instances_of(present if was_scaled else change.before))


def retry_while_unavailable[Answer](request: Callable[[], Answer]) -> Answer:
    """Call `request`, a step of a rollback, and retry while Marathon is unreachable or is electing a leader.

    Raises MesosctlError if it still fails after `LEADER_SECONDS`.
    """
    return retry(request, on=(TransportError, Unavailable), timeout=LEADER_SECONDS, interval=1.0)


def may_have_taken_effect(error: MesosctlError) -> bool:
    """Return whether Marathon may have made the change although the request failed with this error."""
    return isinstance(error, TransportError | Unavailable)


def _is_rolled_back(present: Spec, rollback_definition: Spec) -> bool:
    """Return whether the `present` definition already equals the definition that the rollback would send."""
    return not list_differences(rollback_definition, present, replaces_definition=True)


def _choose_rollback_result(change: SpecChange) -> RollbackResult:
    """Return what a rollback should do with an app or pod, so that no persistent volume is ever deleted.

    A new app is SUSPENDED if it has volumes, and otherwise DESTROYED. An existing app is KEPT as it is if the release
    gave it its first volumes. Otherwise its previous definition is RESTORED. The same holds for pods.
    """
    has_volumes = specs.has_volumes(change.after)
    if change.kind is ChangeKind.CREATE:
        return RollbackResult.SUSPENDED if has_volumes else RollbackResult.DESTROYED
    return RollbackResult.KEPT if has_volumes and not specs.has_volumes(change.before) else RollbackResult.RESTORED
