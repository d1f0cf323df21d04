"""Runs Marathon's jobs: commands that run to completion, on request or on a schedule.

Each execution of a job is a *run*, and each attempt of a run is one Mesos task. `JobRunner` starts runs, launches their
tasks, and follows the tasks until they end. Apps are served first from each resource offer, and jobs get the rest.
`timetable.py` decides which scheduled times are due. `job_runs.py` decides what a status update means for a run.

A run is stored together with its scheduled time, and a task is stored before it is launched. So a newly elected
Marathon leader starts nothing twice: it asks the master about the tasks that it finds in the store.

A job's `planned_until` is the time up to which its schedule has been dealt with. After a restore from a backup, that
time is out of date, and runs could be repeated. So the runner keeps a marker, `JobsCurrent`, in the store. A restore
deletes the marker, which tells the next leader to skip the past scheduled times.
"""

from __future__ import annotations

import math
import string
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from random import Random
from typing import NamedTuple

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core import job_runs, timetable
from mesosctl.runtime.marathon.core.conditions import condition_of
from mesosctl.runtime.marathon.core.downloads import Downloads
from mesosctl.runtime.marathon.core.effects import MarathonEffects
from mesosctl.runtime.marathon.core.grace_periods import make_kill_policy
from mesosctl.runtime.marathon.core.job_structs import (
    JobChange,
    JobChanged,
    JobsCurrent,
    JobState,
    JobStateChanged,
    Run,
    RunTask,
    StoredJobs,
)
from mesosctl.runtime.marathon.core.obstacles import DeclinedOffer, find_obstacle
from mesosctl.runtime.marathon.core.offer_matching import Match, Matcher, RemainingOffer
from mesosctl.runtime.marathon.core.offer_resources import ResourcePool
from mesosctl.runtime.marathon.core.secrets import SecretStore, SecretValues, UnavailableSecretError
from mesosctl.runtime.marathon.core.set_aside import Faults, check_launch_size
from mesosctl.runtime.marathon.core.task_info import make_task_info
from mesosctl.runtime.marathon.fair_share import TurnQueue
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from mesosctl.shared.marathon_model import App, ValidationError, Violation
from mesosctl.shared.marathon_model.answers.set_aside import SetAside
from mesosctl.shared.marathon_model.field_table import TOTAL_JOB_RUNS, TOTAL_JOBS
from mesosctl.shared.marathon_model.job import JobSpec, make_job_app
from mesosctl.shared.marathon_model.validation_limits import check_room_for_one_more, find_excess, job_pattern_excess

MAX_ACTIVE_RUNS = 100
"""The limit on the runs that one job can have at the same time."""
ONE_OFF_SECONDS = 600.0
"""A one-off job is removed this long after its run, unless its client has removed the job first.

A one-off job is a job that a client creates in order to run it a single time.
"""
_TICK_SECONDS = 1.0
"""How often the schedules are checked. One long timer until the next run would miss changes of the system's time."""
_ASK_SECONDS = 30.0
"""The interval at which the master is asked about a task whose state is in doubt."""


class TooManyRunsError(Exception):
    """The job already has `MAX_ACTIVE_RUNS` active runs."""


class JobLaunch(NamedTuple):
    """A job's task that is ready to be launched. `launch_bytes` is the approximate size of the launch message."""

    task: TaskInfo
    left: ResourcePool
    """The rest of the offer."""
    launch_bytes: int


@dataclass
class _RunWatch:
    """What this leader knows about an active run in addition to what is stored. Times are on the monotonic clock."""

    created: float
    """When the run was created."""
    launched: float
    """When its current task was launched, or was taken over from the store."""
    contacted: float
    """When the master was last asked to launch, report or kill its task."""
    awaits_exit_code: bool = False
    """Whether the runner is waiting for the agent's own status update, because the master has reported a failure
    without an exit code.
    """
    may_be_in_flight: bool = True
    """Whether the master may still accept the task's launch. A new connection to a master voids all earlier offers."""
    observable_since: float | None = None
    """Since when the task's status updates have been able to reach this Marathon.

    The time is set at the launch. A new connection to a master resets it to None, until the task's next status arrives.
    """


@dataclass
class _JobEntry:
    """A job as the runner holds it.

    `app` describes the job's task as if it were an app, so that the code for matching offers and launching apps can be
    reused.
    """

    job: JobSpec
    app: App
    state: JobState
    idle_since: float
    """When the job's state was last saved. Without active runs, the job has been idle since then."""
    upcoming: float = math.inf
    """The next scheduled time, or infinity if there is none."""
    watches: dict[str, _RunWatch] = field(default_factory=dict)
    """What this leader knows about each active run, by run id."""
    declined: dict[str, DeclinedOffer] = field(default_factory=dict)
    """The last offer that each agent made and the job could not use, by agent id. It serves to explain why a run
    waits.
    """


@dataclass(eq=False, repr=False)
class JobRunner:
    """Keeps all jobs and their runs, and launches their tasks.

    `_want_offers` is called when a run begins to wait for an offer. If working on one job raises an exception, that job
    is "set aside": it is paused for a while (see `set_aside.py`), and the other jobs are not affected.
    """

    _options: Options
    _clock: Clock
    _effects: MarathonEffects
    _random: Random
    _matcher: Matcher
    _secrets: SecretStore
    _want_offers: Callable[[], None]
    _downloads: Downloads

    def __post_init__(self) -> None:
        self._entries: dict[str, _JobEntry] = {}
        self._waiting: TurnQueue[str] = TurnQueue()
        """The ids of the runs that want an offer now. The queue serves the jobs in rotation."""
        self._active_runs = 0
        self._faults = Faults(self._clock)
        self._timer: Timer | None = None
        self._connected = False
        self._framework_id = ""

    def start(self, stored: StoredJobs) -> None:
        """Take over the jobs from the store as the new leader, and begin to follow their schedules."""
        now = self._clock.now()
        for id, job in stored.jobs.items():
            state = stored.states.get(id, JobState(planned_until=now))
            entry = self._entries[id] = _JobEntry(job, make_job_app(job), state, idle_since=self._clock.monotonic())
            entry.watches = {run.id: self._make_watch(age=max(0.0, now - run.created_at)) for run in state.active}
            self._active_runs += len(state.active)
            with self._faults.contain_errors(id, "read its schedule"):
                if not stored.current:  # the store was restored from a backup
                    self._skip_work_from_backup(entry)
                self._update_next_run_time(entry)

        if self._entries:
            self._effects.persist((JobsCurrent(),), self._keep_ticking)

    # Requests from the REST API.

    @property
    def jobs(self) -> Mapping[str, JobSpec]:
        return {id: entry.job for id, entry in self._entries.items()}

    @property
    def apps(self) -> list[App]:
        """The task of each job, described as an app."""
        return [entry.app for entry in self._entries.values()]

    def get(self, id: str) -> JobSpec | None:
        return self._entries[id].job if id in self._entries else None

    def state(self, id: str) -> JobState:
        return self._entries[id].state

    def get_next_run_time(self, id: str) -> float | None:
        """Return the job's next scheduled time, or None if there is none."""
        at = self._entries[id].upcoming
        return None if at == math.inf else at

    def set_aside(self) -> list[SetAside]:
        """Return the jobs that were set aside because working on them raised an exception."""
        return [SetAside("job", id, self._faults.reason(id) or "") for id in self._faults.ids()]

    def explain_waiting(self, id: str) -> str:
        """Return a message that explains why the job's waiting runs have no task."""
        entry = self._entries[id]
        if reason := self._faults.reason(id):
            return reason
        if not self._connected:
            return "Marathon is not connected to a master"
        if violation := next(self._secrets.violations(entry.app), None):
            return violation.message
        if not entry.declined:
            return "no agent has made an offer"
        return find_obstacle(
            entry.app, list(entry.declined.values()), (), self._matcher.get_accepted_roles(entry.app)
        ).message

    def check(self, job: JobSpec) -> None:
        """Check that the job is within the limits and small enough to be stored. Raise ValidationError if not."""
        stored, limits = self.get(job.id), self._options.limits
        violations = find_excess(job, limits, stored)
        if stored is None:
            violations += check_room_for_one_more(TOTAL_JOBS, len(self._entries), limits)
        violations += job_pattern_excess(job, (entry.job for entry in self._entries.values()), limits)
        if violations:
            raise ValidationError(*violations)
        self._effects.check((JobChanged(job.id, job),))

    def put(self, job: JobSpec) -> None:
        """Create or replace a job that has already been validated. Its running tasks are not affected.

        Raise ValidationError as `check` does.
        """
        self.check(job)

        change = JobChanged(job.id, job)
        old = self._entries.get(job.id)
        app = make_job_app(job)
        now = self._clock.now()
        # Start any run that is still due under the old schedule, before the schedule is replaced.
        if old:
            self._start_due_run(old)

        entry = self._entries[job.id] = old or _JobEntry(job, app, JobState(), self._clock.monotonic())
        if old is None or job.schedule != old.job.schedule:
            entry.state = replace(entry.state, planned_until=now)
        entry.job, entry.app, entry.declined = job, app, {}
        self._faults.forget(job.id)
        self._update_next_run_time(entry)

        self._effects.persist((JobsCurrent(), JobStateChanged(job.id, entry.state), change), self._keep_ticking)
        has_waiting_runs = self._waiting.work_of(job.id)
        if has_waiting_runs:
            self._want_offers()

    def remove(self, id: str) -> None:
        """Remove a job with its history, and kill its tasks."""
        entry = self._entries.pop(id)
        self._faults.forget(id)
        self._active_runs -= len(entry.state.active)
        for run in entry.state.active:
            self._waiting.discard(_run_key(entry, run))

        def kill() -> None:
            for task in filter(None, (run.task for run in entry.state.active)):
                self._effects.kill(task.id, task.agent_id, make_kill_policy(entry.app))

        changes: list[JobChange] = [JobChanged(id, None), JobStateChanged(id, None)]
        self._effects.persist(changes, kill)

    def run(self, id: str, suffix: str = "") -> Run:
        """Start a run now, and return it. The schedule's concurrency policy, which may forbid parallel runs, is
        ignored.

        `suffix` becomes the end of the run's id. If a run with that suffix exists, the client is repeating its request,
        and gets the existing run.

        Raise TooManyRunsError if this job has too many active runs. Raise ValidationError if all jobs together have too
        many.
        """
        entry = self._entries[id]
        for run in (*entry.state.active, *entry.state.finished):
            if suffix and run.id.endswith(suffix):
                return run

        if len(entry.state.active) >= MAX_ACTIVE_RUNS:
            raise TooManyRunsError
        if violations := self._check_total_runs(entry.state):
            raise ValidationError(*violations)
        return self._add_run(entry, entry.state, suffix=suffix)

    def stop(self, id: str, run: Run, reason: str) -> None:
        """Stop an active run. The run stays active until its task has ended, unless the task's agent is unreachable."""
        entry = self._entries[id]
        if run.task is None:
            self._fail(entry, run, reason)
        else:
            run = replace(run, stopping=run.stopping or reason)
            self._save_run(entry, run, lambda: self._kill(entry, run))
            self._give_up_if_unreachable(entry, run)

    # Offers and status updates from the Mesos master.

    @property
    def wants_offers(self) -> bool:
        return bool(self._waiting)

    def on_connected(self, framework_id: str) -> None:
        """Ask the master about all tasks of jobs, and ask for offers if runs are waiting."""
        self._connected, self._framework_id = True, framework_id
        for entry, run in self._iter_active_runs():
            watch = entry.watches[run.id]
            watch.observable_since, watch.may_be_in_flight = None, False
        self.reconcile(least_age=0.0)
        if self._waiting:
            self._want_offers()

    def on_disconnected(self) -> None:
        self._connected = False

    def reconcile(self, least_age: float) -> None:
        """Ask the master about the tasks that were launched at least `least_age` seconds ago."""
        launched_by = self._clock.monotonic() - least_age
        tasks = [
            (run.task.id, run.task.agent_id)
            for entry, run in self._iter_active_runs()
            if run.task and entry.watches[run.id].launched <= launched_by
        ]
        if tasks and self._connected:
            self._effects.reconcile(tasks)

    def list_waiting_job_ids(self) -> list[str]:
        """Return the ids of the jobs that want an offer, in the order in which they should be served."""
        return self._waiting.owners()

    def launch(self, id: str, remaining: RemainingOffer) -> JobLaunch | None:
        """Return the launch of one of the job's waiting runs, or None if no run can be launched on `remaining`.

        `remaining` is the unused rest of an offer. The caller must not send the launch to the master until the pending
        changes are stored.
        """
        if id not in self._entries or self._faults.is_paused(id):
            return None
        with self._faults.contain_errors(id, "launch it"):
            if launch := self._launch_run(self._entries[id], remaining):
                self._waiting.end_turn(id)
                return launch
        return None

    def _launch_run(self, entry: _JobEntry, remaining: RemainingOffer) -> JobLaunch | None:
        """Assign a task to the job's longest-waiting run, and return the launch. Return None if that is not possible.

        Runs that have already waited too long are ended and skipped.
        """
        active = {run.id: run for run in entry.state.active}
        waiting = (active[run_id] for run_id in self._waiting.work_of(entry.job.id))
        run = next((run for run in waiting if not self._end_if_late(entry, run)), None)
        if run is None:
            return None

        # Placement constraints look at an app's other instances. A job has none, hence the empty tuple.
        match = self._matcher.match(entry.app, remaining, (), self._clock.now())
        if not isinstance(match, Match):
            entry.declined[remaining.agent.id] = DeclinedOffer(remaining, match)
            return None

        try:
            secrets = self._secrets.resolve(entry.app)
        except UnavailableSecretError:
            # All of the job's runs leave the queue until the secret is available again.
            for blocked in entry.state.active:
                self._waiting.discard(_run_key(entry, blocked))
            return None

        size = check_launch_size(entry.app, secrets)
        return JobLaunch(self._assign_task(entry, run, match, secrets), match.left, size)

    def handle_status(self, status: TaskStatus) -> bool:
        """Apply a status update to its run, and acknowledge the update once the result is stored.

        Return False, and do nothing, if the task does not belong to a job. A job's task is killed unless it is the
        current task of an active run.
        """
        task_id = status.task_id.value
        if (ids := job_runs.parse_task_id(task_id)) is None:
            return False

        def acknowledge() -> None:
            self._effects.acknowledge(status)

        job_id, run_id = ids
        entry = self._entries.get(job_id)
        run = next((run for run in entry.state.active if run.id == run_id), None) if entry else None
        # The task is unwanted if its job was removed, if its run is over, or if it is an earlier attempt of the run.
        if entry is None or run is None or run.task is None or run.task.id != task_id:
            needs_no_kill = status.state in (TaskState.TASK_UNREACHABLE, TaskState.TASK_LOST, TaskState.TASK_KILLING)
            if not condition_of(status).terminal and not needs_no_kill:
                self._effects.kill(task_id, status.agent_id.value if status.agent_id else None, None)
            # This update may be a repetition of an update that is still being stored. So acknowledge it only after the
            # pending writes.
            self._effects.persist((), acknowledge)
            return True

        watch = entry.watches[run.id]
        if watch.observable_since is None:
            watch.observable_since = self._clock.monotonic()
        # A status without a uuid is the master's answer to a question from Marathon, which Mesos calls reconciliation.
        is_reconciliation = status.uuid is None
        if status.state is TaskState.TASK_FAILED and is_reconciliation and not watch.awaits_exit_code:
            # The master's answer to a reconciliation lacks the exit code. Wait for the agent to resend its own update.
            watch.awaits_exit_code = True
            watch.contacted = self._clock.monotonic()
            return True

        if not run.stopping and job_runs.is_lost_launch(
            run.task, status, self._framework_id, may_be_in_flight=watch.may_be_in_flight
        ):
            # The task is forgotten, and the run waits for another offer.
            self._save_run(entry, replace(run, tasks=run.tasks[:-1]), acknowledge)
            return True

        updated_run = job_runs.apply_status(
            run, run.task, status, entry.job.run.restart, self._get_run_age(watch), self._clock.now()
        )
        self._save_run(entry, updated_run, acknowledge)
        if updated_run.finished_at is None:
            self._give_up_if_unreachable(entry, updated_run)
        return True

    # Schedules.

    def _keep_ticking(self) -> None:
        """Schedule the next tick, unless one is scheduled or there are no jobs."""
        if self._timer is None and self._entries:
            self._timer = self._clock.after(_TICK_SECONDS, self._tick)

    def _tick(self) -> None:
        """Check the active runs of every job, start the runs that are due, and remove expired one-off jobs."""
        self._timer = None
        self._keep_ticking()

        for id, entry in list(self._entries.items()):
            with self._faults.contain_errors(id, "follow its schedule and its runs"):
                for run in entry.state.active:
                    self._check_run(entry, run)
                self._start_due_run(entry)
            is_long_idle = not entry.state.active and self._clock.monotonic() - entry.idle_since > ONE_OFF_SECONDS
            if entry.job.is_one_off and is_long_idle:
                self.remove(id)

    def _update_next_run_time(self, entry: _JobEntry) -> None:
        schedule = entry.job.schedule
        entry.upcoming = timetable.find_next_time(schedule, entry.state) if schedule else math.inf

    def _start_due_run(self, entry: _JobEntry) -> None:
        """Start a run if a scheduled time is due, or record the time as missed if a limit forbids another run."""
        schedule, now = entry.job.schedule, self._clock.now()
        if schedule is None:
            return
        # There is nothing to do before the next scheduled time, unless the clock was set back.
        if entry.state.planned_until <= now < entry.upcoming:
            return

        state, planned_at = timetable.take_due_time(schedule, entry.state, now)
        if planned_at is None:
            self._save(entry, state)
        elif len(state.active) >= MAX_ACTIVE_RUNS:
            self._save(entry, timetable.with_missed(state, planned_at, f"{MAX_ACTIVE_RUNS} runs were still active"))
        elif violations := self._check_total_runs(state):
            self._save(entry, timetable.with_missed(state, planned_at, violations[0].message))
        else:
            start_within = schedule.startingDeadlineSeconds - (now - planned_at)
            self._add_run(entry, state, planned_at, start_within)
        self._update_next_run_time(entry)

    def _skip_work_from_backup(self, entry: _JobEntry) -> None:
        """Skip the past scheduled times and fail the waiting runs of a job that was restored from a backup.

        Those runs may have been executed after the backup was made, and must not be executed again.
        """
        self._save(entry, replace(entry.state, planned_until=self._clock.now()))
        for run in entry.state.active:
            if run.task is None:
                self._fail(entry, run, "it was waiting when the restored backup was made, and may have run since")
            elif run.task.kept_for:
                self._save_run(entry, replace(run, tasks=(*run.tasks[:-1], replace(run.task, kept_for=""))))

    # Runs.

    def _check_total_runs(self, state: JobState) -> list[Violation]:
        """Return the violations if one more run would exceed the limit on the active runs of all jobs.

        A job without an active run is exempt, so that other jobs cannot keep it from running at all.
        """
        return check_room_for_one_more(TOTAL_JOB_RUNS, self._active_runs, self._options.limits) if state.active else []

    def _add_run(
        self,
        entry: _JobEntry,
        state: JobState,
        planned_at: float | None = None,
        start_within: float | None = None,
        suffix: str = "",
    ) -> Run:
        """Create a run, store `state` with the run added, and queue the run for an offer.

        For a scheduled run, `planned_at` is its scheduled time. Such a run counts as missed unless it is launched
        within `start_within` seconds.
        """
        now = self._clock.now()
        suffix = suffix or "".join(self._random.choices(string.ascii_letters + string.digits, k=5))
        run_id = f"{datetime.fromtimestamp(now, UTC):%Y%m%d%H%M%S}{suffix}"
        run = Run(run_id, created_at=now, planned_at=planned_at, start_within=start_within)
        entry.watches[run.id] = self._make_watch(age=0.0)
        self._save(entry, replace(state, active=(*state.active, run)))
        self._enqueue_if_ready(entry, run)
        return run

    def _assign_task(self, entry: _JobEntry, run: Run, match: Match, secrets: SecretValues) -> TaskInfo:
        """Record a new task of the run on the matched agent, and return the `TaskInfo` to launch."""
        task = RunTask(job_runs.make_task_id(entry.job.id, run), match.agent.id, match.agent.host, self._clock.now())
        # Apache's agent may forget a task when its host loses power. Any agent does so without checkpoints.
        if self._options.checkpoint and not self._options.apache_mesos:
            task = replace(task, kept_for=self._framework_id)
        # The variables have the same names as in Metronome, Mesosphere's job scheduler.
        variables = {"METRONOME_JOB_ID": entry.job.id, "METRONOME_JOB_RUN_ID": run.id}
        info = make_task_info(replace(entry.app, env=variables | entry.app.env), task.id, match, self._options, secrets)

        watch, now = entry.watches[run.id], self._clock.monotonic()
        entry.watches[run.id] = _RunWatch(watch.created, launched=now, contacted=now, observable_since=now)
        entry.declined = {}
        latest_tasks = (*run.tasks, task)[-job_runs.KEPT_TASKS :]
        self._save_run(entry, replace(run, attempts=run.attempts + 1, tasks=latest_tasks))

        # DNS names are derived from a task's name and its `discovery` field. Change both, so that a job's task is not
        # mistaken for an instance of an app with the same name.
        return replace(info, name=f"{run.id}.{info.name}", discovery=None)

    def _check_run(self, entry: _JobEntry, run: Run) -> None:
        """Apply the deadlines of a run, and repeat the calls to the master that may have been lost."""
        watch, task, now = entry.watches[run.id], run.task, self._clock.monotonic()
        if task is None:
            if not self._end_if_late(entry, run):
                self._enqueue_if_ready(entry, run)
        elif not self._connected:
            return
        elif run.stopping:
            if now - watch.contacted >= self._options.kill_retry:
                self._kill(entry, run)
        elif overrun := self._describe_overrun(entry, run):
            self.stop(entry.job.id, run, overrun)
        elif task.state is None or watch.awaits_exit_code:
            # The master has not confirmed the launch, or the exit code has not arrived.
            if now - watch.contacted >= _ASK_SECONDS:
                watch.contacted = now
                self._effects.reconcile([(task.id, task.agent_id)])
        elif not (task.started_at or job_runs.is_unreachable(task)):
            # Count only the time in which updates could arrive. Suppose that a task was starting when the master or
            # Marathon went down. It may have been running ever since.
            waited = 0.0 if watch.observable_since is None else now - watch.observable_since
            if self._downloads.is_launch_overdue([task.id], waited):
                self.stop(entry.job.id, run, self._downloads.describe_overdue_launch(task.id))

    def _enqueue_if_ready(self, entry: _JobEntry, run: Run) -> None:
        """Queue the run for an offer, if its backoff is over and the secrets that it needs are available."""
        key = _run_key(entry, run)
        is_due = key not in self._waiting and self._get_run_age(entry.watches[run.id]) >= run.launch_after
        if is_due and not any(self._secrets.violations(entry.app)):
            # Ask for offers only for the job's first waiting run. All runs of a job need the same resources, so an
            # offer that did not fit the first run would not fit a later run either.
            is_first = not self._waiting.work_of(entry.job.id)
            self._waiting.put(entry.job.id, key, run.id)
            if is_first:
                self._want_offers()

    def _end_if_late(self, entry: _JobEntry, run: Run) -> bool:
        """End a run that has waited too long for an offer, and return whether it was ended.

        A scheduled run that was never launched within its starting deadline counts as missed. After `maxLaunchDelay`
        or `timeoutSeconds`, any run fails.
        """
        age, max_delay = self._get_run_age(entry.watches[run.id]), entry.job.run.maxLaunchDelay
        has_missed_deadline = run.start_within is not None and not run.tasks and age > run.start_within
        if run.planned_at is not None and has_missed_deadline:
            reason = f"not started within startingDeadlineSeconds: {self.explain_waiting(entry.job.id)}"
            self._waiting.discard(_run_key(entry, run))
            self._save(entry, timetable.with_missed(job_runs.without_run(entry.state, run), run.planned_at, reason))
        elif age > run.launch_after + max_delay:
            self._fail(
                entry, run, f"not launched within {max_delay} s (maxLaunchDelay): {self.explain_waiting(entry.job.id)}"
            )
        elif overrun := self._describe_overrun(entry, run):
            # Between two attempts, `run.message` says how the previous task has failed.
            self._fail(entry, run, f"{overrun}: {run.message or self.explain_waiting(entry.job.id)}")
        else:
            return False
        return True

    def _describe_overrun(self, entry: _JobEntry, run: Run) -> str | None:
        """Return the reason for ending a run that has exceeded its job's time limit, or None if it has not."""
        limit = entry.job.run.timeoutSeconds
        if limit is None or self._get_run_age(entry.watches[run.id]) < limit:
            return None
        return f"not finished within {limit} s (timeoutSeconds)"

    def _give_up_if_unreachable(self, entry: _JobEntry, run: Run) -> None:
        """If a run is being stopped and its task is unreachable, fail the run at once.

        The task is killed if it ever returns.
        """
        if run.stopping and run.task and job_runs.is_unreachable(run.task):
            message = f"{run.stopping}; {run.task.host} is unreachable, so its task may still be running"
            tasks = (*run.tasks[:-1], replace(run.task, ended=True))  # the current task is the last one
            self._fail(entry, replace(run, tasks=tasks), message)

    def _kill(self, entry: _JobEntry, run: Run) -> None:
        if watch := entry.watches.get(run.id):
            watch.contacted = self._clock.monotonic()
        if run.task:
            self._effects.kill(run.task.id, run.task.agent_id, make_kill_policy(entry.app))

    def _fail(self, entry: _JobEntry, run: Run, message: str) -> None:
        self._save_run(entry, replace(run, message=message, exit_code=None, finished_at=self._clock.now()))

    def _save_run(self, entry: _JobEntry, run: Run, then: Callable[[], None] = lambda: None) -> None:
        """Take the run out of the queue for offers, store its new version, and then call `then`."""
        self._waiting.discard(_run_key(entry, run))
        self._save(entry, job_runs.with_run(entry.state, run), then)

    def _save(self, entry: _JobEntry, state: JobState, then: Callable[[], None] = lambda: None) -> None:
        """Make `state` the job's state, store it if it has changed, and then call `then`."""
        changes = () if state == entry.state else (JobStateChanged(entry.job.id, state),)
        self._active_runs += len(state.active) - len(entry.state.active)
        entry.state, entry.idle_since = state, self._clock.monotonic()
        entry.watches = {run.id: entry.watches[run.id] for run in state.active}
        if not state.active:
            entry.declined = {}
        self._effects.persist(changes, then)

    def _iter_active_runs(self) -> Iterator[tuple[_JobEntry, Run]]:
        return ((entry, run) for entry in self._entries.values() for run in entry.state.active)

    def _make_watch(self, age: float) -> _RunWatch:
        """Return a new watch for a run that was created `age` seconds ago."""
        now = self._clock.monotonic()
        return _RunWatch(created=now - age, launched=now, contacted=now)

    def _get_run_age(self, watch: _RunWatch) -> float:
        return self._clock.monotonic() - watch.created


def _run_key(entry: _JobEntry, run: Run) -> str:
    return f"{entry.job.id}/{run.id}"
