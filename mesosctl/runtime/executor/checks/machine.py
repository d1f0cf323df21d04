"""Decides when a task is checked, and what follows from the results. Synchronous and without I/O; the time comes from a
clock.

As in Apache Mesos (src/checks/), the next attempt begins an interval after the end of the last one. A check reports
every change of its result. A health check reports the first success, every failure and every recovery. Failures before
the first success do not count during the grace period. An attempt that never reached the task does not count at all.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.executor.checks.targets import (
    GiveUp,
    NotTried,
    Result,
    ResultHandler,
    Target,
    check_target,
    describe_failure,
    health_target,
    is_success,
)
from mesosctl.runtime.protocol.basics import Labels
from mesosctl.runtime.protocol.tasks import CheckInfo, CheckStatusInfo, HealthCheck, TaskInfo
from mesosctl.runtime.task_labels import CHECK_HOST, CHECK_REPORTS_EARLY, CHECK_STARTS_EARLY, label_value

_EARLY_INTERVAL_SECONDS = 1.0
"""Between the attempts of a health check that starts during its delay."""


class CheckProber(Protocol):
    def probe(self, target: Target, done: ResultHandler) -> GiveUp:
        """Try a target. `done` is called once, later. Returns a function that cancels the attempt; `done` is not
        called then."""


class Observer(Protocol):
    def health_changed(self, healthy: bool | None, cause: str | None, *, must_kill: bool) -> None:
        """Called with a result of the health check that must be reported, and the cause of a failure.

        `healthy` is None for a failure in the grace period. `must_kill`: it failed too often.
        """

    def check_changed(self, status: CheckStatusInfo) -> None: ...


class TaskChecks:
    """The checks of a task that has just been started."""

    def __init__(self, task: TaskInfo, clock: Clock, prober: CheckProber, observer: Observer) -> None:
        """Raises ValueError if a check is not valid."""
        self._rhythms: list[_Rhythm] = []
        if task.health_check:
            health = _Health(task.health_check, task.labels, clock, observer)
            starts_early = label_value(task.labels, CHECK_STARTS_EARLY) is not None
            pace = _pace(task.health_check)
            self._rhythms.append(_Rhythm(pace, clock, prober, health.target, health.heard, starts_early=starts_early))
        if task.check:
            check = _Check(task.check, observer)
            self._rhythms.append(_Rhythm(_pace(task.check), clock, prober, check.target, check.heard))

    def pause(self) -> None:
        """Stop checking until `resume`, and cancel attempts in progress. For good if the task has ended."""
        for rhythm in self._rhythms:
            rhythm.pause()

    def resume(self) -> None:
        """Check again at once."""
        for rhythm in self._rhythms:
            rhythm.resume()


def empty_status(check: CheckInfo | None) -> CheckStatusInfo | None:
    """The status of a check without a result."""
    return check_status(check, None) if check else None


def check_status(check: CheckInfo, result: Result) -> CheckStatusInfo:
    status = CheckStatusInfo
    match check.type:
        case CheckInfo.Type.COMMAND:
            return status(type=check.type, command=status.Command(result))
        case CheckInfo.Type.HTTP:
            return status(type=check.type, http=status.Http(result))
        case _:
            return status(type=check.type, tcp=status.Tcp(None if result is None else bool(result)))


class _Check:
    def __init__(self, info: CheckInfo, observer: Observer) -> None:
        self.target = check_target(info)
        self._info = info
        self._observer = observer
        self._last = check_status(info, None)

    def heard(self, result: Result, problem: str = "") -> None:
        status = check_status(self._info, result)
        if status != self._last:
            self._last = status
            self._observer.check_changed(status)


class _Health:
    def __init__(self, info: HealthCheck, labels: Labels | None, clock: Clock, observer: Observer) -> None:
        self.target = health_target(info, label_value(labels, CHECK_HOST))
        self._reports_early = label_value(labels, CHECK_REPORTS_EARLY) is not None
        self._early_cause = ""
        self._info = info
        self._clock = clock
        self._observer = observer
        self._grace_ends = clock.monotonic() + info.grace_period_seconds
        self._was_healthy = False
        self._failures = 0
        """Consecutive failures."""

    def heard(self, result: Result, problem: str = "") -> None:
        if is_success(self.target, result):
            if not self._was_healthy or self._failures:
                self._observer.health_changed(True, None, must_kill=False)
            self._was_healthy = True
            self._failures = 0
            return
        cause = problem or describe_failure(self.target, result)
        if self._was_healthy or self._clock.monotonic() >= self._grace_ends:
            self._failures += 1
            must_kill = self._failures >= self._info.consecutive_failures
            self._observer.health_changed(False, cause, must_kill=must_kill)
        elif self._reports_early and cause != self._early_cause:
            self._early_cause = cause
            self._observer.health_changed(None, cause, must_kill=False)


@dataclass(frozen=True)
class _Pace:
    """All times are in seconds."""

    delay: float
    interval: float
    timeout: float


def _pace(check: CheckInfo | HealthCheck) -> _Pace:
    return _Pace(check.delay_seconds, check.interval_seconds, check.timeout_seconds)


class _Rhythm:
    """Tries a target repeatedly, one attempt at a time.

    One that `starts_early` also tries during its delay, until the first success. Those failures are not passed on.
    """

    def __init__(
        self,
        pace: _Pace,
        clock: Clock,
        prober: CheckProber,
        target: Target,
        heard: Callable[[Result, str], None],
        *,
        starts_early: bool = False,
    ) -> None:
        self._pace = pace
        self._clock = clock
        self._prober = prober
        self._target = target
        self._heard = heard
        self._give_up: GiveUp | None = None
        self._paused = False
        self._early_until = clock.monotonic() + pace.delay if starts_early else -math.inf
        self._is_early_attempt = False
        first = min(pace.delay, _EARLY_INTERVAL_SECONDS) if starts_early else pace.delay
        self._timer: Timer = clock.after(first, self._try)
        """For the next attempt, or for the timeout of this one."""

    def pause(self) -> None:
        self._paused = True
        self._timer.cancel()
        self._stop_trying()

    def resume(self) -> None:
        if self._paused:
            self._paused = False
            self._timer = self._clock.after(0, self._try)

    def _try(self) -> None:
        self._is_early_attempt = self._clock.monotonic() < self._early_until
        if self._pace.timeout > 0:
            self._timer = self._clock.after(self._pace.timeout, self._too_late)
        self._give_up = self._prober.probe(self._target, self._done)

    def _too_late(self) -> None:
        self._done(self._stop_trying(), f"No answer within {self._pace.timeout:g} s")

    def _done(self, result: Result | NotTried, problem: str = "") -> None:
        self._give_up = None
        self._timer.cancel()
        if self._is_early_attempt and (isinstance(result, NotTried) or not is_success(self._target, result)):
            self._timer = self._clock.after(_EARLY_INTERVAL_SECONDS, self._try)
            return

        self._early_until = -math.inf
        self._timer = self._clock.after(self._pace.interval, self._try)
        if not isinstance(result, NotTried):
            self._heard(result, problem)

    def _stop_trying(self) -> NotTried | None:
        give_up, self._give_up = self._give_up, None
        return give_up() if give_up else None
