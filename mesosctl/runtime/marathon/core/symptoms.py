"""Collects the *symptoms* of an app: signs that its current configuration does not work.

The symptoms are crashes, health or readiness checks that have not passed, instances that cannot be placed, and URLs
that the ingress (the load balancer) does not serve. Each symptom has a reason, a duration and often a suggested fix,
and is shown in the app's status.

This module only measures. `find_release_failure` in `shared/marathon_model` decides when a symptom has lasted so long
that a deployment has failed.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.deployments import AppTurn
from mesosctl.runtime.marathon.core.health_checks import HealthChecks, ReadinessChecks
from mesosctl.runtime.marathon.core.history import list_task_places
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.obstacles import Obstacle
from mesosctl.runtime.marathon.core.structs import Condition, CrashKind, Deployment, Goal, Instance
from mesosctl.runtime.marathon.core.task_info import is_run_by_agent
from mesosctl.shared.marathon_model import AppHealthCheck, Pod, RunSpec, config_version, parse_version
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, FailingInstances, Symptom, SymptomKind
from mesosctl.shared.marathon_model.answers.release import LISTEN_SECONDS, MAX_STABLE_SECONDS
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlReason, UrlState
from mesosctl.shared.marathon_model.declared_times import compute_recovery_seconds, list_health_checks
from mesosctl.shared.marathon_model.pod import PodHealthCheck

_TRANSIENT_CONDITIONS = (Condition.PROVISIONED, Condition.STAGING, Condition.STARTING, Condition.KILLING)
"""The conditions of an instance that is starting or stopping."""
_FIXES: dict[str, str] = {
    UrlReason.PORT_IN_USE: "stop that program, or choose another port",
    UrlReason.PORT_NOT_ALLOWED: "choose another port, or add it to ingress.service_ports in the inventory",
    UrlReason.NO_HTTPS: "remove the label, or set ingress.acme or ingress.certificates in the inventory",
    UrlReason.TASKS_UNREACHABLE: (
        "the app must listen on all addresses, at $PORT0 or its containerPort; for HTTP, without TLS and in the "
        "protocol of HAPROXY_n_BACKEND_PROTOCOL. If it starts slowly, add a health check"
    ),
}
"""The suggested fix for each reason why a URL is not served."""
_PUBLIC_NAME_ADVICE = "if it accepts only its public name, set that as the check's host"
"""Advice for an app that rejects a health check's request because the Host header has an IP address."""
_SLOW_START_ADVICE = "if it needs longer to start, set gracePeriodSeconds in its health check"


@dataclass(eq=False, repr=False)
class Symptoms:
    """Measures the symptoms of apps.

    The callback `_definition` returns the definition that an instance would run next. `_lingering` has the apps whose
    old instances are about to stop after a switch of routes.
    """

    _clock: Clock
    _instances: Instances
    _health: HealthChecks
    _definition: Callable[[Instance], RunSpec]
    _assessor: Assessor
    _lingering: Collection[str]

    def __post_init__(self) -> None:
        self._leading_since = self._clock.monotonic()
        self._standstills: dict[str, float] = {}
        """A cache of each deployment's standstill, the seconds for which it has made no progress, by the deployment's
        id.

        The cache is valid for one second. Without the cache, measuring each app of a deployment would examine all the
        other apps again.
        """
        self._cached_in_second = 0

    def measure(
        self, app: RunSpec, diagnosis: Diagnosis, obstacle: Obstacle | None, turn: AppTurn | None, *, connected: bool
    ) -> tuple[Symptom, ...]:
        """Return the symptoms of the app's current configuration.

        `diagnosis` supplies the app's crashes and the states of its URLs. `obstacle` is the reason why instances cannot
        be placed, or None. `connected` tells whether Marathon is connected to a master.

        `turn` is the app's place in a running deployment, or None if no deployment includes the app. `turn.waits_for`
        lists the apps that must be deployed first.
        """
        if turn and turn.waits_for:
            # The deployment has not reached this app, so its instances still run the old configuration.
            return ()

        symptoms: list[Symptom] = []
        # Crashes of an older configuration do not count.
        if diagnosis.failing and diagnosis.failing.current:
            symptoms.append(_make_crash_symptom(diagnosis.failing, diagnosis.cause))
        if not connected:
            # Without a master nothing can be placed, and the results of the agents' checks do not arrive.
            return tuple(symptoms)

        running = [
            instance
            for instance in self._instances.list_by_app(app.id)
            if instance.condition is Condition.RUNNING
            and instance.goal is Goal.RUNNING
            and config_version(instance.app) == config_version(app)
        ]
        symptoms += self._measure_health(app, running, turn)
        if obstacle:
            symptoms += self._measure_placement(app, obstacle, turn)
        if running and (url := find_unserved_url(diagnosis.urls)):
            symptoms.append(self._make_unserved_symptom(app, url, running))
        return tuple(symptoms)

    def _measure_health(self, app: RunSpec, running: Sequence[Instance], turn: AppTurn | None) -> Iterator[Symptom]:
        """Yield a symptom if a running instance has not passed its health checks yet, or is failing them.

        The symptom describes the instance that has gone longest without being healthy. The symptom's `start_seconds` is
        how long the app may take to start.
        """
        has_health_checks = app.has_health_checks
        not_healthy = [instance for instance in running if has_health_checks and not self._health.healthy(instance)]
        if not not_healthy:
            return

        instance = max(not_healthy, key=self._measure_time_not_healthy)
        assert instance.agent
        # Do not count the time before this Marathon server became the leader, because it has no check results from that
        # time.
        lasted = min(self._measure_time_not_healthy(instance), self._clock.monotonic() - self._leading_since)
        # Do not count the time before the deployment began either. A deployment's version is its start time.
        if turn:
            lasted = min(lasted, self._clock.now() - parse_version(turn.deployment.version))

        has_failed = self._health.healthy(instance) is False
        reason = "the health check fails" if has_failed else "no health check has passed"
        reason += f" on {instance.agent.host}"
        if error := self._assessor.crashes.find_health_error(instance):
            reason += f": {error}"

        checks = list_health_checks(app)
        start_seconds = max(map(_compute_start_allowance, checks))
        if has_failed and self._health.has_been_healthy(instance):
            start_seconds = max(start_seconds, compute_recovery_seconds(app))

        # The log of a task that has only just been restarted would show nothing.
        failed_start = self._assessor.crashes.find_failed_start(instance)
        place = failed_start.task if failed_start else next(iter(list_task_places(instance)))
        yield Symptom(
            kind=SymptomKind.HEALTH_CHECK,
            reason=reason,
            seconds=_round_seconds(lasted),
            start_seconds=start_seconds,
            interval_seconds=max(check.intervalSeconds for check in checks),
            task_id=place.instance,
            host=place.host,
            agent_id=place.agent_id,
            fix=_suggest_health_fix(checks),
        )

    def _measure_time_not_healthy(self, instance: Instance) -> float:
        """Return for how many seconds the instance has not been healthy.

        If the instance was healthy once, the time counts from when its checks began to fail. Otherwise the time counts
        from the start of the instance, and a restart for never passing the checks does not begin it again.
        """
        if self._health.healthy(instance) is False and self._health.has_been_healthy(instance):
            return self._health.measure_failing_time(instance)
        failed_start = self._assessor.crashes.find_failed_start(instance)
        return self._clock.now() - (failed_start.since if failed_start else instance.since)

    def _measure_placement(self, app: RunSpec, obstacle: Obstacle, turn: AppTurn | None) -> Iterator[Symptom]:
        """Yield a symptom for instances that cannot be placed, unless the app or its deployment is making progress."""
        lasted = self._measure_standstill(app.id)
        if turn and lasted:
            lasted = min(lasted, self._measure_deployment_standstill(turn.deployment))
        if lasted:
            fix = _suggest_placement_fix(app, obstacle)
            yield Symptom(kind=SymptomKind.PLACEMENT, reason=obstacle.message, seconds=_round_seconds(lasted), fix=fix)

    def _measure_standstill(self, app_id: str) -> float:
        """Return for how many seconds none of the app's instances has changed, or 0 while any is starting or stopping.

        A stopping instance may free resources, and a starting instance may allow the deployment to continue.
        """
        if app_id in self._lingering or any(map(self._is_in_transition, self._instances.list_by_app(app_id))):
            return 0.0
        return self._instances.seconds_unchanged(app_id)

    def _is_in_transition(self, instance: Instance) -> bool:
        """Return whether the instance is starting, stopping, waiting to become ready, or paused for a limited time."""
        if instance.hold and instance.hold.seconds is not None:
            # A "hold" keeps the instance stopped while a command such as a backup copies the volumes. A hold with a
            # time limit (`seconds`) ends by itself even if that command dies, so the pause is only temporary.
            return True
        if instance.condition is not Condition.RUNNING:
            return instance.condition in _TRANSIENT_CONDITIONS
        if self._assessor.is_leaving(instance):
            return True
        if config_version(instance.app) == config_version(self._definition(instance)):
            return not self._assessor.is_available(instance)
        # An old instance that does not work will either recover, or be found broken and give up its room.
        return not (self._assessor.assess(instance).state.is_working or self._assessor.is_broken(instance))

    def _measure_deployment_standstill(self, deployment: Deployment) -> float:
        """Return for how long none of the deployment's apps has changed, but at most the deployment's age."""
        second = math.floor(self._clock.monotonic())
        if second != self._cached_in_second:
            self._standstills, self._cached_in_second = {}, second
        if deployment.id not in self._standstills:
            age = max(0.0, self._clock.now() - parse_version(deployment.version))
            self._standstills[deployment.id] = min(age, *map(self._measure_standstill, deployment.affected))
        return self._standstills[deployment.id]

    def _make_unserved_symptom(self, app: RunSpec, url: AppUrl, running: Sequence[Instance]) -> Symptom:
        """Return the symptom for a URL that is not served although instances are running.

        If the ingress cannot connect to the tasks, the symptom names the oldest task.
        """
        oldest = min(running, key=lambda instance: instance.since)
        assert oldest.agent
        lasted = _round_seconds(min(url.seconds, self._clock.now() - oldest.since))
        reason, fix = describe_unserved(url), _FIXES.get(url.reason, "")

        if url.reason != UrlReason.TASKS_UNREACHABLE:
            return Symptom(kind=SymptomKind.NOT_SERVED, reason=reason, seconds=lasted, fix=fix)
        return Symptom(
            kind=SymptomKind.NOT_SERVED,
            reason=reason,
            seconds=lasted,
            start_seconds=0.0 if app.has_health_checks else LISTEN_SECONDS,
            task_id=oldest.task_id,
            host=oldest.agent.host,
            agent_id=oldest.agent.id,
            fix=fix,
        )


def describe_failed_readiness(
    app: RunSpec, instances: Sequence[Instance], readiness: ReadinessChecks, now: float
) -> Symptom | None:
    """Return a symptom for a new instance that fails a readiness check, or None."""
    failures = {result.task_id: result for result in readiness.results(app.id) if result.cause}
    if not failures:
        return None

    for instance in instances:
        result = failures.get(instance.task_id)
        if result and instance.agent and config_version(instance.app) == config_version(app):
            return Symptom(
                kind=SymptomKind.READINESS_CHECK,
                reason=f"the readiness check {result.name} fails on {instance.agent.host}: {result.cause}",
                seconds=_round_seconds(now - instance.since),
                # Such a check often waits for a migration or a warm-up, so only the release's timeout limits it.
                start_seconds=MAX_STABLE_SECONDS,
                interval_seconds=max(check.intervalSeconds for check in app.readinessChecks),
                task_id=instance.task_id,
                host=instance.agent.host,
                agent_id=instance.agent.id,
                fix="check its path, portName and httpStatusCodesForReady; if the app needs longer, raise --timeout",
            )
    return None


def find_unserved_url(urls: Sequence[AppUrl]) -> AppUrl | None:
    """Return the first URL that the app requires but that is not served, or None.

    A URL is skipped if it is unserved only because the app has no ready task. Other symptoms explain that case.
    """
    for url in urls:
        if url.required and url.state == UrlState.NOT_SERVED and url.reason != UrlReason.NO_TASKS:
            return url
    return None


def describe_unserved(url: AppUrl) -> str:
    return f"{url.url}: {url.message}" if url.url else url.message


def _make_crash_symptom(failing: FailingInstances, cause: str) -> Symptom:
    return Symptom(
        kind=SymptomKind.CRASHES,
        reason=failing.reason,
        seconds=failing.seconds,
        crashes=failing.in_a_row,
        at=failing.at,
        never_started=cause == CrashKind.NOT_LAUNCHED,
        task_id=failing.task_id,
        host=failing.host,
        agent_id=failing.agent_id,
        fix=_suggest_crash_fix(failing),
    )


def _suggest_crash_fix(failing: FailingInstances) -> str:
    if failing.out_of_memory:
        return "raise mem, or make the app use less"
    if failing.exit_status == 0:
        return "the program must stay in the foreground; run one that is meant to end as a job"
    return ""


def _suggest_placement_fix(app: RunSpec, obstacle: Obstacle) -> str:
    if obstacle.fix:
        return obstacle.fix
    if any(shortage.resource == "gpus" for shortage in obstacle.shortages):
        return "no agent has enough free GPUs; stop a task that uses some, or add an agent with GPUs"
    lacks_cpus = any(shortage.resource == "cpus" for shortage in obstacle.shortages)
    if lacks_cpus and not isinstance(app, Pod) and app.cpus == 1:
        return (
            "each instance reserves one whole CPU, the default; set cpus to what it needs, such as 0.1, or add an agent"
        )
    if obstacle.cause == "resources":
        return "request less (mem and disk are in MB), or add an agent; see: mesosctl nodes"
    if obstacle.cause == "ports" and any(app.host_ports):
        return "let the agent choose the host port (0); for a fixed address, use a host name or a service port"
    return ""


def _suggest_health_fix(checks: Sequence[AppHealthCheck | PodHealthCheck]) -> str:
    if any(isinstance(check, AppHealthCheck) and check.protocol != "COMMAND" for check in checks):
        advice = f"the app must answer on all addresses, at $PORT0 or its containerPort; {_SLOW_START_ADVICE}"
        return f"{advice}; {_PUBLIC_NAME_ADVICE}" if any(map(_sends_address_as_host, checks)) else advice
    return _SLOW_START_ADVICE


def _sends_address_as_host(check: AppHealthCheck | PodHealthCheck) -> bool:
    """Return whether this is an HTTP check without a `host`, which sends the task's address as its Host header."""
    return isinstance(check, AppHealthCheck) and "HTTP" in check.protocol and check.host is None


def _compute_start_allowance(check: AppHealthCheck | PodHealthCheck) -> float:
    """Return how long the check allows an app to start: the longer of the check's delay and grace period."""
    # Only checks that an agent runs have an initial delay.
    is_delayed = isinstance(check, PodHealthCheck) or is_run_by_agent(check)
    delay = check.delaySeconds if is_delayed else 0
    return max(delay, check.gracePeriodSeconds)


def _round_seconds(elapsed: float) -> float:
    return max(0.0, round(elapsed, 1))
