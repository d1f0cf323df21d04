"""Runs the health checks and readiness checks of Marathon's instances, and keeps their results.

Marathon runs HTTP, HTTPS and TCP health checks itself, by sending a *probe* (a single request) to the task at each
interval. Agents run the other kinds of health check, report the results in status updates, and kill their unhealthy
tasks themselves. A check that Marathon runs on a task is in one of these states:

    unprobed   no probe has finished since this Marathon became the leader
    excused    every probe so far has failed, but within the grace period; the failure is only shown in the API
    alive      the last probe passed; the first probe that passes ends the grace period
    failing    the last probe failed

An instance is unhealthy if any check is failing, and healthy if all checks are alive. Otherwise its health is unknown.

A *strike* is a failed probe that is blamed on the task. After `maxConsecutiveFailures` strikes in a row, the task is
killed, unless that limit is 0. A bad HTTP response is always a strike. If a probe gets no connection, the network may
be at fault instead. Such a failure is a strike only if Marathon can reach the task's host.

Invariants:

- A health check has either one timer or one probe under way, so a task that hangs cannot make probes pile up.
- Results belong to a task, so an instance's next task inherits neither health nor failures.
- Results are not stored. Under a new leader, each check is unprobed again. A rolling upgrade does not count an old
  instance as working while any of its checks is unprobed. The upgrade may therefore wait for the first probes.

A readiness check starts the first time that `ReadinessChecks.ready` is called for a task, and is repeated until it has
passed once. A readiness check never kills a task.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

import msgspec

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core import events
from mesosctl.runtime.marathon.core.effects import MarathonEffects, Probe, ProbeResult, Purpose
from mesosctl.runtime.marathon.core.host_sight import HostReachability
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.structs import Condition, HealthResult, Instance, InstanceTask, ReadinessResult
from mesosctl.runtime.marathon.core.task_info import is_run_by_agent
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.marathon_model import AppHealthCheck, Pod, PortMapping
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.declared_times import compute_recovery_seconds

_FIRST_PROBE_DELAY_SECONDS = 5.0
"""The delay before the first health check of a running task, unless the check's interval is shorter."""
_STRIKES_BEYOND_DOUBT = 2
"""After this many strikes, `may_serve` blames a failed connection on the task, and no longer on the network.

A single strike can be a mistake. The network may have been down during the probe, and may have recovered just before
Marathon tested whether the host is reachable.
"""
_MAX_ERROR_CHARACTERS = 300
"""How much of an error message is kept."""
_replace = msgspec.structs.replace


class _Watch:
    """The state of one task's health checks. A check's `number` is its index in the app's `healthChecks`."""

    def __init__(self, check_count: int, started: float) -> None:
        self.started = started
        """When the task started, on the monotonic clock."""
        self.results: list[HealthResult | None] = [None] * check_count
        self.excused: dict[int, HealthResult] = {}
        """The last failure of each check that is in its grace period. The API shows these failures, but they do not
        affect the task's health.
        """
        self.unprobed: set[int] = set()
        """The checks that Marathon runs itself, and whose first probe has not finished yet."""
        self.unconnected: set[int] = set()
        """Checks whose last probe got no connection."""
        self.statuses: dict[int, int | None] = {}
        """The HTTP status of each check's last probe."""
        self.strikes: dict[int, int] = {}
        """For each failing check, its number of strikes in a row.

        The count is set to -1 when the host is found to be unreachable. The next failed probe is then forgiven too,
        because that probe may have been sent before the network recovered.
        """
        self.timers: dict[int, Timer] = {}


@dataclass(eq=False, repr=False)
class HealthChecks:
    """Tracks the health of all instances, and sends the probes of the checks that Marathon runs itself.

    - `_reachability` tests whether Marathon can reach a host.
    - `_failed(instance, reason)` is called when an instance must be killed.
    - `_changed(app_id)` is called when the health of one of the app's instances has changed.
    """

    _clock: Clock
    _effects: MarathonEffects
    _instances: Instances
    _reachability: HostReachability
    _failed: Callable[[Instance, str], None]
    _changed: Callable[[str], None]
    _watched: dict[str, _Watch] = field(default_factory=dict)
    """The state of each task's checks, by task id."""
    _once_healthy: set[str] = field(default_factory=set)
    _failing_since: dict[str, float] = field(default_factory=dict)
    """When each unhealthy task began to fail, on the monotonic clock."""

    def results(self, instance: Instance) -> tuple[HealthResult | None, ...]:
        """Return the latest result of each of the instance's checks, with None for a check that has no result yet."""
        watch = self._watched.get(instance.task_id)
        return tuple(watch.results) if watch else (None,) * len(instance.app.healthChecks)

    def get_results_for_api(self, instance: Instance) -> tuple[HealthResult | None, ...]:
        """Return the results that the API shows. Unlike `results`, they include failures in the grace period."""
        watch = self._watched.get(instance.task_id)
        if watch is None or not watch.excused:
            return self.results(instance)
        return tuple(result or watch.excused.get(number) for number, result in enumerate(watch.results))

    def healthy(self, instance: Instance) -> bool | None:
        """Return whether the instance passes all its checks, or None if that is unknown or it has no checks."""
        if isinstance(instance.app, Pod):
            return _compute_pod_health(instance)
        results = self.results(instance)
        if any(result is not None and not result.alive for result in results):
            return False
        return True if results and None not in results else None

    def has_been_healthy(self, instance: Instance) -> bool:
        return instance.task_id in self._once_healthy

    def assume_earlier_health(self, instance: Instance) -> None:
        """Give a task the benefit of the doubt, because the previous leader's results are lost."""
        self._once_healthy.add(instance.task_id)

    def measure_failing_time(self, instance: Instance) -> float:
        """Return for how many seconds the instance has been unhealthy without a break."""
        now = self._clock.monotonic()
        return now - self._failing_since.get(instance.task_id, now)

    def has_failures_left(self, instance: Instance) -> bool:
        return self.measure_failing_time(instance) < compute_recovery_seconds(instance.app)

    def _note_health(self, instance: Instance) -> None:
        healthy = self.healthy(instance)
        if healthy:
            self._once_healthy.add(instance.task_id)
            self._failing_since.pop(instance.task_id, None)
        elif healthy is False:
            self._failing_since.setdefault(instance.task_id, self._clock.monotonic())

    def may_serve(self, instance: Instance, *, is_inherited: bool) -> bool:
        """Return whether the instance is probably still working, although Marathon may be unable to reach it.

        The load balancer and DNS send traffic to such an instance if the app has no better instance. Each check must be
        alive, with one exception: a check that has passed before may now fail for lack of a connection. This exception
        ends when the check has `_STRIKES_BEYOND_DOUBT` strikes.

        `is_inherited` means that an earlier leader launched the instance. That leader's results are lost, so the checks
        are assumed to have passed before.
        """
        if not instance.app.has_health_checks:
            return True
        if isinstance(instance.app, Pod):
            return bool(_compute_pod_health(instance))

        watch = self._watched.get(instance.task_id)
        if watch is None:
            status = instance.task.status if instance.task else None
            return is_inherited and not (status and status.healthy is False)

        for number, result in enumerate(watch.results):
            if result and result.alive:
                continue

            has_passed = result is not None and result.last_success is not None
            if not has_passed and not is_inherited:
                return False

            has_failed = result is not None or number in watch.excused
            may_be_network = number in watch.unconnected and watch.strikes.get(number, 0) < _STRIKES_BEYOND_DOUBT
            if has_failed and not may_be_network:
                return False
        return True

    def last_error(self, instance: Instance) -> str:
        """Return why an instance that is not healthy has failed its check, or "" if no cause was reported."""
        causes = [result.last_failure_cause for result in self.results(instance) if result and not result.alive]
        causes += [task.status.message for task in instance.tasks if task.status and _is_failed_check(task.status)]
        if watch := self._watched.get(instance.task_id):
            causes += [result.last_failure_cause for result in watch.excused.values()]
        first_cause = next(filter(None, causes), "")
        return " ".join(first_cause[:_MAX_ERROR_CHARACTERS].split())

    def warn_of_redirect(self, instances: Sequence[Instance]) -> list[AppWarning]:
        """Return one warning if a health check of these instances passes with a redirect."""
        for instance in instances:
            watch = self._watched.get(instance.task_id)
            is_redirected = watch and any(status in range(300, 400) for status in watch.statuses.values())
            if is_redirected or any(task.status and _is_redirected_check(task.status) for task in instance.tasks):
                message = "its health check gets only a redirect, and so would also pass for a broken version"
                fix = "check a path that answers with 200, for example one that is exempt from the redirect to HTTPS"
                return [AppWarning(code=WarningCode.CHECK_REDIRECTED, message=message, fix=fix)]
        return []

    def has_probed_all_checks(self, instance: Instance) -> bool:
        """Return whether each check that Marathon runs on the instance has finished a probe, with any outcome."""
        if not instance.app.healthChecks:
            return True
        watch = self._watched.get(instance.task_id)
        return watch is not None and not watch.unprobed

    def watch(self, instance: Instance) -> None:
        """Start the health checks of a running instance, unless they have been started already."""
        if not instance.app.healthChecks or instance.task_id in self._watched:
            return

        # All times count from the task's start. So a new leader probes an older task at once, and does not restart its
        # grace period.
        age = self.measure_run_time(instance)
        started = self._clock.monotonic() - age
        watch = self._watched[instance.task_id] = _Watch(len(instance.app.healthChecks), started)
        for number, check in enumerate(instance.app.healthChecks):
            if not is_run_by_agent(check):
                watch.unprobed.add(number)
                # The first probe ignores the check's `delaySeconds`. As in Mesosphere's Marathon, that field applies
                # only to the checks that agents run.
                first_delay = min(check.intervalSeconds, _FIRST_PROBE_DELAY_SECONDS)
                self._schedule_probe(watch, instance.task_id, number, max(0.0, first_delay - age))

    def record_agent_result(self, instance: Instance, status: TaskStatus) -> None:
        """Record the result of the check that the agent runs, if the status update contains a result."""
        watch = self._watched.get(instance.task_id)
        number = next((n for n, check in enumerate(instance.app.healthChecks) if is_run_by_agent(check)), None)
        if watch and number is not None and status.healthy is not None:
            # The agent applies the grace period and the limit of failures, so neither is applied again here.
            self._record_result(instance, watch, number, status.healthy, status.message or "")
        elif isinstance(instance.app, Pod):
            self._note_health(instance)

    def forget(self, task_id: str) -> None:
        """Stop the checks of a task that has ended, and drop their results."""
        self._once_healthy.discard(task_id)
        self._failing_since.pop(task_id, None)
        if watch := self._watched.pop(task_id, None):
            for timer in watch.timers.values():
                timer.cancel()

    def handle_probe_result(self, probe: Probe, result: ProbeResult) -> None:
        """Process the result of a health probe, and schedule the next probe.

        A failure within the grace period is only noted for display. A later failure is recorded and published, and may
        lead to the kill of the task.
        """
        instance = self._instances.find_by_task(probe.task_id)
        watch = self._watched.get(probe.task_id)
        # The task may have ended while the probe was under way.
        if instance is None or instance.task is None or watch is None:
            return

        check = instance.app.healthChecks[probe.number]
        # Schedule the next probe and mark the check as probed before any of the returns below. Otherwise the check
        # would never be probed again, and an upgrade would keep waiting for its first probe.
        self._schedule_probe(watch, probe.task_id, probe.number, check.intervalSeconds)
        self._mark_probed(instance, watch, probe.number)

        alive = _has_probe_passed(check, result)
        # Ignore a 1xx response if the check asks for that (`alive` is None). Also ignore a failed connection if the
        # agent was lost while the probe was under way, because that failure says nothing about the task.
        if alive is None or (not result.connected and instance.condition.unreachable):
            return
        if result.connected:
            watch.unconnected.discard(probe.number)
            self._reachability.note_answer(instance)
        else:
            watch.unconnected.add(probe.number)

        cause, watch.statuses[probe.number] = _describe_failure(result), result.status
        # Failures in the grace period do not count. Otherwise a task that starts slowly would always be killed before
        # it could become healthy.
        if not alive and self._is_in_grace_period(watch, check, watch.results[probe.number]):
            now = self._clock.now()
            watch.excused[probe.number] = HealthResult(alive=False, last_failure=now, last_failure_cause=cause)
            return
        self._record_result(instance, watch, probe.number, alive, cause)
        if alive:
            watch.strikes.pop(probe.number, None)
            return

        self._publish(events.failed_health_check(instance, check))
        count_strike = partial(self._count_strike, probe, watch.results[probe.number])
        if result.connected:
            count_strike(is_host_reachable=True)
        else:
            # Test whether Marathon can reach the host at all. `count_strike` is later called with the result.
            self._reachability.check(instance, count_strike)

    def measure_run_time(self, instance: Instance) -> float:
        """Return for how many seconds the instance's task has been running.

        The start time comes from the agent, whose clock may be wrong. So the result is capped at the time since
        Marathon launched the task.
        """
        assert instance.task is not None
        seconds_since_launch = self._instances.age(instance.task)
        started_at = instance.task.started_at
        return (
            seconds_since_launch
            if started_at is None
            else min(seconds_since_launch, max(0.0, self._clock.now() - started_at))
        )

    def _schedule_probe(self, watch: _Watch, task_id: str, number: int, seconds: float) -> None:
        watch.timers[number] = self._clock.after(seconds, lambda: self._send_probe(task_id, number))

    def _send_probe(self, task_id: str, number: int) -> None:
        """Send the probe of one check, or postpone it if the task cannot be probed now."""
        instance = self._instances.find_by_task(task_id)
        watch = self._watched.get(task_id)
        if instance is None or watch is None:
            return

        check = instance.app.healthChecks[number]
        target = _find_check_address(instance, check)
        if target is None:
            # Without an address no probe can be sent, so an upgrade must not wait for the first probe.
            self._mark_probed(instance, watch, number)
        # Do not probe an unreachable task. The failures would kill it sooner than its `unreachableStrategy` allows.
        if target is None or instance.condition is not Condition.RUNNING:
            self._schedule_probe(watch, task_id, number, max(1, check.intervalSeconds))
            return

        host, port = target
        probe = Probe(
            purpose=Purpose.HEALTH,
            task_id=task_id,
            number=number,
            protocol=check.protocol,
            host=host,
            port=port,
            path=check.path or "/",
            timeout=float(check.timeoutSeconds),
            host_name=check.host,
            app_id=instance.app_id,
        )
        self._effects.probe(probe)

    def _is_in_grace_period(self, watch: _Watch, check: AppHealthCheck, last: HealthResult | None) -> bool:
        """Return whether a failure is excused because the check has never passed and its grace period is not over."""
        has_never_passed = last is None or last.first_success is None
        return has_never_passed and self._clock.monotonic() < watch.started + check.gracePeriodSeconds

    def _mark_probed(self, instance: Instance, watch: _Watch, number: int) -> None:
        """Note that a check is no longer unprobed. Report the app as changed, because an upgrade may wait for this."""
        if number in watch.unprobed:
            watch.unprobed.remove(number)
            self._changed(instance.app_id)

    def _record_result(self, instance: Instance, watch: _Watch, number: int, alive: bool, cause: str) -> None:
        """Update the result of one check, and publish events if the health of the check or the instance has changed.

        The `changed` callback makes Marathon examine the whole app again. So it is called only when the instance's
        health changes, and not after every probe.
        """
        now = self._clock.now()
        health_before = self.healthy(instance)
        previous_result = watch.results[number] or HealthResult(alive=False)
        was_alive = watch.results[number] is not None and previous_result.alive

        if alive:
            first_success = now if previous_result.first_success is None else previous_result.first_success
            new_result = _replace(
                previous_result, alive=True, consecutive_failures=0, first_success=first_success, last_success=now
            )
        else:
            failures = previous_result.consecutive_failures + 1
            new_result = _replace(
                previous_result, alive=False, consecutive_failures=failures, last_failure=now, last_failure_cause=cause
            )
        is_first_result = watch.results[number] is None
        watch.results[number] = new_result
        self._note_health(instance)

        if is_first_result or was_alive != alive:
            self._publish(events.health_status_changed(instance, alive))
        health_after = self.healthy(instance)
        if health_after != health_before:
            self._publish(events.instance_health_changed(instance, health_after))
            self._changed(instance.app_id)

    def _count_strike(self, probe: Probe, failure: HealthResult | None, is_host_reachable: bool) -> None:
        """Count a failed probe as a strike, unless the network explains it. Kill the task after too many strikes.

        `failure` is the check's result as it was recorded for this probe. `is_host_reachable` tells whether Marathon
        could reach the task's host.
        """
        instance = self._instances.find_by_task(probe.task_id)
        watch = self._watched.get(probe.task_id)
        # While the host was being tested, the task may have ended, or passed a later probe.
        if instance is None or watch is None:
            return
        latest = watch.results[probe.number]
        if latest is None or latest.alive:
            return

        if not is_host_reachable:
            # The next failure does not count either: its probe may have been sent before the network recovered.
            watch.strikes[probe.number] = -1
            return
        is_superseded = latest is not failure
        if is_superseded or instance.condition.unreachable:
            return

        strikes = watch.strikes[probe.number] = watch.strikes.get(probe.number, 0) + 1
        # With this strike `may_serve` becomes false, so Marathon must look at the app again.
        if strikes == _STRIKES_BEYOND_DOUBT:
            self._changed(instance.app_id)
        max_failures = instance.app.healthChecks[probe.number].maxConsecutiveFailures
        if max_failures and strikes >= max_failures:
            self._failed(instance, latest.last_failure_cause or "failed health checks")

    def _publish(self, event: events.Event) -> None:
        self._effects.publish(events.add_timestamp(event, self._clock.now()))


def _is_failed_check(status: TaskStatus) -> bool:
    """Return whether a status reports that the agent's health check has failed.

    During the grace period, the agent reports a failure with `healthy` unset.
    """
    is_about_health = status.reason is TaskStatus.Reason.REASON_TASK_HEALTH_CHECK_STATUS_UPDATED
    return status.healthy is False or (status.healthy is None and is_about_health)


def _is_redirected_check(status: TaskStatus) -> bool:
    """Return whether a status reports that the agent's health check has passed with a redirect."""
    is_about_health = status.reason is TaskStatus.Reason.REASON_TASK_HEALTH_CHECK_STATUS_UPDATED
    return bool(is_about_health and status.healthy and status.message)


def _describe_failure(result: ProbeResult) -> str:
    return result.cause or (f"HTTP status {result.status}" if result.status is not None else "no answer")


def _compute_pod_health(instance: Instance) -> bool | None:
    """Return whether all of a pod's containers with a health check are healthy, or None if that is unknown."""
    assert isinstance(instance.app, Pod)
    checked = {container.name for container in instance.app.containers if container.healthCheck}
    reported = [_get_container_health(task) for task in instance.tasks if task.container in checked]
    if False in reported:
        return False
    return True if reported and None not in reported else None


def _get_container_health(task: InstanceTask) -> bool | None:
    """Return the health that the agent last reported for a pod's container. A finished container counts as healthy."""
    if task.condition is Condition.FINISHED:
        return True
    return task.status.healthy if task.status else None


def _has_probe_passed(check: AppHealthCheck, result: ProbeResult) -> bool | None:
    """Return whether a probe has passed, or None for a 1xx status if the check asks to ignore those."""
    if check.protocol == "TCP":
        return result.connected
    if not result.connected or result.status is None:
        return False
    if check.ignoreHttp1xx and 100 <= result.status < 200:
        return None
    return 200 <= result.status < 400


# Readiness checks.


class ReadinessChecks:
    """Runs the readiness checks, which tell a deployment when a new instance can take requests.

    `changed` is called with the id of an app when one of its instances has passed a check.
    """

    def __init__(
        self, clock: Clock, effects: MarathonEffects, instances: Instances, changed: Callable[[str], None]
    ) -> None:
        self._clock = clock
        self._effects = effects
        self._instances = instances
        self._changed = changed
        self._results: dict[tuple[str, int], ReadinessResult] = {}
        """The latest result of each check, by task id and index of the check."""
        self._keys_by_app: dict[str, dict[tuple[str, int], None]] = {}
        """The keys of `_results` for each app id. The inner dict serves as an ordered set."""
        self._timers: dict[tuple[str, int], Timer] = {}

    def ready(self, instance: Instance) -> bool:
        """Return whether the instance has passed all its readiness checks, and start any check that has not begun."""
        ready = True
        for number, check in enumerate(instance.app.readinessChecks):
            key = (instance.task_id, number)
            if key not in self._results:
                self._results[key] = ReadinessResult(instance.app_id, check.name, instance.task_id, ready=False)
                self._keys_by_app.setdefault(instance.app_id, {})[key] = None
                self._timers[key] = self._clock.after(0, partial(self._send_probe, key))
            ready = ready and self._results[key].ready
        return ready

    def has_passed(self, instance: Instance) -> bool:
        """Return whether the instance has passed all its readiness checks. Unlike `ready`, this starts no checks."""
        keys = ((instance.task_id, number) for number in range(len(instance.app.readinessChecks)))
        return all(key in self._results and self._results[key].ready for key in keys)

    def last_error(self, instance: Instance) -> str:
        """Return which readiness check the instance has failed and why, or "" if there is no failure yet."""
        results = (self._results.get((instance.task_id, number)) for number in range(len(instance.app.readinessChecks)))
        return next((f"{result.name} fails: {result.cause}" for result in results if result and result.cause), "")

    def results(self, app_id: str) -> tuple[ReadinessResult, ...]:
        return tuple(self._results[key] for key in self._keys_by_app.get(app_id, ()))

    def forget(self, instance: Instance) -> None:
        """Stop the checks of an instance whose task has ended, and drop their results."""
        for number in range(len(instance.app.readinessChecks)):
            key = (instance.task_id, number)
            if self._results.pop(key, None):
                self._timers.pop(key).cancel()
                keys = self._keys_by_app[instance.app_id]
                del keys[key]
                if not keys:
                    del self._keys_by_app[instance.app_id]

    def handle_probe_result(self, probe: Probe, result: ProbeResult) -> None:
        """Record the result of a readiness probe. Report a pass, or schedule another probe after a failure."""
        instance = self._instances.find_by_task(probe.task_id)
        key = (probe.task_id, probe.number)
        if instance is None or key not in self._results:
            return

        check = instance.app.readinessChecks[probe.number]
        # The API shows the response only if the check asks for that. Otherwise an empty result stands in for it.
        preserved_response = result if check.preserveLastResponse else ProbeResult(connected=False)
        ready = result.status in check.httpStatusCodesForReady
        self._results[key] = ReadinessResult(
            app=instance.app_id,
            name=check.name,
            task_id=probe.task_id,
            ready=ready,
            status=preserved_response.status,
            content_type=preserved_response.content_type,
            body=preserved_response.body,
            cause="" if ready else " ".join(_describe_failure(result)[:_MAX_ERROR_CHARACTERS].split()),
        )

        if ready:
            self._changed(instance.app_id)
        else:
            self._timers[key] = self._clock.after(check.intervalSeconds, lambda: self._send_probe(key))

    def _send_probe(self, key: tuple[str, int]) -> None:
        """Send the probe of one readiness check, or postpone it if the task cannot be probed now.

        `key` is the task's id and the index of the check.
        """
        task_id, number = key
        instance = self._instances.find_by_task(task_id)
        if instance is None:
            return

        check = instance.app.readinessChecks[number]
        index = next((n for n, port in enumerate(instance.app.ports) if port.name == check.portName), None)
        target = _find_port_address(instance, index) if index is not None else None
        if target is None or instance.condition is not Condition.RUNNING:
            self._timers[key] = self._clock.after(check.intervalSeconds, lambda: self._send_probe(key))
            return

        host, port_number = target
        probe = Probe(
            purpose=Purpose.READINESS,
            task_id=task_id,
            number=number,
            protocol=check.protocol,
            host=host,
            port=port_number,
            path=check.path,
            timeout=float(check.timeoutSeconds),
            host_name=check.host,
            app_id=instance.app_id,
        )
        self._effects.probe(probe)


# Addresses.


def _find_check_address(instance: Instance, check: AppHealthCheck) -> tuple[str, int] | None:
    """Return the host and port that a health check must probe, or None if they are not known."""
    if instance.agent is None or instance.task is None:
        return None
    if check.port is not None and instance.app.networks[0].mode == "container":
        addresses = instance.task.addresses
        return (addresses[0], check.port) if addresses else None
    if check.port is not None:
        # Prefer the agent's IP address. If Marathon could not resolve its host name, healthy tasks would be killed.
        return instance.agent.address or instance.agent.host, check.port
    return _find_port_address(instance, check.portIndex or 0)


def _find_port_address(instance: Instance, index: int) -> tuple[str, int] | None:
    """Return the host and port at which one of the instance's ports is reached, or None if they are not known.

    If the port is mapped to the host, these are the agent's address and the host port. Otherwise they are the
    container's own address and port.
    """
    if instance.agent is None or instance.task is None or index >= len(instance.app.ports):
        return None

    port = instance.task.ports[index]
    if port is not None:
        return instance.agent.address or instance.agent.host, port

    port_definition = instance.app.ports[index]
    addresses = instance.task.addresses
    if isinstance(port_definition, PortMapping) and addresses:
        return addresses[0], port_definition.containerPort
    return None
