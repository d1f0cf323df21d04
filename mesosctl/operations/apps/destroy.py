"""Implements `mesosctl app destroy`, which stops and deletes apps, pods or whole groups."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.deployments import are_locked_only_by_first_start
from mesosctl.inspection.apps.lookup import absolute, find_app_or_pod
from mesosctl.operations.apps.base import MarathonOperation
from mesosctl.operations.apps.events import AppEvent, AppsOutcome, EmitAppEvent, Reached
from mesosctl.operations.apps.plans import AppsPlan, ChangeKind, SpecChange, add_verdict, find_losses
from mesosctl.operations.apps.tracking import DeploymentTracker, WaitOptions
from mesosctl.shared.marathon_model.answers.verdict import Change
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class DestroyTarget:
    """An app, a pod or a group that the user has asked to destroy."""

    id: str
    contents: tuple[Spec, ...]
    """The definition of the app or pod itself. For a group, the definitions of all apps and pods in the group."""


@frozen(kw_only=True)
class DestroyPlan(AppsPlan):
    targets: tuple[DestroyTarget, ...]
    groups: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class DestroyApps(MarathonOperation[DestroyPlan, AppEvent, AppsOutcome]):
    """The operation behind `app destroy`.

    `names` are the ids of apps and pods, or the ids of groups if `are_groups` is true.
    """

    names: Sequence[str]
    are_groups: bool = False
    options: WaitOptions
    force: bool = False

    def plan(self, connection: ClusterConnection) -> DestroyPlan:
        """Look up what would be destroyed and which volumes would be lost, and have Marathon check the removal."""
        ids = tuple(dict.fromkeys(map(absolute, self.names)))
        targets = tuple(DestroyTarget(id=id, contents=self._fetch_contents(connection, id)) for id in ids)
        specs_to_destroy = {spec["id"]: spec for target in targets for spec in target.contents}
        groups = ids if self.are_groups else ()
        plan = DestroyPlan(
            targets=targets,
            groups=groups,
            changes=tuple(
                SpecChange(id=id, kind=ChangeKind.DESTROY, before=spec) for id, spec in specs_to_destroy.items()
            ),
            losses=find_losses(connection, specs_to_destroy.values(), groups),
            question=f"Destroy {', '.join(specs_to_destroy or ids)}?",
        )

        # Marathon refuses to destroy an app that a deployment has locked, unless the request is forced. Force it even
        # without `--force` if the deployment is only trying to start the app for the first time. Forcing cancels the
        # whole deployment, so this is done only if all apps of that deployment are being destroyed (`among`).
        force = self.force or are_locked_only_by_first_start(
            connection.marathon, specs_to_destroy, among=specs_to_destroy
        )

        # Ask Marathon for a dry run of the removal, and add its result (the "verdict") to the plan.
        return add_verdict(plan, connection, Change(removals=ids, force=force), command="app destroy")

    def apply(self, plan: DestroyPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        """Destroy the targets one after another, and follow each deployment."""
        marathon, tracker = connection.marathon, DeploymentTracker(connection, emit, self.options)
        ids_to_destroy = [change.id for change in plan.changes]
        for target in plan.targets:
            ids = [spec["id"] for spec in target.contents]
            force = self.force or are_locked_only_by_first_start(marathon, ids, among=ids_to_destroy)
            if self.are_groups:
                deployment = marathon.destroy_group(target.id, force=force)
            else:
                deployment = specs.destroy(marathon, target.contents[0], force=force)
            tracker.follow(ids, deployment, f"destroy {target.id}", Reached.DESTROYED)
        return tracker.conclude()

    def _fetch_contents(self, connection: ClusterConnection, id: str) -> tuple[Spec, ...]:
        """Return the definition of the app or pod `id`, or the definitions of all apps and pods in the group `id`."""
        if not self.are_groups:
            return (find_app_or_pod(connection, id).spec,)
        return tuple(
            member.body for member in specs.list_group_members(connection.marathon.group(id)) if not member.is_group
        )
