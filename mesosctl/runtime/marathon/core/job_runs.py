"""Pure functions that update the run of a job from its task's status, and move finished runs to the history.

The current task is the last in `run.tasks`. `job_runner.py` calls these functions and stores their results.

A job must not be executed twice. So a run gets another task only if Mesos reports that the previous task has failed or
was never launched. If the task's agent is unreachable, the run waits. If Mesos does not know how the task ended, the
run fails.
"""

from __future__ import annotations

import re
import signal

from msgspec.structs import replace

from mesosctl.runtime import docker_down
from mesosctl.runtime.marathon.core.conditions import condition_of, is_host_stopping
from mesosctl.runtime.marathon.core.job_structs import JobState, Run, RunTask
from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.shared.marathon_model.job import Restart

KEPT_RUNS = 10
"""A job's history keeps this many successful runs, and separately this many failed runs."""
KEPT_TASKS = 5
"""How many of its latest tasks a run remembers."""
_MAX_MESSAGE_CHARACTERS = 500
_FIRST_BACKOFF, _LONGEST_BACKOFF = 2.0, 300.0
_TASK_ID = re.compile(r"([a-z0-9.-]+)_(\d{14}[A-Za-z0-9]{5})\.job-\d+")
_Reason = TaskStatus.Reason


def make_task_id(job_id: str, run: Run) -> str:
    """Return the id of a run's next task. No task of an app or a pod has an id of this form."""
    return f"{job_id}_{run.id}.job-{run.attempts + 1}"


def parse_task_id(task_id: str) -> tuple[str, str] | None:
    """Return the job id and the run id in a task's id, or None if the task does not belong to a job."""
    match = _TASK_ID.fullmatch(task_id)
    return (match[1], match[2]) if match else None


def is_lost_launch(task: RunTask, status: TaskStatus, framework_id: str, *, may_be_in_flight: bool) -> bool:
    """Return whether a status proves that a task has never reached its agent, and never will.

    An agent stores a task before it starts it, and keeps it until Marathon has stored and acknowledged its end. So a
    task without any stored status that the agent lacks was lost on the way. `may_be_in_flight` says whether the master
    could still accept the launch.
    """
    is_from_master = status.source is TaskStatus.Source.SOURCE_MASTER and status.reason is _Reason.REASON_RECONCILIATION
    if not (is_from_master and framework_id and task.kept_for == framework_id):
        return False
    # With both states the master says that the agent has registered without the task. DROPPED means that this master
    # has sent the launch, and GONE that it knows nothing about it.
    return status.state is TaskState.TASK_DROPPED or (status.state is TaskState.TASK_GONE and not may_be_in_flight)


def apply_status(run: Run, task: RunTask, status: TaskStatus, restart: Restart, age: float, now: float) -> Run:
    """Return the run as it is after a status update of its current task.

    `restart` is the job's policy for retries, and `age` is the number of seconds since the run was created. If the run
    is over, the result has `finished_at`. If the run needs another task, that task may be launched once the run is
    `launch_after` seconds old.
    """
    condition = condition_of(status)
    # Ignore a late update that would take a started task back to an earlier state.
    if task.started_at and condition in (Condition.STAGING, Condition.STARTING):
        return run

    started_at = task.started_at or (now if condition is Condition.RUNNING else None)
    task = replace(task, state=status.state, started_at=started_at, ended=condition.terminal, kept_for="")
    run = replace(run, tasks=(*run.tasks[:-1], task))
    if not condition.terminal:
        return run

    message = " ".join((status.message or status.state.value)[:_MAX_MESSAGE_CHARACTERS].split())
    if condition is Condition.FINISHED:
        return replace(run, message=message, exit_code=0, succeeded=True, finished_at=now)
    # If Marathon has killed the task, `stopping` has the reason.
    if run.stopping:
        return replace(run, message=run.stopping, exit_code=None, finished_at=now)

    if condition is Condition.DROPPED and status.reason is _Reason.REASON_INVALID_OFFERS:
        # The master has refused the launch. The task is forgotten, and the run waits for another offer.
        return replace(run, tasks=run.tasks[:-1])
    if (is_host_stopping(status) and status.state is TaskState.TASK_DROPPED) or docker_down.marks_status(status):
        # The agent has not started the task, because its host is shutting down or Docker is down.
        return replace(run, tasks=run.tasks[:-1], launch_after=age + _FIRST_BACKOFF)

    if _is_outcome_unknown(status, condition):
        explanation = f"its task on {task.host} is gone, and Mesos does not know whether it ran to its end"
        return replace(run, message=explanation, exit_code=None, finished_at=now)

    # The task has failed. Retry it with an exponential backoff if the job's restart policy allows that. ERROR means
    # that the master has found the task invalid, so a retry would be useless.
    run = replace(run, message=message, exit_code=_parse_exit_code(message))
    doublings = min(run.attempts - 1, 16)  # capped only so that the power cannot overflow
    retry_at_age = age + min(_FIRST_BACKOFF * 2**doublings, _LONGEST_BACKOFF)
    in_time = restart.activeDeadlineSeconds is None or retry_at_age <= restart.activeDeadlineSeconds
    if restart.policy == "ON_FAILURE" and in_time and condition is not Condition.ERROR:
        return replace(run, launch_after=retry_at_age)
    return replace(run, finished_at=now)


def with_run(state: JobState, run: Run) -> JobState:
    """Return the job's state with `run` in place of the active run that has the same id.

    If `run` has finished, it moves to the history and is counted as a success or a failure. The history keeps only the
    latest `KEPT_RUNS` runs with that outcome.
    """
    if run.finished_at is None:
        return replace(state, active=tuple(run if active.id == run.id else active for active in state.active))

    finished = [run, *state.finished]
    with_same_outcome = [other for other in finished if other.succeeded == run.succeeded]
    dropped = with_same_outcome[KEPT_RUNS:]
    state = replace(without_run(state, run), finished=tuple(other for other in finished if other not in dropped))
    if run.succeeded:
        return replace(state, success_count=state.success_count + 1)
    return replace(state, failure_count=state.failure_count + 1)


def without_run(state: JobState, run: Run) -> JobState:
    return replace(state, active=tuple(active for active in state.active if active.id != run.id))


def is_unreachable(task: RunTask) -> bool:
    return task.state in (TaskState.TASK_UNREACHABLE, TaskState.TASK_LOST) and not task.ended


def _is_outcome_unknown(status: TaskStatus, condition: Condition) -> bool:
    """Return whether a task that is reported as gone may in fact have succeeded, or may still be running.

    Only the task's agent knows how the task ended. A report from any other source leaves the outcome open.
    """
    if status.state in (TaskState.TASK_UNKNOWN, TaskState.TASK_GONE_BY_OPERATOR):
        return True
    return condition in (Condition.GONE, Condition.DROPPED) and status.source is not TaskStatus.Source.SOURCE_AGENT


def _parse_exit_code(message: str) -> int | None:
    """Return the exit code in a status message as a shell would report it (128 + N for a signal), or None.

    A Mesos status has no field for the exit code, so this relies on the wording that executors use.
    """
    if exited := re.search(r"exited with status (\d{1,3})\b", message):
        return int(exited[1])

    # Otherwise the message may end in a signal's description, as in "terminated with signal Killed".
    first_clause = message.removesuffix(" (core dumped)").partition(";")[0]
    for number in signal.Signals:
        if first_clause.endswith(f"signal {signal.strsignal(number)}"):
            return 128 + number
    return None
