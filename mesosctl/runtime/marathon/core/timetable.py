"""Which planned times of a schedule are due, whichever way the clock has moved.

`planned_until` follows the clock, also backwards: a clock that was a year ahead must not silence a job for a year.
`spent` never shrinks, and keeps a time from having a second turn.
"""

from __future__ import annotations

from itertools import islice, takewhile

from msgspec.structs import replace

from mesosctl.runtime.marathon import cron
from mesosctl.runtime.marathon.core.job_structs import JobState, MissedRuns
from mesosctl.shared.marathon_model.job import JobSchedule

_MOST_COUNTED = 1000
"""Missed times that are counted at once."""
_MOST_PERIODS = 8
_MOST_MISSED = 10


def upcoming(schedule: JobSchedule, state: JobState) -> float:
    """The next planned time that has not had its turn."""
    at = cron.next_time(schedule, state.planned_until)
    for first, last in state.spent:
        if first <= at <= last:
            at = cron.next_time(schedule, last)
    return at


def take_due(schedule: JobSchedule, state: JobState, now: float) -> tuple[JobState, float | None]:
    """The state after the times up to now, and the planned time to start a run for. Only the latest one gets a run."""
    passed = takewhile(lambda at: at > state.planned_until, cron.times_until(schedule, now))
    candidates = {*islice(passed, _MOST_COUNTED), upcoming(schedule, state)}
    due = sorted(at for at in candidates if at <= now and not any(first <= at <= last for first, last in state.spent))
    state = replace(state, planned_until=now)
    planned = due.pop() if due and now - due[-1] <= schedule.startingDeadlineSeconds else None
    if due:
        state = with_missed(state, due[-1], "no Marathon was leading, or the clock was set forward", len(due))
    if planned is None:
        return state, None
    state = replace(state, spent=_with_time(state.spent, planned))
    if state.active and schedule.concurrencyPolicy == "FORBID":
        return with_missed(state, planned, "the previous run was still active"), None
    return state, planned


def with_missed(state: JobState, planned_at: float, reason: str, count: int = 1) -> JobState:
    missed = (MissedRuns(planned_at, count, reason), *state.missed)[:_MOST_MISSED]
    return replace(state, missed=missed, missed_count=state.missed_count + count)


def _with_time(periods: tuple[tuple[float, float], ...], at: float) -> tuple[tuple[float, float], ...]:
    """Add a time. If there are too many periods, the closest two are joined, so the gap of a clock step stays open."""
    ordered = sorted([*periods, (at, at)])
    if len(ordered) > _MOST_PERIODS:
        index = min(range(len(ordered) - 1), key=lambda index: ordered[index + 1][0] - ordered[index][1])
        ordered[index : index + 2] = [(ordered[index][0], ordered[index + 1][1])]
    return tuple(ordered)
