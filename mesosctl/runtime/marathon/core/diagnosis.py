"""Works out the status of an app or a pod (running, failing, waiting and so on) and the cause of that status.

The result is a `Diagnosis`, which commands, the web UI and metrics display. `Diagnoser` computes it from the state of
Marathon's core: crashes, declined offers, health checks and the current deployment.

An instance is *new* if it runs the app's current configuration, and *old* otherwise. The *active* instances are all
those that should run, without the fallbacks and those that await a restore.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import msgspec

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.agent_watch import AgentWatch
from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.crashes import Crashes, describe_crash_cause, describe_crash_kind
from mesosctl.runtime.marathon.core.deployments import AppTurn
from mesosctl.runtime.marathon.core.downloads import describe_downloads
from mesosctl.runtime.marathon.core.fallbacks import is_fallback
from mesosctl.runtime.marathon.core.health_checks import HealthChecks, ReadinessChecks
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.launch_queue import Launcher
from mesosctl.runtime.marathon.core.obstacles import (
    STOP_OLD_FIRST,
    DeclinedOffer,
    Obstacle,
    find_docker_obstacle,
    find_obstacle,
    join_names,
    make_no_room_obstacle,
)
from mesosctl.runtime.marathon.core.port_checks import PortChecks
from mesosctl.runtime.marathon.core.replaced_tasks import ReplacedTasks
from mesosctl.runtime.marathon.core.room import RoomForApp
from mesosctl.runtime.marathon.core.standstills import describe_lost_volumes
from mesosctl.runtime.marathon.core.structs import Condition, CrashKind, CrashSeries, Goal, Instance
from mesosctl.runtime.marathon.core.symptoms import (
    Symptoms,
    describe_failed_readiness,
    describe_unserved,
    find_unserved_url,
)
from mesosctl.shared.durations import format_duration
from mesosctl.shared.marathon_model import Pod, RunSpec, config_version, format_version, parse_version
from mesosctl.shared.marathon_model.answers.diagnosis import (
    AppStatus,
    DeploymentProgress,
    Diagnosis,
    FailingInstances,
    HeldInstance,
    InstanceCounts,
    ReplacedTask,
    UnhealthyInstances,
    WaitingInstances,
    WaitsFor,
)
from mesosctl.shared.marathon_model.answers.ports import PORT_CLOSED, Availability
from mesosctl.shared.marathon_model.answers.release import LISTEN_SECONDS, find_release_failure
from mesosctl.shared.marathon_model.answers.serving import AppUrl
from mesosctl.shared.marathon_model.own_labels import BY_RESTORE, SUSPENDED

OFFER_WAIT_SECONDS = 10.0
"""An instance that has had no offer for this long counts as waiting. Until then it counts as starting."""
_NOT_SERVING = (Availability.DOWN, Availability.STARTING)
_replace = msgspec.structs.replace


class _Cause(NamedTuple):
    """An app's status, with a keyword for its cause and a message for people."""

    status: AppStatus
    cause: str = ""
    message: str = ""


class _Failing(NamedTuple):
    """What is known about an app's instances that keep crashing."""

    cause: _Cause
    details: FailingInstances
    is_due: bool
    """Whether all these instances are past their backoff, and still have no task."""


class _Waiting(NamedTuple):
    """What is known about an app's instances that wait for an agent to run on. `obstacle` is the reason."""

    obstacle: Obstacle
    details: WaitingInstances


class _DeploymentWait(NamedTuple):
    """What a deployment is waiting for, as a keyword and as a message."""

    waits_for: WaitsFor
    reason: str
    health_error: str = ""


@dataclass(eq=False, repr=False)
class Diagnoser:
    """Computes the diagnosis of an app from the current state of Marathon's core.

    Two callbacks answer questions about an instance:

    - `_definition` returns the definition that the instance will run at its next launch.
    - `_may_serve` tells whether clients may still be sent to the instance while it is unreachable.
    """

    _clock: Clock
    _instances: Instances
    _launcher: Launcher
    _health: HealthChecks
    _ports: PortChecks
    _readiness: ReadinessChecks
    _assessor: Assessor
    _crashes: Crashes
    _agents: AgentWatch
    _replaced: ReplacedTasks
    _definition: Callable[[Instance], RunSpec]
    _may_serve: Callable[[Instance], bool]
    _lingering: Collection[str]

    def __post_init__(self) -> None:
        self._ready = self._assessor.is_available
        self._symptoms = Symptoms(
            self._clock, self._instances, self._health, self._definition, self._assessor, self._lingering
        )

    def diagnose(
        self, app: RunSpec, *, turn: AppTurn | None, connected: bool, urls: tuple[AppUrl, ...] = ()
    ) -> Diagnosis:
        """Return the app's status, its cause, and the details behind them.

        `turn` describes the deployment that is changing the app, if there is one. `connected` tells whether Marathon is
        connected to a master. `urls` says whether the load balancer serves each of the app's URLs.

        If there are several problems, the status reports the first in this order: crashes, instances that cannot be
        placed, absent agents, failing health checks. An agent is "absent" if it has not registered with the new master
        since a failover.
        """
        instances = self._instances.list_by_app(app.id)
        active = list(filter(_is_active, instances))
        held = [instance for instance in instances if instance.awaits_restore]
        counts = self._count_instances(app, active)
        failing = self._diagnose_crashes(app, active)
        waiting = self._diagnose_blocked_resizes(active, turn) if connected else None
        # An old instance that finds no room to restart says nothing about the new version.
        record, is_replacing = self._assessor.records.get(app.id), turn and not turn.waits_for
        awaited = [one for one in active if one.task or not (is_replacing and record.is_restartable(one))]
        waiting = waiting or self._diagnose_waiting(app, awaited, counts, connected)
        unhealthy = self._diagnose_unhealthy(active)
        absent = list(filter(self._agents.is_absent, active))

        # Crashes come first, unless the crashed instances are now only waiting for an agent.
        if failing and not (waiting and failing.is_due):
            cause = failing.cause
        elif waiting:
            cause = _Cause(AppStatus.WAITING, waiting.obstacle.cause, waiting.obstacle.message)
        elif absent:
            message = f"it ran on {join_names(_list_hosts(absent))}, from which the new leading master has not heard"
            cause = _Cause(AppStatus.WAITING, "unreachable", message)
        elif unhealthy:
            message = _append_error(f"the health check fails on {join_names(unhealthy.hosts)}", unhealthy.error)
            cause = _Cause(AppStatus.UNHEALTHY, "health-check", message)
        else:
            cause = _diagnose_without_problems(counts, urls, is_deploying=bool(turn))
        cause = self._refine_cause(app, cause, held)

        diagnosis = Diagnosis(
            id=app.id,
            kind="pod" if isinstance(app, Pod) else "app",
            status=cause.status,
            instances=counts,
            cause=cause.cause,
            message=cause.message,
            failing=failing.details if failing else None,
            waiting=waiting.details if waiting else None,
            unhealthy=unhealthy,
            urls=urls,
            absent_hosts=_list_hosts(absent),
            replaced=self._list_replaced(app, instances),
            downloads=self._launcher.downloads.list_progress(active),
            release=record.release.to_status() if record.release else None,
            last_good=record.last_good.version if record.last_good else "",
            previous_good=record.earlier_good[0].version if record.earlier_good else "",
            awaiting_restore=tuple(HeldInstance(id=instance.id, suspended=instance.suspended) for instance in held),
            within_declared_time=bool(turn or record.open_release)
            and any(map(self._assessor.is_within_declared_time, instances)),
        )

        symptoms = self._symptoms.measure(
            app, diagnosis, waiting.obstacle if waiting else None, turn, connected=connected
        )
        if closed_port := self._assessor.describe_closed_port(active):
            symptoms += (closed_port,)
        if turn is None:
            return _replace(diagnosis, symptoms=symptoms)

        # The deployment is stuck if one of the symptoms has lasted too long.
        is_stuck = find_release_failure(symptoms, since=turn.deployment.version) is not None
        if unready := describe_failed_readiness(app, active, self._readiness, self._clock.now()):
            symptoms += (unready,)
            is_stuck |= find_release_failure([_replace(unready, start_seconds=LISTEN_SECONDS)]) is not None
        progress = self._measure_progress(app, turn, active, failing, waiting)
        return _replace(diagnosis, symptoms=symptoms, deploying=_replace(progress, stuck=is_stuck))

    def _refine_cause(self, app: RunSpec, cause: _Cause, held: Sequence[Instance]) -> _Cause:
        """Return a dead virtual IP address or a pending restore as the cause, if the app looks fine otherwise."""
        # The app is "unserved" if it runs, but no task listens on the port behind one of its virtual IP addresses.
        if cause.status is AppStatus.RUNNING and (dead_vip := self._ports.find_dead_vip(app)):
            cause = _Cause(AppStatus.UNSERVED, PORT_CLOSED, dead_vip.reason)
        if cause.status is AppStatus.SUSPENDED and app.labels.get(SUSPENDED) == BY_RESTORE:
            cause = _Cause(AppStatus.WAITING, "held", "it is held stopped for an unfinished `restore --app`")
        if held and cause.status in (AppStatus.RUNNING, AppStatus.STARTING, AppStatus.SUSPENDED):
            reports = (f"{report.message}; {report.fix}" for report in describe_lost_volumes(held))
            cause = _Cause(AppStatus.WAITING, "held", "; ".join(reports))
        return cause

    def _list_replaced(self, app: RunSpec, instances: Sequence[Instance]) -> tuple[ReplacedTask, ...]:
        """Return the unreachable tasks that the app no longer counts, although they may still be running."""
        inactive = [instance for instance in instances if instance.condition is Condition.UNREACHABLE_INACTIVE]
        return tuple(
            ReplacedTask(
                id=instance.id if isinstance(app, Pod) else instance.task_id,
                host=instance.agent.host,
                agent_id=instance.agent.id,
                unreachable_since=format_version(instance.lost_at),
                given_up=instance.goal is Goal.DECOMMISSIONED,
            )
            for instance in (*inactive, *self._replaced.list_by_app(app.id))
            if instance.agent
        )

    def _measure_progress(
        self,
        app: RunSpec,
        turn: AppTurn,
        active: Sequence[Instance],
        failing: _Failing | None,
        waiting: _Waiting | None,
    ) -> DeploymentProgress:
        """Return how far the deployment has got with this app, and what the deployment is waiting for."""
        launched = [instance for instance in active if instance.task]
        new = [instance for instance in launched if config_version(instance.app) == config_version(app)]
        old = [instance for instance in launched if config_version(instance.app) != config_version(app)]
        pending = [instance for instance in new if not self._ready(instance)]

        if turn.waits_for:
            reason = f"waiting for {join_names(sorted(turn.waits_for))}"
            if isinstance(app, Pod) or turn.waits_for[0] not in app.dependencies:
                reason += ", because they share a deployment"
            wait = _DeploymentWait(WaitsFor.OTHER_APPS, reason)
        # Crashes of old instances do not hold up the deployment.
        elif failing and failing.details.current:
            wait = _DeploymentWait(WaitsFor.CRASHES, failing.cause.message)
        elif waiting:
            wait = _DeploymentWait(WaitsFor.PLACEMENT, waiting.obstacle.message)
        else:
            wait = self._explain_deployment_wait(app, pending)

        # Build the summary, such as "2 of 3 new instances healthy, 1 old still serving".
        ready_count, serving_count = len(new) - len(pending), sum(map(self._is_serving, old))
        starting = [
            instance
            for instance in pending
            if self._is_running(instance)
            and self._assessor.assess(instance).waits_for in (WaitsFor.PORT, WaitsFor.STABLE)
        ]
        goal_word = "healthy" if app.has_health_checks else "ready" if starting else "running"
        numbers = f"{ready_count} of {app.instances} instances {goal_word}"
        if old:
            numbers = f"{ready_count} of {app.instances} new instances {goal_word}, {serving_count} old still serving"
        failed_starts = filter(None, map(self._crashes.find_failed_start, active))
        return DeploymentProgress(
            id=turn.deployment.id,
            version=turn.deployment.version,
            previous_version=turn.previous_version,
            seconds=self._seconds_since(parse_version(turn.deployment.version)),
            new=len(new),
            ready=ready_count,
            old=len(old),
            starting=tuple(instance.id if isinstance(app, Pod) else instance.task_id for instance in starting),
            old_healthy=serving_count,
            waits_for=wait.waits_for,
            health_error=wait.health_error or next((start.error for start in failed_starts), ""),
            reason=wait.reason,
            message=f"{numbers}; {wait.reason}",
        )

    def _is_serving(self, instance: Instance) -> bool:
        return self._is_running(instance) and self._assessor.assess(instance).state not in _NOT_SERVING

    def _is_running(self, instance: Instance) -> bool:
        return instance.condition is Condition.RUNNING and not self._agents.is_absent(instance)

    def _explain_deployment_wait(self, app: RunSpec, pending: Sequence[Instance]) -> _DeploymentWait:
        """Return what a deployment is waiting for, given that its instances neither crash nor lack an agent.

        `pending` are the new instances that have a task but are not ready yet.
        """
        if downloads := self._launcher.downloads.list_progress(pending):
            return _DeploymentWait(WaitsFor.LAUNCH, describe_downloads(downloads))

        running = [instance for instance in pending if instance.condition is Condition.RUNNING]
        if not_yet_healthy := [
            instance for instance in running if app.has_health_checks and not self._health.healthy(instance)
        ]:
            error = next(filter(None, map(self._crashes.find_health_error, not_yet_healthy)), "")
            return _DeploymentWait(WaitsFor.HEALTH_CHECK, _append_error("waiting for the health check", error), error)
        startup_waits = {self._assessor.assess(instance).waits_for for instance in running}
        if WaitsFor.PORT in startup_waits:
            closed_port = self._assessor.describe_closed_port(running)
            reason = f"waiting for a port to answer: {closed_port.reason}" if closed_port else "probing the ports"
            return _DeploymentWait(WaitsFor.PORT, reason)
        if WaitsFor.STABLE in startup_waits:
            return _DeploymentWait(WaitsFor.STABLE, "checking that a new instance keeps running")
        if running:
            error = next(filter(None, map(self._readiness.last_error, running)), "")
            return _DeploymentWait(WaitsFor.READINESS_CHECK, _append_error("waiting for the readiness check", error))

        instances = self._instances.list_by_app(app.id)
        leaving = sum(instance.goal is not Goal.RUNNING for instance in instances if instance.task)
        if leaving and not pending:
            noun = "instance" if leaving == 1 else "instances"
            return _DeploymentWait(WaitsFor.SHUTDOWN, f"waiting for {leaving} {noun} to stop")
        # An instance with volumes cannot be replaced until its reserved resources have grown to fit the new definition.
        if any(self._launcher.resizer.needs_larger_reservation(instance) for instance in instances if instance.task):
            return _DeploymentWait(WaitsFor.LAUNCH, "reserving more resources")
        if app.id in self._lingering and not pending:
            return _DeploymentWait(WaitsFor.SHUTDOWN, "waiting for clients to leave the old routes")
        return _DeploymentWait(WaitsFor.LAUNCH, "waiting for instances to start")

    def _count_instances(self, app: RunSpec, active: Sequence[Instance]) -> InstanceCounts:
        """Count the app's desired, running, healthy and old instances.

        Old instances are counted only as `old`, even if they are running and healthy.
        """
        launched = [instance for instance in active if instance.task]
        new = [instance for instance in launched if config_version(instance.app) == config_version(app)]
        running = [instance for instance in new if self._is_running(instance)]
        healthy = sum(self._health.healthy(instance) is True for instance in running) if app.has_health_checks else None
        return InstanceCounts(
            desired=app.instances, running=len(running), healthy=healthy, old=len(launched) - len(new)
        )

    def _diagnose_crashes(self, current_app: RunSpec, active: Sequence[Instance]) -> _Failing | None:
        """Summarize the crashes that active instances have not recovered from. Return None if there are none.

        `current_app` is the app's current definition. Each instance's consecutive crashes form one `CrashSeries`. If
        any new instance is crashing, the crashes of old instances are ignored.
        """
        ongoing_series, backoff_seconds, has_task = [], 0.0, False
        for instance in active:
            app = instance.app if instance.task else self._definition(instance)
            if series := self._crashes.find_ongoing_series(instance, app, self._health.healthy(instance)):
                ongoing_series.append(series)
                has_task |= instance.task is not None
                backoff_seconds = max(backoff_seconds, 0.0 if instance.task else self._launcher.delay(app))
        if not ongoing_series:
            return None

        current_series = [series for series in ongoing_series if series.configuration == config_version(current_app)]
        ongoing_series = current_series or ongoing_series
        last = max(ongoing_series, key=lambda series: series.at)
        crashes = sum(series.crashes for series in ongoing_series)
        elapsed = self._seconds_since(min(series.first_at for series in ongoing_series))
        is_mixed = any(series.is_mixed or series.kind is not last.kind for series in ongoing_series)
        next_start = max(1, round(backoff_seconds)) if backoff_seconds else None

        details = FailingInstances(
            instances=len(ongoing_series),
            crashes=crashes,
            seconds=elapsed,
            next_start_seconds=next_start,
            exit_status=last.exit_status,
            error=last.message,
            at=format_version(last.at),
            task_id=last.task.task_id,
            host=last.task.host,
            agent_id=last.task.agent_id,
            instance=last.task.instance,
            container=last.task.container,
            out_of_memory=last.exceeded_mem is not None,
            ending=describe_crash_cause(last),
            in_a_row=max(series.crashes for series in ongoing_series),
            current=bool(current_series),
            reason=_describe_crashes(last, crashes, elapsed, is_mixed=is_mixed),
        )
        message = f"{details.reason}, next start in {format_duration(next_start)}" if next_start else details.reason
        return _Failing(_Cause(AppStatus.FAILING, last.kind.value, message), details, not (has_task or next_start))

    def _diagnose_waiting(
        self, app: RunSpec, active: Sequence[Instance], counts: InstanceCounts, connected: bool
    ) -> _Waiting | None:
        """Explain why instances are still in the launch queue or are unreachable. Return None if there are none.

        A queued instance is normally not reported while it is merely starting, that is, during its backoff or while an
        offer can still be expected. However, an instance that Marathon itself refuses to launch is always reported.
        """
        queued = [instance for instance in active if instance.task is None]
        unreachable = [instance for instance in active if instance.condition is Condition.UNREACHABLE]
        declined = self._launcher.list_declined_offers(app.id)
        # During the backoff after a crash, the app is not waiting for an offer, and the following value is None.
        seconds_without_offer = self._launcher.seconds_waiting_for_offer(app.id)
        refusal = self._find_refusal_to_launch(queued) if queued else None
        # An offer can still be expected if no offer has been declined yet. An offer is also expected while Marathon is
        # enlarging the instances' reservations, because the enlarged reservation arrives in an offer.
        expects_offer = not declined or all(map(self._launcher.resizer.is_growing, queued))
        is_merely_starting = seconds_without_offer is None or (
            connected and expects_offer and seconds_without_offer < OFFER_WAIT_SECONDS
        )
        if is_merely_starting and not refusal:
            queued = []
        if not queued and not unreachable:
            return None

        waiting_instances = [*queued, *unreachable]
        # Some instances wait for one particular agent: the agent with their volumes, or the agent with their
        # unreachable task. Report the first kind if there are any, and otherwise the second.
        bound_to_agent = [instance for instance in waiting_instances if instance.reservation] or unreachable
        hosts = _list_hosts(bound_to_agent)
        if not connected:
            obstacle = Obstacle("no-master", "Marathon is not connected to a master")
        elif refusal:
            obstacle, hosts = refusal, ()
        elif reinstalled_hosts := _list_hosts(list(filter(self._agents.has_successor, bound_to_agent))):
            # The host was reinstalled, and has registered as a new agent. The old agent with the volume will not
            # return.
            message = f"its volume was on {join_names(reinstalled_hosts)}, which came back as a new agent without it"
            obstacle, hosts = Obstacle("volume", message), reinstalled_hosts
        elif bound_to_agent:
            obstacle = find_docker_obstacle(declined) or _explain_wait_for_agents(bound_to_agent[0], hosts, declined)
        else:
            obstacle = self._find_obstacle_in_offers(app, queued[0], declined)
            if counts.old and self._fits_in_place_of_old(app, active, declined):
                message = f"{obstacle.message}; the old instances still hold their resources"
                obstacle = obstacle._replace(message=message, fix=STOP_OLD_FIRST)
            obstacle = self._explain_lost_hosts(app, active, obstacle)

        details = WaitingInstances(
            instances=len(waiting_instances),
            seconds=self._seconds_since(min(instance.since for instance in waiting_instances)),
            agents=len(declined),
            hosts=obstacle.hosts or hosts,
            constraints=obstacle.constraints,
            shortages=obstacle.shortages,
        )
        return _Waiting(obstacle, details)

    def _explain_lost_hosts(self, app: RunSpec, active: Sequence[Instance], obstacle: Obstacle) -> Obstacle:
        """Return the obstacle, reworded if the waiting instances are replacements for tasks on unreachable hosts."""
        all_fallbacks = filter(is_fallback, self._instances.list_by_app(app.id))
        # Consider only fallbacks of the current configuration. If the configuration has changed since the host was
        # lost, the new definition may be the real obstacle.
        current_fallbacks = [
            instance for instance in all_fallbacks if config_version(instance.app) == config_version(app)
        ]
        if not (hosts := _list_hosts(current_fallbacks)):
            return obstacle

        is_or_are = "is" if len(hosts) == 1 else "are"
        message = f"it ran on {join_names(hosts)}, which {is_or_are} unreachable"
        if not any(instance.task and instance.task.started_at for instance in current_fallbacks):
            message = f"it was sent to {join_names(hosts)}, which {is_or_are} unreachable"
        else:
            message += "; its task may still be running there"
        # If no reachable instance is ready, the load balancer keeps sending clients to the unreachable task. Say so.
        if any(map(self._may_serve, current_fallbacks)) and not any(map(self._ready, filter(self._is_running, active))):
            message += ", and is still used"

        reason = "no other agent meets its constraints" if obstacle.cause == "constraint" else obstacle.message
        return obstacle._replace(message=f"{message}; it cannot be replaced yet: {reason}")

    def _diagnose_blocked_resizes(self, active: Sequence[Instance], turn: AppTurn | None) -> _Waiting | None:
        """Report the instances with volumes whose reserved resources cannot grow to fit the new definition.

        Such an instance can neither start nor be replaced. Return None if there is no such instance.
        """
        resizer = self._launcher.resizer
        deployment_began_at = parse_version(turn.deployment.version) if turn else 0.0
        blocked: list[tuple[Instance, Obstacle]] = []
        for instance in filter(resizer.needs_larger_reservation, active):
            # Whether the deployment would replace this running instance now, if its reservation were large enough.
            is_due = turn is not None and not turn.waits_for and instance.condition is Condition.RUNNING
            if (known_obstacle := resizer.obstacle(instance)) and (is_due or instance.task is None):
                blocked.append((instance, known_obstacle))
            elif is_due and instance.agent and resizer.seconds_waited(instance) >= OFFER_WAIT_SECONDS:
                blocked.append((instance, make_no_room_obstacle(instance.agent.host)))
        if not blocked:
            return None

        first_instance, obstacle = blocked[0]
        hosts = _list_hosts([instance for instance, _ in blocked])
        details = WaitingInstances(
            instances=len(blocked),
            seconds=self._seconds_since(max(deployment_began_at, first_instance.since)),
            agents=len(hosts),
            hosts=hosts,
            shortages=obstacle.shortages,
        )
        return _Waiting(obstacle, details)

    def _fits_in_place_of_old(
        self, app: RunSpec, active: Sequence[Instance], declined: Sequence[DeclinedOffer]
    ) -> bool:
        """Return whether one new instance would fit if all old instances were stopped."""
        launched = (instance for instance in active if instance.task)
        old = [instance for instance in launched if config_version(instance.app) != config_version(app)]
        offers = (declined_offer.offer for declined_offer in declined)
        placed = self._instances.placement(app)
        room = RoomForApp(self._launcher.matcher, app, offers, placed, self._clock.now())
        return room.suffices(count=1, without=old)

    def _find_obstacle_in_offers(self, app: RunSpec, instance: Instance, declined: Sequence[DeclinedOffer]) -> Obstacle:
        """Return why none of the agents' offers fits the queued instance."""
        if not declined:
            reasons = "all are full, drained or down, or the master gives their resources to another framework"
            return Obstacle("no-offers", f"no agent offers resources: {reasons}")
        spec = self._definition(instance)
        roles = self._launcher.matcher.get_accepted_roles(spec)
        return find_obstacle(spec, declined, self._instances.placement(spec), roles)

    def _find_refusal_to_launch(self, queued: Sequence[Instance]) -> Obstacle | None:
        """Return why Marathon itself refuses to launch these instances, regardless of offers, or None if it is
        willing.
        """
        spec = self._definition(queued[0])
        # Marathon sets an app aside, and launches nothing for it, if its definition is defective or causes exceptions.
        if reason := self._launcher.set_aside_reason(spec):
            return Obstacle("set-aside", reason)
        if problem := self._launcher.find_secret_problem(spec):
            return Obstacle("secret", problem)
        # A client can hold an instance stopped on purpose, for example during a backup.
        if hold := next((instance.hold for instance in queued if instance.hold), None):
            advice = f"; if the restore was interrupted, repeat it with {hold.source}" if hold.source else ""
            return Obstacle("held", f"it is held stopped for {hold.reason}{advice}")
        return None

    def _diagnose_unhealthy(self, active: Sequence[Instance]) -> UnhealthyInstances | None:
        """Summarize the running instances that fail their health checks. Return None if there are none."""
        running = (instance for instance in active if instance.condition is Condition.RUNNING)
        failing = [instance for instance in running if self._health.healthy(instance) is False]
        if not failing:
            return None
        error = self._health.last_error(failing[0])
        return UnhealthyInstances(
            instances=len(failing), hosts=_list_hosts(failing), error=error, task_id=failing[0].task_id
        )

    def _seconds_since(self, moment: float) -> int:
        return max(0, round(self._clock.now() - moment))


def _is_active(instance: Instance) -> bool:
    return instance.goal is Goal.RUNNING and not is_fallback(instance) and not instance.awaits_restore


def _diagnose_without_problems(counts: InstanceCounts, urls: Sequence[AppUrl], *, is_deploying: bool) -> _Cause:
    """Return the status of an app that has no crashing, waiting or unhealthy instances."""
    if is_deploying:
        return _Cause(AppStatus.DEPLOYING)
    if not counts.desired:
        return _Cause(AppStatus.SUSPENDED)
    ready = counts.running if counts.healthy is None else counts.healthy
    if ready + counts.old < counts.desired:
        return _Cause(AppStatus.STARTING)
    if url := find_unserved_url(urls):
        return _Cause(AppStatus.UNSERVED, url.reason, describe_unserved(url))
    return _Cause(AppStatus.RUNNING)


def _describe_crashes(last: CrashSeries, crashes: int, elapsed: int, *, is_mixed: bool) -> str:
    """Return a summary of the crashes, such as "crashed 3 times in 40 s, exit status 1"."""
    how_often = "once" if crashes == 1 else f"{crashes} times in {format_duration(max(elapsed, 1))}"
    if is_mixed:
        kind, cause = describe_crash_kind(last), describe_crash_cause(last)
        return f"failed {how_often} in different ways, last {kind} on {last.task.host}: {cause}"
    if last.kind is CrashKind.EXITED:
        return f"{describe_crash_kind(last)} {how_often}, {describe_crash_cause(last)}"
    return f"{describe_crash_kind(last)} {how_often}, last on {last.task.host}: {describe_crash_cause(last)}"


def _explain_wait_for_agents(instance: Instance, hosts: Sequence[str], declined: Sequence[DeclinedOffer]) -> Obstacle:
    """Return the obstacle for instances that each wait for one particular agent.

    Each such instance has either a volume or an unreachable task on its agent. The message is worded for `instance`,
    which is the first of these instances. `hosts` lists the hosts of all the instances.
    """
    does_or_do, is_or_are = ("does", "is") if len(hosts) == 1 else ("do", "are")
    if not instance.reservation:
        risk = "its task may still be running there, so it waits until the host returns or is removed"
        return Obstacle("unreachable", f"it ran on {join_names(hosts)}, which {is_or_are} unreachable; {risk}")

    if instance.task:
        why = f"{is_or_are} unreachable"
    elif any(declined_offer.offer.agent.host in hosts for declined_offer in declined):
        why = f"{does_or_do} not offer it"
    else:
        # Marathon has no task on this agent and gets no offers from it, so it cannot tell whether the agent is up.
        why = f"{is_or_are} unreachable or {does_or_do} not offer it"
    return Obstacle("volume", f"its volume is on {join_names(hosts)}, which {why}")


def _append_error(text: str, error: str) -> str:
    return f"{text}: {error}" if error else text


def _list_hosts(instances: Sequence[Instance]) -> tuple[str, ...]:
    return tuple(sorted({instance.agent.host for instance in instances if instance.agent}))
