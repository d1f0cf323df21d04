"""Works out the tree of groups that a rollback leads to, whether a user or a failed release asks for it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Protocol

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.deployments import (
    Deployments,
    TooManyDeploymentsError,
    UnknownDeploymentError,
    revert_deployment,
)
from mesosctl.runtime.marathon.core.port_checks import PortChecks
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords, is_same_definition
from mesosctl.runtime.marathon.core.secrets import SecretStore
from mesosctl.runtime.marathon.core.structs import Deployment, GroupChange, Instance
from mesosctl.shared.marathon_model import Group, RunSpec, ValidationError, config_version, put, remove, with_instances
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, SymptomKind
from mesosctl.shared.marathon_model.answers.release import CRASHES_UNTIL_FAILURE, find_release_failure
from mesosctl.shared.marathon_model.group import find_group, find_spec, put_all, remove_all
from mesosctl.shared.marathon_model.name_conflicts import find_dns_conflicts, find_ingress_conflicts
from mesosctl.shared.marathon_model.names import collect_name_claims
from mesosctl.shared.marathon_model.own_labels import BY_ROLLBACK, SUSPENDED
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, with_kept_volumes


class Core(Protocol):
    """What releases and rollbacks need of the class `Marathon`."""

    ports: PortChecks
    secrets: SecretStore

    @property
    def root(self) -> Group: ...
    @property
    def specs(self) -> Mapping[str, RunSpec]: ...
    @property
    def has_master(self) -> bool: ...
    @property
    def has_ingress(self) -> bool: ...
    @property
    def has_names(self) -> bool: ...
    def instances(self, app_id: str) -> list[Instance]: ...
    def list_deployment_ids(self, app_id: str) -> tuple[str, ...]: ...
    def diagnose(self, app: RunSpec) -> Diagnosis: ...
    def volume_sizes(self, app: RunSpec) -> VolumeSizes: ...


@dataclass
class Rollbacks:
    core: Core
    records: ReleaseRecords
    deployments: Deployments
    deploy: Callable[[Group, Collection[str]], object]
    """Deploys a tree in which the apps with the given ids are rolled back."""

    def is_member(self, app_id: str, release_id: str) -> bool:
        """Return whether the app would be rolled back if this release failed."""
        release = self.records.get(app_id).release
        return release is not None and release.id == release_id and release.may_roll_back

    def list_members(self, release_id: str) -> list[str]:
        return [app_id for app_id in self.core.specs if self.is_member(app_id, release_id)]

    def list_affected(self, id: str) -> list[str]:
        """Return the apps of a deployment or a release. Raise UnknownDeploymentError if there are none."""
        deployment = self.deployments.get(id)
        if app_ids := sorted({*self.list_members(id), *(deployment.affected if deployment else ())}):
            return app_ids
        raise UnknownDeploymentError(id)

    def needs_last_good(self, app_id: str) -> bool:
        """Return whether a running deployment replaces an unproven version, which its cancellation must skip."""
        good, present = self.records.get(app_id).last_good, self.core.specs.get(app_id)
        if good is None or present is None:
            return False
        deployments = filter(None, map(self.deployments.get, self.core.list_deployment_ids(app_id)))
        replaced = filter(None, (find_spec(deployment.original, app_id) for deployment in deployments))
        return any(good.configuration < config_version(spec) < config_version(present) for spec in replaced)

    def plan_cancellation(self, id: str, *, wants_last_good: bool) -> tuple[Group, set[str]]:
        """Return the tree that undoes a deployment or a release, and the ids of the apps that are rolled back.

        An app without a release returns to its previous definition, unless `wants_last_good` is set. Raise
        UnknownDeploymentError if there is nothing to undo.
        """
        root, deployment = self.core.root, self.deployments.get(id)
        targets = {app_id: self._find_target(app_id) for app_id in self.list_members(id)}
        reverted: Collection[str] = ()
        if deployment:
            root, reverted = revert_deployment(root, deployment, self.core.volume_sizes), deployment.affected
            for app_id in reverted:
                if target := self._find_better_target(deployment, app_id, wants_last_good=wants_last_good):
                    targets[app_id] = target

        restored = {app_id: target for app_id, target in targets.items() if target}
        removed = set(filter(self._is_removed_by_rollback, targets))
        if not (deployment or restored or removed):
            raise UnknownDeploymentError(id)

        app_ids = {*reverted, *restored, *removed}
        root = remove_all(put_all(root, restored.values()), removed)
        return self._revert_groups(root, id, app_ids), app_ids

    def predict_cancellation(self, deployment: Deployment, app_id: str) -> RunSpec | None:
        """Return the definition that `app cancel` would restore, or None if it would remove the app."""
        target = self._find_target(app_id) if self.is_member(app_id, deployment.id) else None
        target = self._find_better_target(deployment, app_id, wants_last_good=True) or target
        return target or find_spec(deployment.original, app_id)

    def _find_better_target(self, deployment: Deployment, app_id: str, *, wants_last_good: bool) -> RunSpec | None:
        """Return the definition that a cancellation restores, or None if it is the one from before the deployment."""
        previous, present = find_spec(deployment.original, app_id), self.core.specs.get(app_id)
        record = self.records.get(app_id)
        if previous is None or present is None:
            return self._find_target(app_id) if record.open_release and record.open_release.is_new else None

        current = config_version(present)
        only_scales, good = config_version(previous) == current, record.last_good
        if release := record.open_release:
            target = self._find_target(app_id) if release.deployment == deployment.id else None
            return None if target and only_scales and config_version(target) == current else target
        if (
            wants_last_good
            and previous.instances
            and good
            and good.configuration != current
            and not is_same_definition(previous, present)
        ):
            return self._adapt(self.records.get_definition(app_id, good), previous.instances)
        return None

    def roll_back_after_failure(self, release_id: str, app_ids: Collection[str]) -> dict[str, str]:
        """Roll back these apps of a release. Return the reason for each app that must stay as it is, by id."""
        restored, removed, notes = list[RunSpec](), list[str](), dict[str, str]()
        for app_id in app_ids:
            release, target = self.records.get(app_id).release, self._find_target(app_id)
            if self._is_removed_by_rollback(app_id):
                removed.append(app_id)
            elif target is None:
                has_worked = release and release.target
                notes[app_id] = "that would release its new volumes" if has_worked else "no earlier version has worked"
            elif target.instances and (missing := list(self.core.secrets.violations(target))):
                notes[app_id] = missing[0].message
            else:
                restored.append(target)

        undone = set(app_ids) - notes.keys()
        try:
            if undone:
                root = remove_all(put_all(self.core.root, restored), removed)
                self._require_free_names(root)
                self.deploy(self._revert_groups(root, release_id, app_ids), undone)
        except ValidationError as error:
            notes |= dict.fromkeys(undone, f"the earlier version is no longer valid: {error}")
        except TooManyDeploymentsError:
            notes |= dict.fromkeys(undone, "too many deployments are running")
        return notes

    def _is_removed_by_rollback(self, app_id: str) -> bool:
        release = self.records.get(app_id).open_release
        return release is not None and release.is_new and not self.core.specs[app_id].resident

    def _revert_groups(self, root: Group, release_id: str, app_ids: Iterable[str]) -> Group:
        """Return the tree without the changes of groups that the release of these apps has made."""
        for release in filter(None, (self.records.get(app_id).open_release for app_id in app_ids)):
            # Inner groups come first, so that the groups around them can be empty.
            for change in reversed(release.groups) if release.id == release_id else ():
                root = _revert_group(root, change)
        return root

    def list_urgent(self, app_ids: Collection[str], root: Group) -> set[str]:
        """Return those of these apps that a rollback to the tree `root` undoes at once.

        They have failed, or are new and have a DNS name or a VIP that a returning version needs.
        """
        restored = filter(None, (find_spec(root, app_id) for app_id in app_ids))
        needed = {claim.name for spec in restored for claim in collect_name_claims(spec)}
        urgent = set()
        for app in filter(None, map(self.core.specs.get, app_ids)):
            is_in_the_way = not find_spec(root, app.id) and any(one.name in needed for one in collect_name_claims(app))
            if is_in_the_way or self._has_failed(app):
                urgent.add(app.id)
        return urgent

    def _has_failed(self, app: RunSpec) -> bool:
        release = self.records.get(app.id).open_release
        if release and release.failed_app == app.id:
            return True
        # An app that only waits for the others of its deployment has no symptoms, even if it keeps crashing.
        diagnosis = self.core.diagnose(app)
        if diagnosis.failing and diagnosis.failing.current and diagnosis.failing.crashes >= CRASHES_UNTIL_FAILURE:
            return True
        # An app whose labels ask for a URL that cannot be served may still work for its dependents.
        symptoms = (one for one in diagnosis.symptoms or () if one.kind != SymptomKind.NOT_SERVED)
        return find_release_failure(symptoms, since=config_version(app)) is not None

    def _find_target(self, app_id: str) -> RunSpec | None:
        """Return the definition that undoes the app's release, or None if there is none."""
        release = self.records.get(app_id).open_release
        if release and release.is_new and (app := self.core.specs[app_id]).resident:
            # Removing the app would give up its volumes. The label tells the next `app apply` to start it again.
            return replace(with_instances(app, 0), labels={**app.labels, SUSPENDED: BY_ROLLBACK})
        if release is None or release.target is None:
            return None
        return self._adapt(self.records.get_definition(app_id, release.target), release.target_instances)

    def _adapt(self, earlier: RunSpec, instances: int) -> RunSpec | None:
        """Return an earlier definition with this count and today's volumes, or None if it had no volumes yet."""
        present = self.core.specs[earlier.id]
        if present.resident and not earlier.resident:
            return None
        return with_instances(with_kept_volumes(earlier, present, self.core.volume_sizes(present)), instances)

    def _require_free_names(self, new: Group) -> None:
        """Raise ValidationError if another app has meanwhile taken a name that an earlier definition uses."""
        conflicts = []
        if self.core.has_ingress:
            conflicts += find_ingress_conflicts(self.core.root, new, is_own=lambda _: True, has_ingress=True)
        if self.core.has_names:
            conflicts += find_dns_conflicts(self.core.root, new, is_own=lambda _: True)
        if conflicts:
            raise ValidationError(*conflicts)


def _revert_group(root: Group, change: GroupChange) -> Group:
    """Return the tree with a group as it was before a release, unless someone else has changed the group since."""
    group = find_group(root, change.id)
    if group is None or group.dependencies != change.after:
        return root
    if change.before is None and not (group.apps or group.pods or group.groups):
        return remove(root, change.id)
    return put(root, replace(group, dependencies=change.before or ()))
