"""Reads from a definition how long its instances may take to start, and to recover from failed health checks."""

from __future__ import annotations

from collections.abc import Sequence

from mesosctl.shared.marathon_model.answers.release import LISTEN_SECONDS
from mesosctl.shared.marathon_model.app import AppHealthCheck
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.pod import Pod, PodHealthCheck

_UNLIMITED_FAILURES_SECONDS = 300.0
"""The time to recover if `maxConsecutiveFailures` is 0. Without a limit, a broken instance could block its repair."""


def list_health_checks(spec: RunSpec) -> Sequence[AppHealthCheck | PodHealthCheck]:
    if isinstance(spec, Pod):
        return [container.healthCheck for container in spec.containers if container.healthCheck]
    return spec.healthChecks


def compute_start_seconds(spec: RunSpec) -> float:
    """Return how long a running task may take to open its ports and to pass its health checks."""
    checks = list_health_checks(spec)
    declared = (max(check.gracePeriodSeconds, check.delaySeconds) + check.intervalSeconds for check in checks)
    return max([LISTEN_SECONDS, *declared])


def compute_recovery_seconds(spec: RunSpec) -> float:
    """Return how long the health checks can fail before `maxConsecutiveFailures` is certainly used up."""
    allowances = (
        check.maxConsecutiveFailures * (check.intervalSeconds + check.timeoutSeconds) or _UNLIMITED_FAILURES_SECONDS
        for check in list_health_checks(spec)
    )
    return max(allowances, default=0.0)
