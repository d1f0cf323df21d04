"""Finds out from the running instances which version of an app is the last good one, and which ports it uses.

This does not depend on how a version was deployed, so it also rebuilds a record that is missing.
"""

from __future__ import annotations

import heapq
import math
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import product

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.port_checks import (
    LISTEN_SECONDS,
    SINGLE_PROBE_SECONDS,
    PortChecks,
    can_probe,
    list_port_identities,
)
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords
from mesosctl.runtime.marathon.core.structs import Instance, KnownVersion, has_checks
from mesosctl.shared.marathon_model import RunSpec, config_version
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState
from mesosctl.shared.marathon_model.answers.ports import PortState
from mesosctl.shared.marathon_model.answers.release import PATIENCE, STABLE_SECONDS

_SAMPLE_SIZE = 10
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
    _unsurveyed: set[str] = field(default_factory=set)
    """The apps whose good version has ports with an outstanding probe."""

    def learn(self, app_id: str, app: RunSpec | None, instances: Sequence[Instance]) -> float:
        """Update the record of an app that has no release. Return the seconds until the next call, or infinity."""
        samples, good = draw_samples(instances), self.records.get(app_id).last_good
        if app is None or not samples:
            self.assessor.forget(app_id)
            self._unsurveyed.discard(app_id)
            return math.inf

        if not (good and good.configuration in samples):
            sampled = [instance for sample in samples.values() for instance in sample]
            self.assessor.observe(app, sampled, probes_ports=not has_checks(app))
            self.promote(app, samples)
            good = self.records.get(app_id).last_good
            if not (good and good.configuration in samples):
                return self.assessor.compute_seconds_until_stable(app_id, STABLE_SECONDS)
            self._unsurveyed.add(app_id)
        self.assessor.forget(app_id)

        # Many apps never use their port, so the probes end once the version has had its time to start.
        oldest = samples[good.configuration][0]
        is_starting = self.clock.now() - oldest.since < LISTEN_SECONDS + PATIENCE
        needs_survey = is_starting or app_id in self._unsurveyed
        self._unsurveyed.discard(app_id)
        if not needs_survey or len(good.ports) == len(list_port_identities(oldest.app)):
            return math.inf

        for instance, index in self.survey_ports(app, samples):
            if self.ports.query_state(instance, index, repeats=False) is PortState.PENDING:
                # The probe's result leads to the next call.
                self._unsurveyed.add(app_id)
                return math.inf
        return SINGLE_PROBE_SECONDS

    def promote(self, app: RunSpec, samples: Samples) -> None:
        """Record a version as good if it works and has replaced the previous good one."""
        record = self.records.get(app.id)
        release, good = record.open_release, record.last_good
        if good and good.configuration in samples:
            return

        for configuration, sample in samples.items():
            spec = sample[0].app
            is_released = release is not None and release.configuration == configuration
            if release and release.state == ReleaseState.ROLLING_BACK and not is_released:
                continue

            seconds = STABLE_SECONDS
            if release:
                seconds = release.policy.stable_seconds if is_released else max(seconds, release.earlier_stable_seconds)
            # Outside a release, an app's own checks decide, even if it has stopped using a port.
            ports_from = None if has_checks(app) and not release else record.baseline
            if not self._is_proven(sample, seconds, ports_from):
                continue

            good = self.records.keep_version(spec, ports_from)
            if release and not is_released and release.target_instances and configuration < release.configuration:
                record = replace(record, release=replace(release, target=good))
            self.records.store(app.id, replace(record, last_good=good))
            return

    def survey_ports(self, app: RunSpec, samples: Samples) -> list[tuple[Instance, int]]:
        """Record on which ports the app's baseline listens. Return the instances and ports that have not answered."""
        unanswered = self._correct_guessed_target(app, samples)
        record = self.records.get(app.id)
        release, known = record.open_release, record.baseline
        if known is None:
            return []

        sample = [one for one in samples.get(known.configuration, ()) if not record.is_added_by_move(one)]
        # An instance that keeps crashing or is being killed may have a closed port without being a standby.
        steady = {one.id for one in sample if not (self.assessor.is_crashing(one) or self.assessor.is_leaving(one))}
        is_complete = len(steady) >= min(_SAMPLE_SIZE, release.target_instances if release else app.instances)
        ports, shared_ports = set(known.ports), set(known.shared_ports)

        for index in range(len(list_port_identities(sample[0].app)) if sample else 0):
            by_state = defaultdict(list)
            for instance in sample:
                if can_probe(instance, index):
                    by_state[self.ports.query_state(instance, index, repeats=release is not None)].append(instance)
            unanswered += [(instance, index) for instance in by_state[PortState.PENDING] + by_state[PortState.UNKNOWN]]
            if by_state[PortState.PENDING] or not by_state[PortState.OPEN]:
                continue

            closed = [instance for instance in by_state[PortState.CLOSED] if instance.id in steady]
            has_standby = any(self.clock.now() - instance.since >= LISTEN_SECONDS for instance in closed)
            if index in shared_ports:
                # A port stays shared if only the standbys have been stopped.
                has_standby = bool(closed) or not is_complete
            elif index in ports:
                has_standby &= self.assessor.get_seconds_connected() >= _INHERITED_KILL_SECONDS
            else:
                # An instance that was started clearly after those that listen may only need more time.
                latest_start = max(instance.since for instance in by_state[PortState.OPEN]) + _SAME_START_SECONDS
                has_standby |= any(instance.since <= latest_start for instance in closed)
            (shared_ports if has_standby else ports).add(index)
            (ports if has_standby else shared_ports).discard(index)

        known = replace(known, ports=tuple(sorted(ports)), shared_ports=tuple(sorted(shared_ports)))
        if release and release.target:
            record = replace(record, release=replace(release, target=known))
        if record.last_good and record.last_good.configuration == known.configuration:
            record = replace(record, last_good=known)
        self.records.store(app.id, record)
        return unanswered

    def _correct_guessed_target(self, app: RunSpec, samples: Samples) -> list[tuple[Instance, int]]:
        """Make the oldest version that listens the target of a release. Return the ports that have not answered.

        Without a good version, the first guess is the oldest running version, which may hang.
        """
        record = self.records.get(app.id)
        release, guess = record.open_release, record.baseline
        if record.last_good or not guess or guess.ports or guess.shared_ports:
            return []
        if release is None or release.state == ReleaseState.ROLLING_BACK:
            return []

        for configuration, sample in samples.items():
            if configuration == release.configuration and configuration != guess.configuration:
                continue
            ports = product(sample, range(len(list_port_identities(sample[0].app))))
            by_state = {self.ports.query_state(*port): port for port in ports}
            if PortState.OPEN in by_state:
                if configuration > guess.configuration:
                    self.records.change_release(app.id, target=self.records.keep_version(sample[0].app, None))
                break
            if PortState.PENDING in by_state:
                return [by_state[PortState.PENDING]]
        return []

    def _is_proven(self, sample: Sequence[Instance], seconds: float, ports_from: KnownVersion | None) -> bool:
        """Return whether all these instances work, one of them for `seconds`, and one listens on each shared port."""
        if None in map(self.assessor.measure_working_time, sample):
            return False
        for index in self.records.list_ports(sample[0].app, ports_from, shared=True):
            states = {self.ports.query_state(instance, index) for instance in sample}
            if states <= {PortState.CLOSED, PortState.PENDING}:
                return False
        return any(self.assessor.is_stable(instance, seconds) for instance in sample)
