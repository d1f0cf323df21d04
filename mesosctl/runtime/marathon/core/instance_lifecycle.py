"""The life of a Marathon instance: how status updates change it, and how it is killed and replaced.

`InstanceLifecycle` applies the status updates from Mesos and the requests to stop an instance. It uses `KillQueue` to
send kills, and `UnreachableTimers` to handle lost agents.

An instance's *condition* is the state of its current task:

    Scheduled → Provisioned → Staging → Starting → Running → Killing → ended (Failed, Killed, Gone …)

A task can skip conditions, and can become Unreachable and come back. An app's `unreachableStrategy` sets two delays.
After the first delay, an unreachable instance becomes UnreachableInactive and is replaced. After the second delay, the
instance is removed. The default strategy replaces the instance at once, and `fallbacks.py` decides when to remove it.

An instance's *goal* determines what happens to the instance when its task has ended:

    Running           it is Scheduled again, as the next incarnation; after a failure, a delay (the backoff) comes first
    Stopped           it gets the condition Reserved: it keeps its volumes, and waits for `run_again`
    Decommissioned    it is removed, and its reservation is released

Invariants:

- An instance has one incarnation at a time, and each incarnation has its own task ids. So a late status of an earlier
  task cannot change the instance.
- A task that belongs to no instance is killed. This lets Marathon *give up* an unreachable task, which means to treat
  the task as ended. If the task ever returns, it is killed.
- An update is acknowledged only when its consequences are stored. If the leading Marathon dies first, the agent repeats
  the update to the next leader.
- Goals are stored, but kills and timers are not. A new leader derives both from the goal and the condition.
- A kill is sent only after the goal is stored, so the next leader knows which instances are being stopped.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import msgspec

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core import events
from mesosctl.runtime.marathon.core.conditions import condition_of, is_host_stopping
from mesosctl.runtime.marathon.core.crashes import Crashes
from mesosctl.runtime.marathon.core.departures import Departures
from mesosctl.runtime.marathon.core.effects import LastFailureChanged, MarathonEffects
from mesosctl.runtime.marathon.core.grace_periods import compute_stop_seconds
from mesosctl.runtime.marathon.core.health_checks import HealthChecks, ReadinessChecks
from mesosctl.runtime.marathon.core.history import EventKind, Histories
from mesosctl.runtime.marathon.core.host_sight import HostReachability
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.kill_queue import KillQueue
from mesosctl.runtime.marathon.core.launch_queue import Launcher
from mesosctl.runtime.marathon.core.replaced_tasks import ReplacedTasks
from mesosctl.runtime.marathon.core.reservation_fit import recorded_volumes, with_volumes
from mesosctl.runtime.marathon.core.resident_containers import with_running_hostname
from mesosctl.runtime.marathon.core.structs import (
    MAX_MESSAGE_CHARACTERS,
    Condition,
    CrashKind,
    Goal,
    Instance,
    InstanceTask,
    Relocation,
    VolumeState,
    derive_app_and_instance_id,
)
from mesosctl.runtime.marathon.core.unreachable_timers import UnreachableTimers
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.task_labels import KILLED_AFTER, label_value
from mesosctl.shared.marathon_model import RunSpec

_replace = msgspec.structs.replace

_FAILURES = frozenset({Condition.FINISHED, Condition.FAILED, Condition.ERROR, Condition.DROPPED, Condition.GONE})
"""The final conditions that make the next task wait for the backoff.

Finished is among them, because an app's task is not meant to exit, even with status 0.
"""
_LAST_TASK_FAILURE_STATES = frozenset(
    {
        TaskState.TASK_FAILED,
        TaskState.TASK_ERROR,
        TaskState.TASK_LOST,
        TaskState.TASK_DROPPED,
        TaskState.TASK_GONE,
        TaskState.TASK_GONE_BY_OPERATOR,
    }
)
"""States that clients see as an app's `lastTaskFailure`."""
_KILLED_AS_UNHEALTHY = "Task was killed since health check failed. Reason: "
"""The wording of Mesosphere's Marathon. It is kept because other tools search for this text."""
_BY_IMPORTANCE = (
    Condition.UNREACHABLE,
    Condition.KILLING,
    Condition.PROVISIONED,
    Condition.STAGING,
    Condition.STARTING,
    Condition.RUNNING,
    Condition.ERROR,
    Condition.FAILED,
    Condition.GONE,
    Condition.DROPPED,
    Condition.UNKNOWN,
    Condition.KILLED,
    Condition.FINISHED,
)
"""The conditions of a pod's containers, most important first.

The pod's instance gets the first condition in this list that any of its containers has.
"""
_LOST = (Condition.DROPPED, Condition.GONE, Condition.UNKNOWN)
_NOT_RUNNING_YET = (Condition.STAGING, Condition.STARTING)
_ENDED_IN_LAUNCH = (
    TaskStatus.Reason.REASON_COMMAND_EXECUTOR_FAILED,
    TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED,
    TaskStatus.Reason.REASON_TASK_KILLED_DURING_LAUNCH,
)
"""The reasons that Mesos gives for a task that ended before its command was started."""


@dataclass(eq=False, repr=False)
class InstanceLifecycle:
    """Changes instances as their tasks change, and stops them on request.

    `_instances` is the store of instances. Its `put` also publishes an event, unless `quiet` is set. `_launcher` starts
    new tasks, `_replaced` remembers removed instances whose tasks may still run, and `_reachability` tests whether a
    host is reachable.

    `_definition` returns the newest definition of an instance's app. `_reconcile_soon` makes Marathon compare the
    changed apps with their desired state. It is called after a timer has changed an instance.
    """

    _options: Options
    _clock: Clock
    _effects: MarathonEffects
    _instances: Instances
    _launcher: Launcher
    _health: HealthChecks
    _readiness: ReadinessChecks
    _crashes: Crashes
    _history: Histories
    _replaced: ReplacedTasks
    _reachability: HostReachability
    _departures: Departures
    _definition: Callable[[Instance], RunSpec]
    _reconcile_soon: Callable[[], None]

    def __post_init__(self) -> None:
        self.kills = KillQueue(self._options, self._clock, self._effects, self._departures, self._definition)
        self._unreachable = UnreachableTimers(self._clock, self._deactivate, self._expunge, self._reconcile_soon)
        self._unknown_since: dict[str, dict[str, float]] = {}
        """When this leader first heard of each running task that has no instance, by app id and task id."""

    def resume(self, instance: Instance) -> None:
        """Take over an instance from the store as the new leader: resume its kill, or restart its health checks."""
        self._crashes.resume(instance)
        # An instance with volumes keeps its container's host name across restarts. Older releases of mesosctl did not
        # store that name, so take it from the running container.
        if (with_hostname := with_running_hostname(instance)) is not instance:
            instance = with_hostname
            self._instances.put(instance, quiet=True)

        # The previous leader may have died between storing the goal and killing the task.
        if instance.goal is Goal.DECOMMISSIONED:
            self.stop(instance)
        elif instance.goal is Goal.STOPPED:
            self.kill(instance)
        elif instance.condition is Condition.RUNNING:
            self._health.watch(instance)
            self._health.assume_earlier_health(instance)
            # Restore the result of the health check that the agent runs. That result is stored only as part of the
            # task's last status. Waiting for the master to repeat the status would not help, because `handle_status`
            # ignores repetitions.
            if instance.task and instance.task.status:
                self._health.record_agent_result(instance, instance.task.status)

    def handle_status(self, status: TaskStatus) -> None:
        """Apply a task's status update to its instance, and acknowledge it once the consequences are stored.

        Depending on the status, the instance gets a new condition, is queued for its next task, or is removed. A task
        that belongs to no instance is killed.
        """
        task_id = status.task_id.value
        instance = self._instances.find_by_task(task_id)
        condition = condition_of(status)

        def acknowledge() -> None:
            self._effects.acknowledge(status)

        if instance is None or instance.task is None:
            self._handle_unknown_task(task_id, status, condition)
            acknowledge()
            return

        task = next(task for task in instance.tasks if task.id == task_id)
        # Marathon regularly asks the master for the current status of its tasks, which Mesos calls reconciliation. The
        # answer "Running" can overtake an earlier update "Staging". Ignore the late update. If a running task went back
        # to Staging, `check_overdue` would kill the task.
        if condition in _NOT_RUNNING_YET and task.started_at is not None:
            acknowledge()
            return

        last_status = task.status
        status = _with_last_known_details(status, task)
        # The answer to a reconciliation has no uuid and needs no acknowledgement. Skip it if it brings no news.
        # Otherwise every reconciliation would rewrite every instance in the store.
        if last_status is not None and status.uuid is None and _is_same_status(last_status, status):
            return

        if last_status is None or last_status.state is not status.state:
            self._publish_task_state(instance, status)
            self._record_forced_kill(instance, task, status)
        instance = _with_status(instance, task_id, condition, status, self._clock.now())
        instance = with_running_hostname(instance)
        instance = _with_volume_states(instance, status)
        instance = self._reachability.with_agent_port(instance)
        condition = _combine_task_conditions(instance)

        if status.state is TaskState.TASK_GONE_BY_OPERATOR and instance.reservation:
            # The operator has declared the agent gone for good, so the instance would wait for its volumes forever.
            self._history.note_lost_volumes(instance)
            self._remove(_replace(instance, reservation=None), condition, acknowledge)
        elif condition.terminal:
            self._handle_tasks_ended(instance, condition, acknowledge)
        else:
            self._update_condition(instance, condition, status, acknowledge)
            if any(task.condition.terminal for task in instance.tasks):
                self._handle_partly_ended_pod(instance)

    def _publish_task_state(self, instance: Instance, status: TaskStatus) -> None:
        """Publish a task's new state and, if it is a failure, store it as the app's `lastTaskFailure`."""
        event = self._publish(events.status_update(instance, status.task_id.value, status))
        # The app is not to blame if its host is shutting down, or if the launch never reached the agent.
        if is_host_stopping(status) or _is_launch_lost(instance, status):
            return
        if status.state in _LAST_TASK_FAILURE_STATES:
            self._store_failure(event, status.state, status.message or "")
        # The agent has killed the task because its health check failed.
        elif status.state is TaskState.TASK_KILLED and status.healthy is False:
            self._store_failure(event, status.state, _KILLED_AS_UNHEALTHY + (status.message or "unknown"))

    def _record_forced_kill(self, instance: Instance, task: InstanceTask, status: TaskStatus) -> None:
        """Add an incident to the history if the task was killed because it did not stop within its grace period."""
        # The label `KILLED_AFTER` marks the last status of such a task, and holds the grace period in seconds.
        if instance.agent and (seconds := label_value(status.labels, KILLED_AFTER)):
            message = f"instance on {instance.agent.host} did not stop within its grace period of {seconds} s"
            self._history.record_incident(instance, EventKind.GRACE_EXCEEDED, f"{message}, and was killed", task)

    def kill(self, instance: Instance) -> None:
        """Kill the instance's task. If the instance's goal is Running, the instance then gets a new task.

        If the instance is unreachable, its task is given up instead.
        """
        if instance.condition.unreachable:
            # No agent could confirm the kill, so a deployment would wait for it indefinitely.
            self._give_up(instance, instance.condition)
        else:
            self.kills.kill(instance, is_unhealthy=self._health.healthy(instance) is False)
            # The task gets no more requests, so the routes may have to switch to another version.
            self._instances.report_app_changed(instance.app_id)

    def on_connected(self) -> None:
        """Resend the kills that the master may have missed, and start the timers of unreachable instances."""
        self.kills.resend()
        self._unreachable.on_connected(instance for instance in self._instances.all() if instance.condition.unreachable)

    def on_disconnected(self) -> None:
        self._unreachable.on_disconnected()

    def stop(self, instance: Instance) -> None:
        """Kill the instance's task and remove the instance."""
        if instance.task is None:
            self._remove(instance, Condition.KILLED)
            return
        if instance.goal is not Goal.DECOMMISSIONED:
            instance = _replace(instance, goal=Goal.DECOMMISSIONED)
            self._instances.put(instance, quiet=True)
        self.kill(instance)

    def remove_ended(self, instance: Instance) -> None:
        """Remove an unreachable instance that has been replaced.

        The caller has concluded that the instance's task has ended, although the master has not reported an end.
        """
        self._remove(instance, Condition.GONE)

    def forget_site(self, instance: Instance) -> None:
        """Store a held instance without its volumes and its task. If the task ever returns, it is killed.

        All of this is one write, so no leader finds the instance without both its volumes and its hold.
        """
        instance = _replace(instance, reservation=None, crashes=None)
        self._crashes.forget(instance)
        if instance.task:
            self._handle_tasks_ended(instance, Condition.UNREACHABLE, lambda: None)
        else:
            self._instances.put(_replace(instance, agent=None), quiet=True)

    def suspend(self, instance: Instance) -> None:
        """Kill the instance's task, but keep the instance and its reservation until `run_again` is called.

        An instance that has neither a reservation nor a hold is removed instead.
        """
        if instance.reservation is None and instance.hold is None:
            self.stop(instance)
            return
        condition = instance.condition if instance.task else Condition.RESERVED
        instance = _replace(instance, goal=Goal.STOPPED, condition=condition)
        self._instances.put(instance, quiet=instance.task is not None)
        self.kill(instance)

    def run_again(self, instance: Instance, app: RunSpec) -> None:
        """Queue a new task for a suspended instance. If the old task is still stopping, the new task starts after
        it.
        """
        instance = _replace(instance, goal=Goal.RUNNING)
        if instance.task is None:
            # `app` is about to replace the instance's old definition, which may be the only source for the sizes of the
            # existing volumes. So copy those sizes into the instance first.
            instance = with_volumes(instance, recorded_volumes(instance))
            instance = _replace(instance, app=app, condition=Condition.SCHEDULED, since=self._clock.now())
        self._instances.put(instance)
        self._launcher.enqueue(app)

    def kill_unhealthy(self, instance: Instance, reason: str) -> None:
        """Kill an instance whose health checks have failed too often."""
        if instance.task and not self.kills.pending(instance.task.id):
            event = self._publish(events.unhealthy_kill(instance, reason))
            self._store_failure(event, TaskState.TASK_KILLED, _KILLED_AS_UNHEALTHY + reason)
            self._launcher.record_failure(instance)
            self._crashes.record_crash(instance, CrashKind.UNHEALTHY, reason)
            self.kill(instance)

    def check_overdue(self, seconds_observable: Callable[[Instance], float]) -> None:
        """Give up launches that the master never confirmed, and kill tasks that take too long to start.

        `seconds_observable(instance)` returns the seconds since Marathon became able to receive the instance's status
        updates.
        """
        downloads = self._launcher.downloads
        for instance in self._instances.all():
            if instance.task is None:
                continue

            # Count only the time in which updates could arrive. Suppose that a task was starting when the master or
            # Marathon went down. It may have been running ever since, and must not be killed.
            waited = min(self._instances.age(instance.task), seconds_observable(instance))
            condition = instance.condition
            if condition is Condition.PROVISIONED and downloads.is_reported(instance.task.id):
                condition = Condition.STAGING

            if condition is Condition.PROVISIONED and waited > self._options.confirm_timeout:
                # The call that accepted the offer may have been lost. If the task starts after all, it no longer
                # belongs to an instance, and is killed.
                self._handle_tasks_ended(instance, Condition.DROPPED, lambda: None)
            elif condition in _NOT_RUNNING_YET and downloads.is_launch_overdue(
                (task.id for task in instance.tasks), waited
            ):
                # This task exists and holds resources. So kill it, and launch the next task only when it has ended.
                message = downloads.describe_overdue_launch(instance.task.id)
                self._crashes.record_crash(instance, CrashKind.NOT_LAUNCHED, message)
                self.kills.kill(instance)

    def _update_condition(
        self, instance: Instance, condition: Condition, status: TaskStatus, then: Callable[[], None]
    ) -> None:
        """Store the new condition of an instance that still has a task, then call `then`.

        If the instance has become unreachable, start the timers of its `unreachableStrategy`. But if the task was being
        stopped anyway, give the task up instead. If the instance is reachable, cancel those timers, and start the
        health checks once the task runs.
        """
        now = self._clock.now()
        if instance.condition is Condition.UNREACHABLE_INACTIVE and condition is Condition.UNREACHABLE:
            # The instance has already been replaced. Keep it inactive, so that it does not count towards the app's
            # instances again. The timer for its removal keeps running.
            self._instances.put(instance, then, quiet=True)
            return

        is_same_condition = condition is instance.condition
        updated = _replace(instance, condition=condition, since=instance.since if is_same_condition else now)
        if condition is Condition.UNREACHABLE:
            if not is_same_condition and updated.agent and updated.goal is Goal.RUNNING:
                # Do not use Mesos' message, "health check timed out". That refers to the master's pings of the agent,
                # but users would blame the app's health checks.
                message = f"instance on {updated.agent.host} became unreachable: the master lost contact with its agent"
                self._history.record_incident(updated, EventKind.LOST, message)

            # The task was to be stopped anyway, and its kill can no longer be confirmed.
            if updated.goal is not Goal.RUNNING or any(self.kills.pending(task.id) for task in updated.tasks):
                self._give_up(updated, condition, then)
                return

            self._instances.put(updated, then, quiet=is_same_condition)
            self._unreachable.start_timers(updated)
            # The host may return under a new agent id, and still have the volumes. Marathon would notice that only in a
            # resource offer, so ask for offers.
            if updated.reservation and not is_same_condition:
                self._launcher.look_for_reservation()
            return

        self._unreachable.cancel_timers(instance.id)
        # The task was launched on the reservation, which proves that the reservation exists. From now on the instance
        # is bound to that reservation.
        if updated.reservation and not updated.reservation.confirmed:
            updated = _replace(updated, reservation=_replace(updated.reservation, confirmed=True))
        self._instances.put(updated, then, quiet=is_same_condition)

        if condition is Condition.RUNNING:
            self._health.watch(updated)
        self._health.record_agent_result(updated, status)

    def _handle_tasks_ended(self, instance: Instance, condition: Condition, then: Callable[[], None]) -> None:
        """Handle the end of all the instance's tasks: prepare its next incarnation, or remove it.

        `then` is called once the change is stored.
        """
        # A reservation is confirmed once Marathon has seen that it exists. Drop an unconfirmed reservation: Mesos may
        # never have made it, and the instance would then wait forever for an offer that contains it.
        kept_reservation = instance.reservation if instance.reservation and instance.reservation.confirmed else None
        is_suspended = instance.goal is Goal.STOPPED and (kept_reservation or instance.hold)
        is_kept = instance.goal is Goal.RUNNING or is_suspended
        # An inactive instance has already been replaced. Another task for it would be one too many.
        if not is_kept or instance.condition is Condition.UNREACHABLE_INACTIVE:
            self._remove(instance, condition, then)
            return

        self._note_outside_cause(instance, condition)
        self._crashes.on_tasks_ended(instance)
        self._forget(instance)
        now = self._clock.now()
        # A requested kill causes no backoff. An exit with status 0 causes one, because otherwise a short command would
        # be restarted without any pause.
        if condition in _FAILURES or any(map(_killed_as_unhealthy, instance.tasks)):
            self._launcher.record_failure(instance)
        self._publish(events.instance_changed(_replace(instance, condition=condition)))

        next_incarnation = _replace(
            instance,
            condition=Condition.SCHEDULED if instance.goal is Goal.RUNNING else Condition.RESERVED,
            since=now,
            incarnation=instance.incarnation + 1,
            agent=instance.agent if kept_reservation else None,
            task=None,
            others=(),
            reservation=kept_reservation,
            crashes=self._crashes.get_series(instance),
            move=_update_move_after_task(instance),
        )
        self._instances.put(next_incarnation, then)
        # Some instances need new volumes (a "site") although they launch no task: an instance that is moving to another
        # agent, or a held instance without volumes. Ask for offers to create those volumes.
        if next_incarnation.needs_site:
            self._launcher.look_for_site()
        if instance.goal is Goal.RUNNING:
            self._launcher.enqueue(instance.app)

    def _note_outside_cause(self, instance: Instance, condition: Condition) -> None:
        """Add an incident to the history if something other than the task itself or Marathon has ended the task."""
        if any(is_host_stopping(task.status) for task in instance.tasks):
            if instance.agent and instance.task and instance.task.started_at:
                message = f"instance on {instance.agent.host} was stopped for a shutdown of its host"
                self._history.record_incident(instance, EventKind.SHUTDOWN, message)
        elif condition in _LOST and instance.task and instance.task.started_at:
            self._note_loss(instance, EventKind.LOST, "was lost")
        elif condition is Condition.KILLED and not any(map(self._killed_by_marathon, instance.tasks)):
            self._note_loss(instance, EventKind.KILLED, "was killed by Mesos")

    def _killed_by_marathon(self, task: InstanceTask) -> bool:
        """Return whether the task was killed on request or for failing its health check.

        Both cases already have an event in the history.
        """
        return self.kills.pending(task.id) or _killed_as_unhealthy(task)

    def _note_loss(self, instance: Instance, kind: EventKind, what: str) -> None:
        """Add the incident "instance on HOST `what`" to the history, if the instance was meant to keep running."""
        status = instance.task.status if instance.task else None
        if instance.agent and instance.goal is Goal.RUNNING:
            reason = f": {status.message}" if status and status.message else ""
            self._history.record_incident(instance, kind, f"instance on {instance.agent.host} {what}{reason}")

    def _handle_partly_ended_pod(self, instance: Instance) -> None:
        """Handle a pod in which some containers have ended, but not all.

        The remaining containers are killed, unless all ended containers have finished normally.
        """
        ended = [task for task in instance.tasks if task.condition.terminal]
        for task in ended:
            self.kills.on_task_ended(task.id)
        if any(task.condition is not Condition.FINISHED for task in ended):
            self.kills.kill(instance)

    def _give_up(self, instance: Instance, condition: Condition, then: Callable[[], None] = lambda: None) -> None:
        """Stop waiting for the instance's unreachable task, and treat the task as ended.

        An instance with a reservation is kept, because its agent may return and offer the reservation again. The
        instance is removed if it has no reservation, or if its goal is Decommissioned.
        """
        # Removing the instance would release its volumes, and destroy the data when the agent returns.
        if instance.reservation and instance.goal is not Goal.DECOMMISSIONED:
            self._handle_tasks_ended(instance, condition, then)
        else:
            self._remove(instance, condition, then)

    def _handle_unknown_task(self, task_id: str, status: TaskStatus, condition: Condition) -> None:
        """Handle the status of a task that has no instance: kill the task, or report that it has ended.

        Such a task was given up earlier, or is missing from a restored backup.
        """
        app_id, instance_id = derive_app_and_instance_id(task_id)
        if condition.terminal:
            self._replaced.note_end(task_id)
            self._unknown_since.get(app_id, {}).pop(task_id, None)
            self._publish(events.unknown_instance_terminated(instance_id, app_id, condition))
            # The task may have left volumes behind. Ask for offers, so that those can be released.
            self._launcher.look_for_unknown_reservation()
        elif status.state not in (TaskState.TASK_UNREACHABLE, TaskState.TASK_LOST):
            self._unknown_since.setdefault(app_id, {}).setdefault(task_id, self._clock.monotonic())
            if status.state is not TaskState.TASK_KILLING:
                # This kill is not queued. If it is lost, the next reconciliation reports the task again.
                self._effects.kill(task_id, status.agent_id.value if status.agent_id else None, None)

    def is_stopping_unknown_task(self, app: RunSpec) -> bool:
        """Return whether one of the app's tasks belongs to no instance, and still has time to stop after its kill."""
        earliest = self._clock.monotonic() - compute_stop_seconds(app, self._options)
        return any(since > earliest for since in self._unknown_since.get(app.id, {}).values())

    def _deactivate(self, instance_id: str) -> None:
        """Mark an unreachable instance as inactive, so that it is replaced. It is kept in case its agent returns."""
        instance = self._instances.get(instance_id)
        if instance and instance.condition is Condition.UNREACHABLE:
            self._instances.put(_replace(instance, condition=Condition.UNREACHABLE_INACTIVE))

    def _expunge(self, instance_id: str) -> None:
        """Remove an instance when the second delay of `unreachableStrategy` is over, unless its agent has returned."""
        instance = self._instances.get(instance_id)
        if instance and instance.condition.unreachable:
            self._remove(instance, instance.condition)

    def _remove(self, instance: Instance, condition: Condition, then: Callable[[], None] = lambda: None) -> None:
        """Remove the instance and release its reservations, and call `then` once that is stored.

        While its volumes are being moved, an instance has a second reservation, the `spare`. If the instance is
        unreachable, Marathon keeps a note that its task may still be running.
        """
        self._forget(instance)
        self._crashes.forget(instance)
        if instance.reservation and instance.reservation.confirmed:
            self._launcher.release(instance.reservation)
        if instance.spare and instance.spare.reservation.confirmed:
            self._launcher.release(instance.spare.reservation)
        self._instances.remove(instance, condition, then)
        if condition.unreachable:
            self._replaced.add(instance)

    def _forget(self, instance: Instance) -> None:
        """Drop the timers, kills and check results of the instance's tasks, and record where the tasks ran."""
        self._history.record_ended_tasks(instance)
        self._unreachable.cancel_timers(instance.id)
        for task in instance.tasks:
            self.kills.on_task_ended(task.id)
            self._health.forget(task.id)
        self._readiness.forget(instance)

    def _store_failure(self, event: events.Event, state: TaskState, message: str) -> None:
        """Store the app's `lastTaskFailure`, for clients and for the next leader.

        `event` is the published event that reported the failure.
        """
        failure = {
            "appId": event["appId"],
            "host": event["host"],
            "message": message[:MAX_MESSAGE_CHARACTERS],
            "slaveId": event["slaveId"],
            "state": state.value,
            "taskId": event["taskId"],
            "timestamp": event["timestamp"],
            "version": event["version"],
        }
        self._effects.persist((LastFailureChanged(event["appId"], failure),), lambda: None)

    def _publish(self, event: events.Event) -> events.Event:
        """Publish the event, and return it with its timestamp."""
        event = events.add_timestamp(event, self._clock.now())
        self._effects.publish(event)
        return event


# Task statuses.


def _combine_task_conditions(instance: Instance) -> Condition:
    """Return the condition of an instance, which is the most important of its tasks' conditions."""
    return min((task.condition for task in instance.tasks), key=_BY_IMPORTANCE.index)


def _with_last_known_details(status: TaskStatus, task: InstanceTask) -> TaskStatus:
    """If the status reports that a task was lost or has returned, add the last known addresses and health.

    The master writes such statuses itself, and leaves those details out. The load balancer and the virtual IP addresses
    need them to keep sending clients to the task.
    """
    last = task.status
    condition = condition_of(status)
    is_loss_or_return = condition.unreachable or task.condition.unreachable
    if last is None or condition.terminal or not is_loss_or_return:
        return status
    healthy = last.healthy if status.healthy is None else status.healthy
    return _replace(status, container_status=status.container_status or last.container_status, healthy=healthy)


def _with_status(instance: Instance, task_id: str, condition: Condition, status: TaskStatus, now: float) -> Instance:
    """Return the instance with a new status and condition for one of its tasks."""
    tasks = []
    for task in instance.tasks:
        if task.id == task_id:
            if status.data is None and task.status:
                # `data` is Docker's description of the container. The master's own updates lack it, so keep the old
                # data.
                status = _replace(status, data=task.status.data)
            since = task.since if condition is task.condition else now
            task = _replace(task, status=status, condition=condition, since=since)
            if condition is Condition.RUNNING and task.started_at is None:
                task = _replace(task, started_at=status.timestamp or now)
        tasks.append(task)
    return _replace(instance, task=tasks[0], others=tuple(tasks[1:]))


def _with_volume_states(instance: Instance, status: TaskStatus) -> Instance:
    """Return the instance with the states of its volumes updated from a task's status.

    A running task marks all volumes as used. A failed launch marks a newly added volume as unusable if the status
    message mentions that volume.
    """
    if instance.reservation is None:
        return instance
    has_failed_to_launch = status.reason is TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED
    volumes = []
    for volume in instance.reservation.volumes:
        state = volume.state
        if status.state is TaskState.TASK_RUNNING:
            state = VolumeState.USED
        elif state is VolumeState.UNUSED and has_failed_to_launch and volume.id in (status.message or ""):
            # The message is searched because Mesos has no field for the volume that is at fault.
            state = VolumeState.UNUSABLE
        volumes.append(_replace(volume, state=state))
    return with_volumes(instance, volumes)


def _update_move_after_task(instance: Instance) -> Relocation | None:
    """Return the record of the instance's move to another agent, updated now that the instance's tasks have ended.

    A move copies the volumes to the new agent, and can be cancelled until a task may have written to the copies.
    `switched_at` is the number of the first incarnation that may have written. If the tasks of that incarnation never
    started, they wrote nothing. So `switched_at` advances to the next incarnation, and the move can still be cancelled.
    """
    move = instance.move
    if move and move.switched_at == instance.incarnation and all(map(_never_started, instance.tasks)):
        return _replace(move, switched_at=instance.incarnation + 1)
    return move


def _never_started(task: InstanceTask) -> bool:
    """Return whether Mesos has reported that the task never started.

    A task that is merely lost does not count, because it may have run without Marathon hearing of it.
    """
    if task.status is None or task.started_at is not None:
        return False
    return task.status.state is TaskState.TASK_ERROR or task.status.reason in _ENDED_IN_LAUNCH


def _is_launch_lost(instance: Instance, status: TaskStatus) -> bool:
    """Return whether the status shows that the task's launch never reached the agent.

    That is assumed if the task was never seen running, and its unreachable agent has returned without knowing the task.
    """
    is_unknown = status.state is TaskState.TASK_GONE and status.reason is TaskStatus.Reason.REASON_RECONCILIATION
    return is_unknown and instance.condition.unreachable and all(task.started_at is None for task in instance.tasks)


def _is_same_status(last: TaskStatus, status: TaskStatus) -> bool:
    """Return whether two statuses report the same state, health, check result and container details."""
    return (last.state, last.healthy, last.check_status, last.container_status) == (
        status.state,
        status.healthy,
        status.check_status,
        status.container_status,
    )


def _killed_as_unhealthy(task: InstanceTask) -> bool:
    """Return whether the agent has killed the task because its health check failed."""
    return task.condition is Condition.KILLED and task.status is not None and task.status.healthy is False
