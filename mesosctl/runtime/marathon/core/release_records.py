"""Keeps each app's `ReleaseRecord`, and updates it when a request changes, scales, stops or rolls back the app.

A release belongs to the app and not to a deployment, so it survives requests that override its deployment.

The record is part of the app's history, which is written with each change anyway.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.grace_periods import compute_stop_seconds
from mesosctl.runtime.marathon.core.history import Histories
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.port_checks import list_http_routes, map_ports
from mesosctl.runtime.marathon.core.structs import (
    Deployment,
    Goal,
    GroupChange,
    KnownVersion,
    Move,
    Release,
    ReleaseRecord,
    Snapshot,
    has_http_check,
)
from mesosctl.runtime.marathon.options import Options
from mesosctl.shared.marathon_model import RunSpec, config_version, parse_version, same_config, walk
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.declared_times import compute_start_seconds
from mesosctl.shared.marathon_model.group import find_spec
from mesosctl.shared.marathon_model.own_labels import RESTARTED

_OUTDATED_SECONDS = 3600.0
"""A new leader does not roll back a release that should have ended this long ago, such as one from a backup."""


class ReleaseRecords:
    """`changed(app_id)` is called whenever an app's record or definition is replaced."""

    def __init__(self, history: Histories, instances: Instances, changed: Callable[[str], None]) -> None:
        self._on_changed = changed
        self._history = history
        self._instances = instances
        self._definitions: dict[str, dict[str, RunSpec]] = {}
        """The definitions that the records refer to, by app id and version."""

    def get(self, app_id: str) -> ReleaseRecord:
        return self._history.get_history(app_id).releases

    def get_definition(self, app_id: str, known: KnownVersion) -> RunSpec:
        return self._definitions[app_id][known.version]

    def list_definitions(self) -> Iterator[RunSpec]:
        """Yield the definitions that the records refer to. This works on copies, so another thread may call it."""
        for definitions in self._definitions.copy().values():
            yield from definitions.copy().values()

    def store(self, app_id: str, record: ReleaseRecord) -> None:
        """Replace an app's record, and write it if it has changed."""
        if record != self.get(app_id):
            self.set_unsaved(app_id, record)
            self._history.store([app_id])

    def change_release(self, app_id: str, **changes: object) -> None:
        """Change and store some fields of the app's release."""
        record = self.get(app_id)
        assert record.release
        self.store(app_id, replace(record, release=replace(record.release, **changes)))

    def keep_version(self, spec: RunSpec, *, inherits_ports: bool) -> KnownVersion:
        """Keep a definition so that a record can refer to it. It may begin with its required ports."""
        self._definitions.setdefault(spec.id, {})[spec.version] = spec
        known = KnownVersion(spec.version, config_version(spec))
        if not inherits_ports:
            return known
        return replace(
            known,
            ports=self.list_required_ports(spec),
            shared_ports=self.list_required_ports(spec, shared=True),
            http_ports=self.list_answering_ports(spec),
        )

    def list_required_ports(self, spec: RunSpec, *, shared: bool = False) -> tuple[int, ...]:
        """Return the indexes of the ports that each instance of a version must open or, if `shared`, at least one."""
        record, configuration = self.get(spec.id), config_version(spec)
        release, own = record.open_release, record.find_good_version(configuration)
        if release and release.configuration == configuration:
            own = own or release.restores
        if own:
            return own.shared_ports if shared else own.ports
        if known := record.baseline:
            return map_ports(known.shared_ports if shared else known.ports, self.get_definition(spec.id, known), spec)
        return ()

    def list_answering_ports(self, spec: RunSpec) -> tuple[int, ...]:
        """Return the indexes of the ports at which a version must answer HTTP, because no check asks it to."""
        known = self.get(spec.id).baseline
        if not (known and known.http_ports) or has_http_check(spec):
            return ()
        heirs = map_ports(known.http_ports, self.get_definition(spec.id, known), spec)
        return tuple(index for index in list_http_routes(spec) if index in heirs)

    def load(self, snapshot: Snapshot, specs: Mapping[str, RunSpec], now: float, options: Options) -> None:
        """Drop the stored records that no longer fit, and rebuild the releases of deployments that lack one."""
        for definition in snapshot.kept_definitions:
            self.keep_version(definition, inherits_ports=False)

        for app_id in snapshot.histories:
            record, spec = self.get(app_id), specs.get(app_id)
            release, kept = record.release, self._definitions.get(app_id, {})
            is_complete = all(known.version in kept for known in record.known_versions)
            if spec is None and release and release.state == ReleaseState.ROLLED_BACK:
                continue
            if spec is None or not is_complete or (release and release.configuration != config_version(spec)):
                self.set_unsaved(app_id, ReleaseRecord())
            elif release and release.may_roll_back:
                expected_seconds = release.policy.timeout_seconds + 2 * release.policy.stable_seconds
                if release.policy.extends_timeout:
                    expected_seconds += (spec.instances + 1) * (
                        compute_start_seconds(spec) + compute_stop_seconds(spec, options)
                    )
                if now > parse_version(release.version) + expected_seconds + _OUTDATED_SECONDS:
                    self.change_release(app_id, policy=replace(release.policy, rolls_back=False))

        for deployment in snapshot.deployments:
            if deployment.startup_check:
                unarmed = replace(deployment, startup_check=replace(deployment.startup_check, rolls_back=False))
                self.on_update(unarmed, [id for id in deployment.affected if self.get(id).release is None])

        deploying = {app_id for deployment in snapshot.deployments for app_id in deployment.affected}
        for app_id, spec in specs.items():
            if app_id not in deploying and replace(self.get(app_id), routed="", handovers=()) == ReleaseRecord():
                self._rebuild_stopped_release(spec)

    def _rebuild_stopped_release(self, spec: RunSpec) -> None:
        """Protect the old instances that a deployment has left behind, if it was stopped under Marathon 0.8.0."""
        oldest = min(self._list_running_definitions(spec.id), key=config_version, default=spec)
        if config_version(oldest) < config_version(spec):
            release = Release(
                id="",
                deployment="",
                version=spec.version,
                configuration=config_version(spec),
                policy=StartupCheck(),
                state=ReleaseState.STOPPED,
                target=self.keep_version(oldest, inherits_ports=False),
                target_instances=spec.instances,
            )
            self.set_unsaved(spec.id, ReleaseRecord(release=release))

    def _list_running_definitions(self, app_id: str) -> list[RunSpec]:
        return [instance.app for instance in self._instances.list_by_app(app_id) if instance.is_running]

    def on_update(
        self,
        deployment: Deployment,
        app_ids: Collection[str],
        *,
        rolled_back: Collection[str] = (),
        overridden: Collection[str] = (),
        sources: Mapping[str, str] = {},
    ) -> None:
        """Begin, continue or end the releases of these apps. The caller must store their histories.

        `overridden` has the ids of the deployments that this one replaces. `sources` has the earlier configuration of
        each app whose request says that it returns to one.
        """
        for app_id in app_ids:
            old, new = find_spec(deployment.original, app_id), find_spec(deployment.target, app_id)
            if new is None:
                self._end_removed_app(app_id, deployment, is_rollback=app_id in rolled_back)
                continue
            if type(old) is not type(new):
                old = None
                self.set_unsaved(app_id, ReleaseRecord())

            if old and app_id not in rolled_back and is_same_definition(old, new):
                self.set_unsaved(app_id, self.close_kept_release(old))

            record, policy = self.get(app_id), deployment.startup_check
            if old and app_id in rolled_back:
                record = self._begin_rollback(record, deployment, old, new)
            elif old is None or config_version(old) != config_version(new):
                restores = record.find_good_version(sources.get(app_id, ""))
                record = replace(record, release=self._choose_after_change(record, deployment, old, new, restores))
            else:
                record = replace(record, release=self._choose_after_scaling(record, deployment, old, new, overridden))
                if policy and policy.is_move:
                    since = record.move.since if record.move else parse_version(deployment.version)
                    record = replace(record, move=Move(since, config_version(new), new.instances))
            self.set_unsaved(app_id, self.aim_at_last_good(record, new))

    def note_creations(self, deployment: Deployment) -> None:
        """Record the apps and the groups that a rollback of this new release must take back. Call `on_update` first."""
        before = {group.id: group.dependencies for group in walk(deployment.original)}
        groups = tuple(
            GroupChange(group.id, before.get(group.id), group.dependencies)
            for group in walk(deployment.target)
            if before.get(group.id) != group.dependencies
        )

        for app_id in deployment.affected:
            record = self.get(app_id)
            if record.release and record.release.id == deployment.id:
                release = replace(record.release, is_new=not find_spec(deployment.original, app_id), groups=groups)
                self.set_unsaved(app_id, replace(record, release=release))
                groups = ()

    def _end_removed_app(self, app_id: str, deployment: Deployment, *, is_rollback: bool) -> None:
        """Drop the record of a removed app. If a rollback has removed it, clients still need to learn why."""
        release, record = self.get(app_id).open_release, ReleaseRecord()
        if release and release.is_new and is_rollback:
            ended = replace(release, state=ReleaseState.ROLLED_BACK, deployment=deployment.id, target=None, groups=())
            record = ReleaseRecord(release=ended)
        self.set_unsaved(app_id, record)

    def aim_at_last_good(self, record: ReleaseRecord, spec: RunSpec) -> ReleaseRecord:
        """Return the record, in which a release of another definition would return to the last good version.

        A restart, a scaling and a rollback keep their own definition as the target, and so does a parked app.
        """
        release, good = record.open_release, record.last_good
        if not (release and release.target and release.target_instances and good):
            return record
        is_own = is_same_definition(self.get_definition(spec.id, release.target), spec)
        if is_own or good.configuration >= release.configuration:
            return record
        return replace(record, release=replace(release, target=good))

    def on_stopped(self, app_id: str) -> None:
        """Note that the app's deployment was cancelled without a rollback."""
        if release := self.get(app_id).open_release:
            self.change_release(app_id, state=ReleaseState.STOPPED, policy=replace(release.policy, rolls_back=False))

    def close_kept_release(self, spec: RunSpec) -> ReleaseRecord:
        """Return the app's record, in which a stopped release has ended if it has no old instance left to protect.

        From then on, its version is treated as if a plain request had deployed it.
        """
        record = self.get(spec.id)
        release = record.open_release
        if release and release.state == ReleaseState.STOPPED and self._runs_alone(spec):
            return replace(record, release=replace(release, target=None, target_instances=0))
        return record

    def _runs_alone(self, spec: RunSpec) -> bool:
        return all(config_version(other) == config_version(spec) for other in self._list_running_definitions(spec.id))

    def _choose_after_change(
        self,
        record: ReleaseRecord,
        deployment: Deployment,
        old: RunSpec | None,
        new: RunSpec,
        restores: KnownVersion | None,
    ) -> Release | None:
        """Return the app's release after a change that replaces its instances."""
        policy, earlier = deployment.startup_check, record.open_release
        if policy is None:
            return None
        release = replace(self._begin_release(record, deployment, policy, old, new), restores=restores)
        if not (old and release.target and is_same_definition(old, new)):
            return release

        # A restart must not end on another definition. If it has to protect one, it gets no rollback.
        if is_same_definition(self.get_definition(old.id, release.target), old):
            return release
        if earlier or not self._runs_alone(old):
            return replace(
                release, policy=replace(policy, rolls_back=False), restores=earlier.restores if earlier else None
            )
        return replace(release, target=self.keep_version(old, inherits_ports=False))

    def _choose_after_scaling(
        self, record: ReleaseRecord, deployment: Deployment, old: RunSpec, new: RunSpec, overridden: Collection[str]
    ) -> Release | None:
        """Return the app's release after a change that keeps its configuration."""
        policy, earlier = deployment.startup_check, record.open_release
        asks_for_outcome = policy is not None and (policy.rolls_back or policy.timeout_seconds > 0)
        if earlier and not asks_for_outcome:
            return _continue_release(earlier, deployment, new.instances, overridden)
        if policy is None:
            return record.release

        has_old_instances = self._instances.has_outdated(new, except_for=Goal.DECOMMISSIONED)
        is_replacing = has_old_instances or (earlier is not None and not earlier.added_since)
        if is_replacing or (asks_for_outcome and not old.instances):
            release = self._begin_release(record, deployment, policy, old, new)
            return release if asks_for_outcome or policy.is_move else replace(release, target_instances=new.instances)
        if asks_for_outcome or policy.is_move:
            return replace(
                self._begin_release(record, deployment, policy, old, new),
                added_since=parse_version(deployment.version),
                target=self.keep_version(old, inherits_ports=True),
            )
        return record.release

    def _begin_release(
        self, record: ReleaseRecord, deployment: Deployment, policy: StartupCheck, old: RunSpec | None, new: RunSpec
    ) -> Release:
        target, count = self._choose_target(record, old) if old else (None, 0)
        earlier = record.open_release
        return Release(
            id=deployment.id,
            deployment=deployment.id,
            version=new.version,
            configuration=config_version(new),
            policy=policy,
            target=target,
            target_instances=count,
            earlier_stable_seconds=max(earlier.policy.stable_seconds, earlier.earlier_stable_seconds) if earlier else 0,
            undone=earlier.undone if earlier else "",
        )

    def _choose_target(self, record: ReleaseRecord, old: RunSpec) -> tuple[KnownVersion | None, int]:
        """Return the version and the number of instances to restore if the successor of `old` fails."""
        earlier, good = record.open_release, record.last_good
        if not old.instances:
            return self.keep_version(old, inherits_ports=True), 0
        if good and good.configuration == config_version(old):
            return good, old.instances
        if earlier and earlier.target and not earlier.added_since:
            return earlier.target, earlier.target_instances
        if good:
            return good, old.instances

        # Nothing has proven good yet. Of the versions that run, the oldest is the one that no other could replace.
        running = self._list_running_definitions(old.id)
        if earlier and (not running or earlier.state == ReleaseState.FAILED):
            return None, old.instances
        return self.keep_version(min(running, key=config_version, default=old), inherits_ports=False), old.instances

    def _begin_rollback(
        self, record: ReleaseRecord, deployment: Deployment, old: RunSpec, new: RunSpec
    ) -> ReleaseRecord:
        release, is_scaling = record.open_release, config_version(old) == config_version(new)
        if release and is_scaling and release.target and release.target.configuration != release.configuration:
            # Only a scaling is undone, so the release continues.
            return replace(record, release=replace(release, target_instances=new.instances))
        if release is None:
            if is_scaling:
                return record
            if deployment.startup_check is None:
                return replace(record, release=None)
            release = self._begin_release(record, deployment, deployment.startup_check, None, old)

        target = self.keep_version(new, inherits_ports=True)
        if release.target and release.target.configuration == target.configuration:
            target = release.target
        release = replace(
            release,
            state=ReleaseState.ROLLING_BACK,
            deployment=deployment.id,
            configuration=target.configuration,
            target=target,
            target_instances=new.instances,
            undone=config_version(old),
            restores=None,
            is_new=False,
            groups=(),
        )
        # The version that is being undone may have worked for a while, but no later rollback should return to it.
        is_undone = record.last_good is not None and record.last_good.configuration > target.configuration
        return replace(record, release=release, last_good=target if is_undone else record.last_good)

    def set_unsaved(self, app_id: str, record: ReleaseRecord) -> None:
        """Replace an app's record. The caller must store the app's history."""
        definitions = self._definitions.pop(app_id, {})
        if needed := {known.version: definitions[known.version] for known in record.known_versions}:
            self._definitions[app_id] = needed
        self._history.set_releases(app_id, record)
        self._on_changed(app_id)


def _continue_release(release: Release, deployment: Deployment, instances: int, overridden: Collection[str]) -> Release:
    """Return an open release after a deployment has scaled its app to `instances`."""
    # Only a scaling that takes the place of the release's deployment carries the release, and is cancelled with it.
    carrier = deployment.id if release.deployment in overridden else release.deployment
    return replace(release, deployment=carrier, target_instances=instances)


def is_same_definition(old: RunSpec, new: RunSpec) -> bool:
    """Return whether only restarts and scaling lie between two definitions."""
    return same_config(*(replace(spec, labels={**spec.labels, RESTARTED: ""}) for spec in (old, new)))
