"""Runs the startup check, which keeps the old instances of an app without checks until their replacements work.

Without a health check or a readiness check, Marathon counts an instance as ready as soon as its process runs. A
deployment that asks for a `StartupCheck` demands two more things:

- Each replacement must have opened the ports on which the old instances listen.
- While old instances are left, one replacement must have stayed up for `stable_seconds`.

The reconciler merely sees such an instance become ready later, so `upgradeStrategy` keeps its meaning. Only the request
for the check is stored. A new leader probes the remaining instances again.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.crashes import Crashes
from mesosctl.runtime.marathon.core.port_checks import LISTEN_SECONDS, PortChecks, can_probe, list_port_identities
from mesosctl.runtime.marathon.core.reconciler import DesiredState
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance
from mesosctl.runtime.marathon.core.unfinished_moves import UnfinishedMoves
from mesosctl.shared.marathon_model import Pod, RunSpec, config_version
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import PortState, find_successor_port
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.names import port_field

_SILENCE_SECONDS = 4.0
"""How long to wait for an answer from the port of an old instance. This allows for a second probe."""
_RECHECK_SECONDS = 4.0
"""The longest pause between two reviews. `PortChecks` stops probing a port that nobody asks about."""
_WARNING_SECONDS = 600.0
"""How long the warning about unanswered probes is shown."""
_TIMER_SLACK = 0.01
_SAMPLE_SIZE = 10
"""At most this many instances of each old configuration are probed."""


@dataclass(slots=True, kw_only=True)
class _Check:
    """The state of one app's startup check in one deployment."""

    desired: DesiredState
    began: float
    """When this leader began the check, on the monotonic clock."""
    samples: list[list[Instance]]
    """The old instances that show which ports are in use, with one list for each old configuration."""
    is_surveying: bool = True
    """Whether some of the `samples` have yet to answer."""
    required_ports: set[int] = field(default_factory=set)
    """The indexes, in the new definition, of the ports that each replacement must open."""
    broken_configurations: set[str] = field(default_factory=set)
    """The old configurations that have not opened a required port, such as that of a release that got stuck."""
    has_old: bool = True
    """Whether a working old instance is left."""
    is_stable: bool = False
    """Whether a replacement has stayed up for long enough."""
    listening: set[str] = field(default_factory=set)
    """The task ids of the replacements that no longer wait for a port."""
    refusals: dict[str, int] = field(default_factory=dict)
    """The index of a required port that refused its last answered probe, by the task id of the replacement."""
    timer: Timer | None = None

    def is_replacement(self, instance: Instance) -> bool:
        if self.desired.replace:
            return config_version(instance.app) == config_version(self.desired.app)
        return instance.created >= self.desired.since


class StartupChecks:
    """The startup checks of all apps and pods.

    `reconcile(app_id)` is called when an app should be reviewed again.
    """

    def __init__(self, clock: Clock, ports: PortChecks, crashes: Crashes, reconcile: Callable[[str], None]) -> None:
        self._clock = clock
        self._ports = ports
        self._crashes = crashes
        self._reconcile = reconcile
        self._checks: dict[str, _Check] = {}
        self._moves = UnfinishedMoves(ports)
        self._warnings: dict[str, AppWarning] = {}

    def __contains__(self, app_id: str) -> bool:
        return app_id in self._checks

    def review(self, desired: DesiredState, instances: Sequence[Instance], seconds_connected: float) -> None:
        """Begin, advance or end the app's check. Call this before the app is reconciled.

        `seconds_connected` is how long Marathon has been connected to the master.
        """
        self._moves.review(desired, filter(_is_running, instances))
        check = self._find_or_begin(desired, instances)
        if check is None:
            return

        running = list(filter(_is_running, instances))
        replacements = list(filter(check.is_replacement, running))
        old = [instance for instance in running if not check.is_replacement(instance)]
        check.has_old = not all(map(self._is_crashing, old))

        self._survey_old_ports(check, {instance.task_id for instance in old})
        if not check.is_surveying:
            self._probe_replacements(check, replacements)
        if old and check.required_ports and not desired.replace:
            self._moves.record(desired, check.required_ports)

        pause = _RECHECK_SECONDS
        if replacements and desired.startup_check and not check.is_stable:
            # A task may have ended while no status updates could arrive, so that time does not count.
            uptime = min(max(map(self._measure_uptime, replacements)), seconds_connected)
            seconds_left = desired.startup_check.stable_seconds - uptime
            check.is_stable = seconds_left <= 0
            if not check.is_stable:
                pause = min(pause, seconds_left + _TIMER_SLACK)
        check.timer = self._clock.after(pause, partial(self._reconcile, desired.app.id))

    def forget(self, app_id: str) -> None:
        """End the app's check, if it has one."""
        check = self._checks.pop(app_id, None)
        if check and check.timer:
            check.timer.cancel()

    def is_surveying(self, app_id: str) -> bool:
        """Return whether the app's old instances must stay, because their ports are still being probed."""
        return app_id in self._checks and self._checks[app_id].is_surveying

    def find_wait(self, instance: Instance) -> WaitsFor | None:
        """Return what a running instance has yet to do, or None if it has passed or is not being checked."""
        check = self._checks.get(instance.app_id)
        if check is None or not check.is_replacement(instance):
            return None
        if instance.task_id not in check.listening:
            return WaitsFor.PORT
        return WaitsFor.STABLE if check.has_old and not check.is_stable else None

    def is_withheld(self, instance: Instance) -> bool:
        """Return whether a running instance should leave the requests to the old instances for now.

        A replacement gets requests as soon as it listens. If they make it crash, the old instances are still there.
        """
        return self.find_wait(instance) is WaitsFor.PORT and self._checks[instance.app_id].has_old

    def is_broken(self, instance: Instance) -> bool:
        """Return whether an earlier release or a move left this instance, and it cannot be serving."""
        if self._moves.find_unopened_port(instance) is not None:
            return True
        check = self._checks.get(instance.app_id)
        return check is not None and config_version(instance.app) in check.broken_configurations

    def describe_closed_port(self, instances: Sequence[Instance]) -> Symptom | None:
        """Return a symptom for the oldest of these instances that refuses connections at a required port, or None."""
        for instance in sorted(instances, key=lambda instance: instance.since):
            check = self._checks.get(instance.app_id)
            if check and _is_running(instance) and instance.task_id in check.refusals:
                return self._ports.describe_unopened_port(instance, check.refusals[instance.task_id])
        return None

    def list_warnings(self, app_id: str) -> list[AppWarning]:
        """Return a warning if the app's latest check had to go on without an answer from a port."""
        return [self._warnings[app_id]] if app_id in self._warnings else []

    def warn_of_unopened_port(self, instances: Sequence[Instance]) -> list[AppWarning]:
        """Return a warning if an instance that a move has added does not listen, and no check waits for it."""
        for instance in filter(_is_running, instances):
            index = self._moves.find_unopened_port(instance)
            if index is not None and instance.agent and not self.find_wait(instance):
                port = port_field(instance.app, index)
                message = f"the instance that a drain added on {instance.agent.host} has not opened the port {port}"
                fix = "repair the app or that host, or cancel the drain with `mesosctl undrain HOST`"
                return [AppWarning(code=WarningCode.PORT_UNOPENED, message=message, fix=fix)]
        return []

    def _find_or_begin(self, desired: DesiredState, instances: Sequence[Instance]) -> _Check | None:
        """Return the check that belongs to the app's current deployment, or None if the app needs none."""
        app = desired.app
        check = self._checks.get(app.id)
        self.forget(app.id)
        if desired.startup_check is None or app.has_health_checks or app.readinessChecks or not desired.count:
            return None

        if check is None or check.desired.since != desired.since:
            check = _Check(desired=desired, began=self._clock.monotonic(), samples=[])
            old = [instance for instance in instances if _is_running(instance) and not check.is_replacement(instance)]
            if not old:
                return None
            # An instance in a crash loop is often still starting, so its ports would look unused.
            working = [instance for instance in old if not (self._is_crashing(instance) or self.is_broken(instance))]
            check.samples = _draw_samples(working)
            self._warnings.pop(app.id, None)

        self._checks[app.id] = check
        return check

    def _survey_old_ports(self, check: _Check, old_task_ids: set[str]) -> None:
        """Probe the old instances to find the required ports.

        A port is required if all instances of an old configuration listen on it. If only some do, the others are
        standbys, and a replacement could not open the port before the active instance has stopped.
        """
        samples = [[instance for instance in sample if instance.task_id in old_task_ids] for sample in check.samples]
        # An old instance may still be starting, so the probes continue. But once an old instance has stopped, a standby
        # may take over, and its port must not become required.
        if not check.is_surveying and samples != check.samples:
            check.samples = []
            return

        check.samples = list(filter(None, samples))
        ports = [port for sample in check.samples for port in self._probe_sample(sample, check.desired.app)]
        answers = {state for _, _, states in ports for state in states}
        may_still_answer = self._clock.monotonic() - check.began < _SILENCE_SECONDS
        if check.is_surveying and may_still_answer and answers & {PortState.PENDING, PortState.UNKNOWN}:
            return

        required = set()
        for instance, index, states in ports:
            if PortState.OPEN in states and PortState.CLOSED not in states:
                required.add(index)
            elif check.is_surveying and states.isdisjoint({PortState.OPEN, PortState.CLOSED}):
                self._warn_of_silence(check, instance, index)

        if not required <= check.required_ports:
            check.required_ports |= required
            check.listening.clear()
        check.broken_configurations = {
            config_version(instance.app)
            for instance, index, states in ports
            if index in check.required_ports and states == {PortState.CLOSED}
        }
        check.is_surveying = False

    def _probe_sample(self, sample: list[Instance], new: RunSpec) -> Iterator[tuple[Instance, int, set[PortState]]]:
        """Yield an entry for each port of an old configuration that the definition `new` still has.

        The entry has one of the instances, the port's index in `new`, and the port's states on all of them.
        """
        before, after = list_port_identities(sample[0].app), list_port_identities(new)
        for port in before:
            successor = find_successor_port(port, before, after)
            if successor and can_probe(sample[0], port.index):
                yield sample[0], successor.index, {self._ports.query_state(old, port.index) for old in sample}

    def _probe_replacements(self, check: _Check, replacements: Sequence[Instance]) -> None:
        """Record which replacements have opened the required ports, and which of them refuse connections."""
        waiting = [instance for instance in replacements if instance.task_id not in check.listening]
        earlier_refusals, check.refusals = check.refusals, {}

        for instance in waiting:
            indexes = (index for index in sorted(check.required_ports) if can_probe(instance, index))
            states = {index: self._ports.query_state(instance, index) for index in indexes}
            unopened = [index for index, state in states.items() if state is not PortState.OPEN]
            # A port that has refused a connection is within reach, so a later timeout does not excuse it.
            refused_before = earlier_refusals.get(instance.task_id)
            refusing = [index for index in unopened if states[index] is PortState.CLOSED or index == refused_before]
            has_had_its_time = self._measure_uptime(instance) >= LISTEN_SECONDS

            if refusing:
                check.refusals[instance.task_id] = refusing[0]
            elif not unopened:
                check.listening.add(instance.task_id)
            elif has_had_its_time and PortState.PENDING not in states.values():
                self._warn_of_silence(check, instance, unopened[0])
                check.listening.add(instance.task_id)

    def _warn_of_silence(self, check: _Check, instance: Instance, index: int) -> None:
        assert instance.agent
        app = check.desired.app
        warning = self._warnings[app.id] = AppWarning(
            code=WarningCode.PORT_UNANSWERED,
            message=f"Marathon got no answer from the port {port_field(app, index)} on {instance.agent.host}, "
            "so it could not check that the new instances accept connections",
            fix="let Marathon's hosts reach the tasks' ports, or add a health check that the agent runs, "
            + ("in the container's healthCheck" if isinstance(app, Pod) else "such as MESOS_TCP"),
        )

        def expire() -> None:
            if self._warnings.get(app.id) is warning:
                del self._warnings[app.id]

        self._clock.after(_WARNING_SECONDS, expire)

    def _is_crashing(self, instance: Instance) -> bool:
        """Return whether the instance keeps crashing soon after its start, so that it is not worth keeping."""
        series = self._crashes.find_ongoing_series(instance, instance.app, healthy=None)
        return series is not None and series.lasted < LISTEN_SECONDS

    def _measure_uptime(self, instance: Instance) -> float:
        return max(0.0, self._clock.now() - instance.since)


def _is_running(instance: Instance) -> bool:
    return instance.condition is Condition.RUNNING and instance.goal is Goal.RUNNING


def _draw_samples(instances: Sequence[Instance]) -> list[list[Instance]]:
    """Return the oldest instances of each configuration, which have had the most time to open their ports."""
    by_configuration: dict[str, list[Instance]] = defaultdict(list)
    for instance in sorted(instances, key=lambda instance: instance.since):
        by_configuration[config_version(instance.app)].append(instance)
    return [group[:_SAMPLE_SIZE] for group in by_configuration.values()]
