"""Decides when an executor checks its task, and which results it reports.

A Mesos task can have two kinds of checks:

- A plain check only informs the framework. Every change of the result is reported.
- A health check gets the task killed after too many failures in a row. The first success, every failure and every
  recovery are reported.

The first attempt of a check waits for an *initial delay*. A health check also has a *grace period*, which begins when
the task starts. Failures during the grace period do not count, unless the check has already succeeded once.

As in Apache Mesos (src/checks/), the interval of a check runs from the end of one attempt to the start of the next. An
attempt may never reach the task, for example because the agent is down. It then yields a `NotTried` and does not count.

Three labels of the task adjust the health check:

- `CHECK_STARTS_EARLY` adds attempts during the initial delay.
- `CHECK_REPORTS_EARLY` reports failures during the grace period too, without counting them.
- `CHECK_HOST` sets the HTTP Host header.

This module is synchronous and does no I/O. A `CheckProber` makes the attempts, and the time comes from a `Clock`.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Protocol

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.executor.checks.targets import (
    CancelAttempt,
    NotTried,
    Result,
    ResultHandler,
    Target,
    describe_failure,
    is_success,
    make_check_target,
    make_health_target,
)
from mesosctl.runtime.protocol.basics import Labels
from mesosctl.runtime.protocol.tasks import CheckInfo, CheckStatusInfo, HealthCheck, TaskInfo
from mesosctl.runtime.task_labels import CHECK_HOST, CHECK_REPORTS_EARLY, CHECK_STARTS_EARLY, label_value

_EARLY_INTERVAL_SECONDS = 1.0
"""The interval between the extra attempts that the label `CHECK_STARTS_EARLY` adds during the initial delay."""


class CheckProber(Protocol):
    """Makes single attempts of checks. The implementations are in the module `probes`."""

    def probe(self, target: Target, done: ResultHandler) -> CancelAttempt:
        """Start one attempt on `target`, and return a function that cancels it.

        `done` is called once, later, with the result. It is not called if the attempt is cancelled.
        """


class Observer(Protocol):
    """Receives the results that must be reported. An executor turns them into status updates of the task."""

    def health_changed(self, healthy: bool | None, cause: str | None, *, must_kill: bool) -> None:
        """Handle a result of the health check.

        `healthy` is None for a failure during the grace period. `cause` describes a failure, or a redirect that has
        passed. `must_kill` is true when the check has failed too often in a row.
        """

    def check_changed(self, status: CheckStatusInfo) -> None: ...


class TaskChecks:
    """Runs the check and the health check of a task that has just been started."""

    def __init__(self, task: TaskInfo, clock: Clock, prober: CheckProber, observer: Observer) -> None:
        """Schedule the first attempts. Raises ValueError if a check is not valid."""
        self._loops: list[_CheckLoop] = []
        if task.health_check:
            health = _HealthTracker(task.health_check, task.labels, clock, observer)
            starts_early = label_value(task.labels, CHECK_STARTS_EARLY) is not None
            self._loops.append(
                _CheckLoop(task.health_check, clock, prober, health.target, health.on_result, starts_early=starts_early)
            )

        if task.check:
            check = _CheckTracker(task.check, observer)
            self._loops.append(_CheckLoop(task.check, clock, prober, check.target, check.on_result))

    def pause(self) -> None:
        """Stop checking until `resume` is called, and cancel the attempts in progress.

        This is also how the checks are stopped for good when the task has ended.
        """
        for loop in self._loops:
            loop.pause()

    def resume(self) -> None:
        """Continue after `pause`, with an immediate attempt."""
        for loop in self._loops:
            loop.resume()


def make_check_status(check: CheckInfo, result: Result) -> CheckStatusInfo:
    """Wrap a result in the Mesos message for the check's type.

    The result is an exit code, an HTTP status, or whether a TCP connection was accepted. None means "no result".
    """
    match check.type:
        case CheckInfo.Type.COMMAND:
            return CheckStatusInfo(type=check.type, command=CheckStatusInfo.Command(result))
        case CheckInfo.Type.HTTP:
            return CheckStatusInfo(type=check.type, http=CheckStatusInfo.Http(result))
        case _:
            return CheckStatusInfo(type=check.type, tcp=CheckStatusInfo.Tcp(None if result is None else bool(result)))


class _CheckTracker:
    """Passes a plain check's result to the observer whenever the result changes."""

    def __init__(self, info: CheckInfo, observer: Observer) -> None:
        self.target = make_check_target(info)
        self._info = info
        self._observer = observer
        self._last_status = make_check_status(info, None)

    def on_result(self, result: Result, problem: str = "") -> None:
        status = make_check_status(self._info, result)
        if status != self._last_status:
            self._last_status = status
            self._observer.check_changed(status)


class _HealthTracker:
    """Counts the failures of a health check, and tells the observer the results that must be reported."""

    def __init__(self, info: HealthCheck, labels: Labels | None, clock: Clock, observer: Observer) -> None:
        self.target = make_health_target(info, label_value(labels, CHECK_HOST))
        self._reports_early = label_value(labels, CHECK_REPORTS_EARLY) is not None
        self._last_grace_period_cause = ""
        """The cause of the last failure that was reported during the grace period."""
        self._info = info
        self._clock = clock
        self._observer = observer
        self._grace_ends_at = clock.monotonic() + info.grace_period_seconds
        self._was_healthy = False
        """Whether the check has ever succeeded."""
        self._failures = 0
        """The number of consecutive failures."""

    def on_result(self, result: Result, problem: str = "") -> None:
        """Record the result of one attempt, and report it if necessary.

        `problem` says why the task did not answer, and is empty if it answered.

        A success is reported if it is the first, or if it follows a failure. A failure normally counts and is reported.
        During the grace period and before any success, a failure does not count. It is then reported only if the task
        has the label `CHECK_REPORTS_EARLY`, and only when the cause has changed.
        """
        if is_success(self.target, result):
            if not self._was_healthy or self._failures:
                is_redirect = self._reports_early and result in range(300, 400)
                self._observer.health_changed(True, f"HTTP status {result}" if is_redirect else None, must_kill=False)
            self._was_healthy = True
            self._failures = 0
            return

        cause = problem or describe_failure(self.target, result)
        if self._was_healthy or self._clock.monotonic() >= self._grace_ends_at:
            self._failures += 1
            must_kill = self._failures >= self._info.consecutive_failures
            self._observer.health_changed(False, cause, must_kill=must_kill)
        elif self._reports_early and cause != self._last_grace_period_cause:
            self._last_grace_period_cause = cause
            self._observer.health_changed(None, cause, must_kill=False)


class _CheckLoop:
    """Probes a target repeatedly, one attempt at a time, and passes the results to `on_result`.

    The second argument of `on_result` says why the task did not answer, and is empty if it answered.

    With `starts_early`, the loop also makes attempts during the initial delay, until an attempt succeeds. Failures of
    these early attempts are not passed on.
    """

    def __init__(
        self,
        check: CheckInfo | HealthCheck,
        clock: Clock,
        prober: CheckProber,
        target: Target,
        on_result: Callable[[Result, str], None],
        *,
        starts_early: bool = False,
    ) -> None:
        self._check = check
        self._clock = clock
        self._prober = prober
        self._target = target
        self._on_result = on_result

        self._cancel_probe: CancelAttempt | None = None
        """The function that cancels the attempt in progress, if there is one."""
        self._paused = False
        # An attempt is early if it begins before this time. Minus infinity means that no further attempt is early.
        self._early_until = clock.monotonic() + check.delay_seconds if starts_early else -math.inf
        self._is_early_attempt = False

        first_delay = min(check.delay_seconds, _EARLY_INTERVAL_SECONDS) if starts_early else check.delay_seconds
        self._timer: Timer = clock.after(first_delay, self._start_attempt)
        """The timer for the next attempt, or for the timeout of the attempt in progress."""

    def pause(self) -> None:
        self._paused = True
        self._timer.cancel()
        self._cancel_attempt()

    def resume(self) -> None:
        if self._paused:
            self._paused = False
            self._timer = self._clock.after(0, self._start_attempt)

    def _start_attempt(self) -> None:
        self._is_early_attempt = self._clock.monotonic() < self._early_until
        if self._check.timeout_seconds > 0:
            self._timer = self._clock.after(self._check.timeout_seconds, self._on_timeout)
        self._cancel_probe = self._prober.probe(self._target, self._on_attempt_done)

    def _on_timeout(self) -> None:
        # A timeout normally gives the result None, which counts as a failure. But if the attempt had not reached the
        # task yet, cancelling returns a `NotTried`, which does not count.
        result = self._cancel_attempt()
        self._on_attempt_done(result, f"No answer within {self._check.timeout_seconds:g} s")

    def _on_attempt_done(self, result: Result | NotTried, problem: str = "") -> None:
        """Schedule the next attempt, and pass the result on unless it does not count."""
        self._cancel_probe = None
        self._timer.cancel()
        if self._is_early_attempt and (isinstance(result, NotTried) or not is_success(self._target, result)):
            self._timer = self._clock.after(_EARLY_INTERVAL_SECONDS, self._start_attempt)
            return

        self._early_until = -math.inf
        self._timer = self._clock.after(self._check.interval_seconds, self._start_attempt)
        if not isinstance(result, NotTried):
            self._on_result(result, problem)

    def _cancel_attempt(self) -> NotTried | None:
        """Cancel the attempt in progress, if any. Returns a `NotTried` if it had not reached the task yet."""
        cancel_probe, self._cancel_probe = self._cancel_probe, None
        return cancel_probe() if cancel_probe else None
