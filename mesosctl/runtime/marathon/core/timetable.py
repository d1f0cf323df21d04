"""Decides when a scheduled job is due, even if the system's clock jumps forwards or backwards.

A *planned time* is a moment at which the job's cron schedule calls for a run. A planned time is *spent* once it has
started a run, or was skipped because the previous run was still active. `job_runner.py` calls these pure functions.
They rely on two fields of the job's state:

- `planned_until` is the time up to which the schedule has been processed. When the clock is set back, this field is set
  back too. Otherwise a clock that was briefly a year ahead would stop the job for a year.
- `spent` is a list of intervals `(first, last)` that together contain all spent times. A time is never removed from
  these intervals, so no planned time starts a second run after the clock was set back.
"""

from __future__ import annotations

from itertools import islice, pairwise, takewhile

from msgspec.structs import replace

from mesosctl.runtime.marathon import cron
from mesosctl.runtime.marathon.core.job_structs import JobState, MissedRuns
from mesosctl.shared.marathon_model.job import JobSchedule

_MAX_COUNTED_TIMES = 1000
"""The largest number of missed times that are counted in one call."""
_MAX_SPENT_INTERVALS = 8
_MAX_MISSED_RECORDS = 10


def find_next_time(schedule: JobSchedule, state: JobState) -> float:
    """Return the first planned time after `planned_until` that is not in a spent interval."""
    at = cron.next_time(schedule, state.planned_until)
    for first, last in state.spent:
        if first <= at <= last:
            at = cron.next_time(schedule, last)
    return at


def take_due_time(schedule: JobSchedule, state: JobState, now: float) -> tuple[JobState, float | None]:
    """Advance the schedule to `now`. Return the new state, and the planned time that should start a run, or None.

    Several planned times may be due, but only the latest can start a run. It starts no run if it is more than
    `startingDeadlineSeconds` ago, or if the previous run is still active and the job forbids concurrent runs. Every due
    time that starts no run is recorded as missed.
    """
    newest_first = cron.times_until(schedule, now)
    passed = takewhile(lambda at: at > state.planned_until, newest_first)
    # Examine only the newest `_MAX_COUNTED_TIMES` of the passed times. That limit could leave out the oldest one, which
    # `find_next_time` returns, so add that time explicitly.
    candidates = {*islice(passed, _MAX_COUNTED_TIMES), find_next_time(schedule, state)}
    due = sorted(at for at in candidates if at <= now and not any(first <= at <= last for first, last in state.spent))

    state = replace(state, planned_until=now)
    planned = None
    if due and now - due[-1] <= schedule.startingDeadlineSeconds:
        planned = due.pop()

    # The times that are left in `due` get no run.
    if due:
        state = with_missed(state, due[-1], "no Marathon was leading, or the clock was set forward", len(due))
    if planned is None:
        return state, None

    state = replace(state, spent=_add_spent_time(state.spent, planned))
    if state.active and schedule.concurrencyPolicy == "FORBID":
        return with_missed(state, planned, "the previous run was still active"), None
    return state, planned


def with_missed(state: JobState, planned_at: float, reason: str, count: int = 1) -> JobState:
    """Return the state with a record of `count` missed times. `planned_at` is the last of these times."""
    missed = (MissedRuns(planned_at, count, reason), *state.missed)[:_MAX_MISSED_RECORDS]
    return replace(state, missed=missed, missed_count=state.missed_count + count)


def _add_spent_time(intervals: tuple[tuple[float, float], ...], at: float) -> tuple[tuple[float, float], ...]:
    """Return the spent intervals plus a new interval that consists only of the time `at`.

    If there are then too many intervals, two neighbours are merged, and the times between them count as spent too. The
    neighbours with the smallest gap are chosen, for this reason: if the clock was once far ahead, a spent time lies far
    in the future, after a large gap. The planned times in that gap are still to come, and must not become spent.
    """
    ordered = sorted([*intervals, (at, at)])
    if len(ordered) > _MAX_SPENT_INTERVALS:
        gaps = [next_first - last for (_, last), (next_first, _) in pairwise(ordered)]
        index = gaps.index(min(gaps))
        first, _ = ordered[index]
        _, last = ordered[index + 1]
        ordered[index : index + 2] = [(first, last)]
    return tuple(ordered)
