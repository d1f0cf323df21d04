"""Finds out from the running instances which version of an app is the last good one, and which ports it uses.

- A version is good once it works and has replaced the previous good one.
- To work, a new version must open the ports that the last good one used, unless its definition has dropped them.
- Without an HTTP check, it must also answer HTTP wherever the last good one answered the ingress.
- A version that has been good needs only the ports that it used itself.
- So does a version without an open release, once it has passed its checks, or has run alone for its start-up time.

These rules also rebuild a record that is missing.
"""

from __future__ import annotations

import heapq
import math
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, filterfalse, product

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.port_checks import (
    SINGLE_PROBE_SECONDS,
    PortChecks,
    can_probe,
    list_http_routes,
    list_probed_ports,
)
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords
from mesosctl.runtime.marathon.core.structs import Instance, Release, has_checks, has_http_check
from mesosctl.shared.marathon_model import RunSpec, config_version
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState
from mesosctl.shared.marathon_model.answers.ports import Availability, PortState
from mesosctl.shared.marathon_model.answers.release import PATIENCE, STABLE_SECONDS
from mesosctl.shared.marathon_model.ingress import IngressRoute

_SAMPLE_SIZE = 10
_MAX_EARLIER_GOOD = 10
_SAME_START_SECONDS = 3.0
_INHERITED_KILL_SECONDS = 30.0
"""For this long, a closed port may belong to a task that the previous leader was killing, and not to a standby."""
Samples = dict[str, list[Instance]]
"""Some running instances of each configuration."""


def draw_samples(instances: Sequence[Instance]) -> Samples:
    """Return the oldest instances of each configuration, which have had the most time to open their ports."""
    groups: Samples = defaultdict(list)
    for instance in instances:
        if instance.is_running:
            groups[config_version(instance.app)].append(instance)
    return {
        configuration: heapq.nsmallest(_SAMPLE_SIZE, groups[configuration], key=lambda instance: instance.since)
        for configuration in sorted(groups)
    }


@dataclass
class GoodVersions:
    clock: Clock
    records: ReleaseRecords
    assessor: Assessor
    ports: PortChecks
    is_served: Callable[[IngressRoute], bool]
    _promoted_at: dict[str, float] = field(default_factory=dict)
    """When each app got a good version whose ports are still being surveyed."""

    def learn(self, app_id: str, app: RunSpec | None, instances: Sequence[Instance]) -> float:
        """Update the record of an app that has no release. Return the seconds until the next call, or infinity."""
        samples = draw_samples(instances)
        if app and samples and not self._find_good_sample(app_id, samples):
            inherits_ports = not (has_checks(app) or self.has_started_alone(app, instances))
            self.assessor.observe(app, list(chain(*samples.values())), probes_ports=inherits_ports)
            self.promote(app, samples, inherits_ports=inherits_ports)
            if not self._find_good_sample(app_id, samples):
                return min(self.assessor.compute_seconds_until_stable(app_id, STABLE_SECONDS), SINGLE_PROBE_SECONDS)
        self.assessor.forget(app_id)

        # Many apps never use their port, so the probes end once the version has had its time to start.
        sample = self._find_good_sample(app_id, samples)
        is_fresh = self.clock.monotonic() < self._promoted_at.get(app_id, -math.inf) + SINGLE_PROBE_SECONDS
        if app and sample and (is_fresh or self.assessor.compute_start_time_left(sample[0]) > -PATIENCE):
            self.survey_ports(app, samples)
            return self.ports.compute_seconds_until_next_probe(app_id)
        self._promoted_at.pop(app_id, None)
        return math.inf

    def has_started_alone(self, app: RunSpec, instances: Sequence[Instance]) -> bool:
        """Return whether only the app's present version runs, and an instance has lasted for its start-up time."""
        running = [instance for instance in instances if instance.is_running]
        is_alone = all(config_version(instance.app) == config_version(app) for instance in running)
        return is_alone and any(map(self._has_had_start_time, running))

    def promote(self, app: RunSpec, samples: Samples, *, inherits_ports: bool = True) -> None:
        """Record a version as good if it works and has replaced the previous good one."""
        record = self.records.get(app.id)
        release = record.open_release
        proven = (sample[0].app for sample in samples.values() if self._is_proven(sample, release, inherits_ports))
        if self._find_good_sample(app.id, samples) or not (spec := next(proven, None)):
            return

        good = self.records.keep_version(spec, inherits_ports=inherits_ports)
        earlier = tuple(filter(None, (record.last_good, *record.earlier_good)))[:_MAX_EARLIER_GOOD]
        record = replace(record, last_good=good, earlier_good=earlier)
        self.records.store(app.id, self.records.aim_at_last_good(record, app))
        self._promoted_at[app.id] = self.clock.monotonic()

    def record_trial(self, app: RunSpec, samples: Samples) -> None:
        """Store since when a new instance works, if its trial is so long that an election should not repeat it."""
        record, sample = self.records.get(app.id), samples.get(config_version(app), ())
        if not (sample and record.release) or record.release.policy.stable_seconds <= STABLE_SECONDS:
            return
        states = {instance.task_id: self.assessor.assess(instance).state for instance in sample}
        state = states.get(record.trial_task, Availability.DOWN)
        if not state.is_working and state is not Availability.UNKNOWN:
            task = next((id for id in states if states[id].is_working), "")
            self.records.store(app.id, replace(record, trial_task=task, trial_since=self.clock.now() if task else 0.0))

    def survey_ports(self, app: RunSpec, samples: Samples) -> list[tuple[Instance, int]]:
        """Record on which ports the app's baseline listens. Return the instances and ports that have not answered."""
        unanswered = self._correct_guessed_target(app, samples)
        record = self.records.get(app.id)
        release, known = record.open_release, record.baseline
        if known is None:
            return []

        sample = list(filterfalse(record.is_added_by_move, samples.get(known.configuration, ())))
        is_complete = sum(map(self._is_steady, sample)) >= min(
            _SAMPLE_SIZE, release.target_instances if release else app.instances
        )
        used, shared = {*known.ports, *known.shared_ports}, set(known.shared_ports)
        definition, answering = self.records.get_definition(app.id, known), set(known.http_ports)
        routes = {} if has_http_check(app) else list_http_routes(definition)

        for port in list_probed_ports(definition):
            by_state = defaultdict(list)
            for instance in filter(partial(can_probe, index=port.index), sample):
                by_state[self.ports.query_state(instance, port.index, repeats=release is not None)].append(instance)
            unanswered += product(by_state[PortState.PENDING] + by_state[PortState.UNKNOWN], [port.index])
            if by_state[PortState.PENDING] or not by_state[PortState.OPEN]:
                continue

            if self._has_standby(by_state[PortState.OPEN], by_state[PortState.CLOSED], is_known=port.index in used):
                shared.add(port.index)
            elif is_complete and not by_state[PortState.CLOSED]:
                shared.discard(port.index)
            used.add(port.index)

            if port.index in routes.keys() - answering and self.is_served(routes[port.index]):
                request = partial(self.ports.query_state, index=port.index, repeats=False, protocol="HTTP")
                answers = {request(instance): instance for instance in by_state[PortState.OPEN]}
                if PortState.OPEN in answers:
                    answering.add(port.index)
                elif PortState.PENDING in answers:
                    unanswered.append((answers[PortState.PENDING], port.index))

        known = replace(
            known,
            ports=tuple(sorted(used - shared)),
            shared_ports=tuple(sorted(shared)),
            http_ports=tuple(sorted(answering)),
        )
        if release and release.target:
            record = replace(record, release=replace(release, target=known))
        if record.last_good and record.last_good.configuration == known.configuration:
            record = replace(record, last_good=known)
        self.records.store(app.id, record)
        return unanswered

    def _has_standby(self, listening: Sequence[Instance], closed: Sequence[Instance], *, is_known: bool) -> bool:
        """Return whether an instance leaves a port to the others. `is_known` says that it was seen open before."""
        closed = list(filter(self._is_steady, closed))
        is_overdue = any(map(self._has_had_start_time, closed))
        if is_known:
            return is_overdue and self.assessor.get_seconds_connected() >= _INHERITED_KILL_SECONDS
        # An instance that was started clearly after those that listen may only need more time.
        latest_start = max(instance.since for instance in listening) + _SAME_START_SECONDS
        return is_overdue or any(instance.since <= latest_start for instance in closed)

    def _correct_guessed_target(self, app: RunSpec, samples: Samples) -> list[tuple[Instance, int]]:
        """Make the oldest version that listens the target of a release. Return the ports that have not answered.

        Without a good version, the first guess is the oldest running version, which may hang.
        """
        record = self.records.get(app.id)
        release, guess = record.open_release, record.baseline
        if record.last_good or not (release and guess) or guess.ports + guess.shared_ports:
            return []
        if release.state == ReleaseState.ROLLING_BACK:
            return []

        for configuration, sample in samples.items():
            if configuration == release.configuration != guess.configuration:
                continue
            ports = product(sample, range(len(list_probed_ports(sample[0].app))))
            by_state = {self.ports.query_state(*port): port for port in ports}
            if PortState.OPEN in by_state:
                if configuration > guess.configuration:
                    target = self.records.keep_version(sample[0].app, inherits_ports=False)
                    self.records.change_release(app.id, target=target)
                break
            if PortState.PENDING in by_state:
                return [by_state[PortState.PENDING]]
        return []

    def _is_proven(self, sample: Sequence[Instance], release: Release | None, inherits_ports: bool) -> bool:
        """Return whether all these instances work, one has passed its trial, and one listens on each shared port."""
        spec = sample[0].app
        if None in map(self.assessor.measure_working_time, sample):
            return False
        for index in self.records.list_required_ports(spec, shared=True) if inherits_ports else ():
            states = {self.ports.query_state(instance, index) for instance in sample}
            if states <= {PortState.CLOSED, PortState.PENDING}:
                return False
        seconds = _compute_trial_seconds(release, config_version(spec))
        record = self.records.get(spec.id)
        tried = record.trial_task if self.clock.now() - record.trial_since >= seconds else ""
        return any(
            self.assessor.is_stable(one, min(seconds, STABLE_SECONDS) if one.task_id == tried else seconds)
            for one in sample
        )

    def _find_good_sample(self, app_id: str, samples: Samples) -> list[Instance]:
        good = self.records.get(app_id).last_good
        return samples.get(good.configuration, []) if good else []

    def _has_had_start_time(self, instance: Instance) -> bool:
        return self.assessor.compute_start_time_left(instance) <= 0

    def _is_steady(self, instance: Instance) -> bool:
        """Return False for an instance that keeps crashing or is being killed, whose closed port means nothing."""
        return not (self.assessor.is_crashing(instance) or self.assessor.is_leaving(instance))


def _compute_trial_seconds(release: Release | None, configuration: str) -> float:
    """Return how long a version must work to be good. One that is being rolled back never is."""
    if release is None:
        return STABLE_SECONDS
    if release.configuration == configuration:
        return release.policy.stable_seconds
    is_undone = release.state == ReleaseState.ROLLING_BACK or configuration == release.undone
    return math.inf if is_undone else max(STABLE_SECONDS, release.earlier_stable_seconds)
