"""Keeps each app's `ReleaseRecord`, and updates it when a request changes, scales, stops or rolls back the app.

A release belongs to the app and not to a deployment, so it survives requests that override its deployment.

The record is part of the app's history, which is written with each change anyway. Marathon 0.8.0 drops the record when
it writes that history, so a change that it makes cannot leave an outdated record behind.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.history import Histories
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.port_checks import map_ports
from mesosctl.runtime.marathon.core.structs import Deployment, KnownVersion, Move, Release, ReleaseRecord, Snapshot
from mesosctl.shared.marathon_model import RunSpec, config_version, parse_version
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.group import find_spec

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

    def store(self, app_id: str, record: ReleaseRecord) -> None:
        """Replace an app's record, and write it if it has changed."""
        if record != self.get(app_id):
            self._set(app_id, record)
            self._history.store([app_id])

    def change_release(self, app_id: str, **changes: object) -> None:
        """Change and store some fields of the app's release."""
        record = self.get(app_id)
        assert record.release
        self.store(app_id, replace(record, release=replace(record.release, **changes)))

    def keep_version(self, spec: RunSpec, ports_from: KnownVersion | None) -> KnownVersion:
        """Keep a definition so that a record can refer to it. It inherits the required ports of `ports_from`."""
        self._definitions.setdefault(spec.id, {})[spec.version] = spec
        known = KnownVersion(spec.version, config_version(spec))
        if ports_from is None:
            return known
        return replace(
            known,
            ports=self.list_ports(spec, ports_from),
            shared_ports=self.list_ports(spec, ports_from, shared=True),
        )

    def list_ports(self, spec: RunSpec, known: KnownVersion | None, *, shared: bool = False) -> tuple[int, ...]:
        """Return the indexes that the `ports` or the `shared_ports` of a known version have in `spec`."""
        if known is None:
            return ()
        return map_ports(known.shared_ports if shared else known.ports, self.get_definition(spec.id, known), spec)

    def load(self, snapshot: Snapshot, specs: Mapping[str, RunSpec], now: float) -> None:
        """Drop the stored records that no longer fit, and rebuild the releases of deployments that lack one."""
        for definition in snapshot.kept_definitions:
            self.keep_version(definition, ports_from=None)

        for app_id in snapshot.histories:
            record, spec = self.get(app_id), specs.get(app_id)
            release, kept = record.release, self._definitions.get(app_id, {})
            is_complete = all(known.version in kept for known in record.known_versions)
            if spec is None or not is_complete or (release and release.configuration != config_version(spec)):
                self._set(app_id, ReleaseRecord())
            elif release and release.may_roll_back:
                expected_seconds = release.policy.timeout_seconds + 2 * release.policy.stable_seconds
                if now > parse_version(release.version) + expected_seconds + _OUTDATED_SECONDS:
                    self.change_release(app_id, policy=replace(release.policy, rolls_back=False))

        for deployment in snapshot.deployments:
            if deployment.startup_check:
                unarmed = replace(deployment, startup_check=replace(deployment.startup_check, rolls_back=False))
                self.on_update(unarmed, [id for id in deployment.affected if self.get(id).release is None])

        deploying = {app_id for deployment in snapshot.deployments for app_id in deployment.affected}
        for app_id, spec in specs.items():
            if app_id not in deploying and self.get(app_id) == ReleaseRecord():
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
                target=self.keep_version(oldest, ports_from=None),
                target_instances=spec.instances,
            )
            self._set(spec.id, ReleaseRecord(release=release))

    def _list_running_definitions(self, app_id: str) -> list[RunSpec]:
        return [instance.app for instance in self._instances.list_by_app(app_id) if instance.is_running]

    def on_update(self, deployment: Deployment, app_ids: Collection[str], rolled_back: Collection[str] = ()) -> None:
        """Begin, continue or end the releases of these apps. The caller must store their histories."""
        for app_id in app_ids:
            old, new = find_spec(deployment.original, app_id), find_spec(deployment.target, app_id)
            if type(old) is not type(new):
                old = None
                self._set(app_id, ReleaseRecord())
            if new is None:
                continue

            record, policy = self.get(app_id), deployment.startup_check
            if old and app_id in rolled_back:
                record = self._begin_rollback(record, deployment, old, new)
            else:
                record = replace(record, release=self._choose_release(record, deployment, old, new))
                if policy and policy.is_move:
                    since = record.move.since if record.move else parse_version(deployment.version)
                    record = replace(record, move=Move(since, config_version(new), new.instances))
            self._set(app_id, record)

    def on_stopped(self, app_id: str) -> None:
        """Note that the app's deployment was cancelled without a rollback."""
        if release := self.get(app_id).open_release:
            self.change_release(app_id, state=ReleaseState.STOPPED, policy=replace(release.policy, rolls_back=False))

    def _choose_release(
        self, record: ReleaseRecord, deployment: Deployment, old: RunSpec | None, new: RunSpec
    ) -> Release | None:
        """Return the app's release after a change other than a rollback."""
        if old is not None and config_version(old) == config_version(new):
            return self._choose_after_scaling(record, deployment, old, new)
        policy = deployment.startup_check
        return self._begin_release(record, deployment, policy, old, new) if policy else None

    def _choose_after_scaling(
        self, record: ReleaseRecord, deployment: Deployment, old: RunSpec, new: RunSpec
    ) -> Release | None:
        """Return the app's release after a change that keeps its configuration."""
        policy, earlier = deployment.startup_check, record.open_release
        asks_for_outcome = policy is not None and (policy.rolls_back or policy.timeout_seconds > 0)
        if earlier and not asks_for_outcome:
            return _continue_release(earlier, record.last_good, deployment, new.instances)
        if policy is None:
            return record.release

        is_replacing = earlier is not None and not earlier.added_since
        if is_replacing or self._instances.has_outdated(new) or (asks_for_outcome and not old.instances):
            release = self._begin_release(record, deployment, policy, old, new)
            return release if asks_for_outcome or policy.is_move else replace(release, target_instances=new.instances)
        if asks_for_outcome or policy.is_move:
            return replace(
                self._begin_release(record, deployment, policy, old, new),
                added_since=parse_version(deployment.version),
                target=self.keep_version(old, record.baseline),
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
        )

    def _choose_target(self, record: ReleaseRecord, old: RunSpec) -> tuple[KnownVersion | None, int]:
        """Return the version and the number of instances to restore if the successor of `old` fails."""
        earlier, good = record.open_release, record.last_good
        if not old.instances:
            return self.keep_version(old, record.baseline), 0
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
        return self.keep_version(min(running, key=config_version, default=old), ports_from=None), old.instances

    def _begin_rollback(
        self, record: ReleaseRecord, deployment: Deployment, old: RunSpec, new: RunSpec
    ) -> ReleaseRecord:
        release, is_scaling = record.open_release, config_version(old) == config_version(new)
        if release is None:
            if is_scaling:
                return record
            if deployment.startup_check is None:
                return replace(record, release=None)
            release = self._begin_release(record, deployment, deployment.startup_check, None, old)

        target = self.keep_version(new, record.baseline)
        if release.target and release.target.configuration == target.configuration:
            target = release.target
        release = replace(
            release,
            state=ReleaseState.ROLLING_BACK,
            deployment=deployment.id,
            configuration=target.configuration,
            target=target,
            target_instances=new.instances,
        )
        # The version that is being undone may have worked for a while, but no later rollback should return to it.
        is_undone = record.last_good is not None and record.last_good.configuration > target.configuration
        return replace(record, release=release, last_good=target if is_undone else record.last_good)

    def _set(self, app_id: str, record: ReleaseRecord) -> None:
        definitions = self._definitions.pop(app_id, {})
        if needed := {known.version: definitions[known.version] for known in record.known_versions}:
            self._definitions[app_id] = needed
        self._history.set_releases(app_id, record)
        self._on_changed(app_id)


def _continue_release(release: Release, good: KnownVersion | None, deployment: Deployment, instances: int) -> Release:
    """Return an open release as part of the deployment that scales its app to `instances`."""
    parked = None if release.target_instances else release.target
    # The definition with which the app was parked may never have run, so a rollback must not start it.
    if instances and good and parked and good.configuration < parked.configuration < release.configuration:
        release = replace(release, target=good)

    state = ReleaseState.DEPLOYING if release.state == ReleaseState.STOPPED else release.state
    return replace(release, state=state, deployment=deployment.id, target_instances=instances)
