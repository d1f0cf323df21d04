"""Decides how long a task has between SIGTERM and SIGKILL."""

from __future__ import annotations

from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.basics import DurationInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.shared.marathon_model import App, Pod, RunSpec
from mesosctl.shared.marathon_model.pod import PodContainer


def make_kill_policy(app: App, options: Options | None = None) -> KillPolicy | None:
    """Return the policy for an app's tasks, or None to leave the grace period to the executor.

    `options` has the default for apps with persistent volumes.
    """
    default = options.volume_grace_period if options and app.resident else None
    return _to_policy(default if app.taskKillGracePeriodSeconds is None else app.taskKillGracePeriodSeconds)


def make_container_kill_policy(
    pod: Pod, container: PodContainer, volume_grace_period: float | None
) -> KillPolicy | None:
    """Return the policy for the task of a pod's container, or None to leave the grace period to the executor."""
    own = _get_own_seconds(container)
    return _to_policy(volume_grace_period if own is None and pod.resident else own)


def compute_stop_seconds(spec: RunSpec, options: Options) -> float:
    """Return the longest grace period that the definition or the cluster sets for the tasks, or 0."""
    if isinstance(spec, App):
        policies = [make_kill_policy(spec, options)]
    else:
        policies = [make_container_kill_policy(spec, one, options.volume_grace_period) for one in spec.containers]
    return max(policy.grace_period.nanoseconds / 1e9 if policy and policy.grace_period else 0.0 for policy in policies)


def has_own_grace_period(spec: RunSpec) -> bool:
    """Return whether an app, or any container of a pod, sets a grace period."""
    if isinstance(spec, App):
        return spec.taskKillGracePeriodSeconds is not None
    return any(_get_own_seconds(container) is not None for container in spec.containers)


def _get_own_seconds(container: PodContainer) -> float | None:
    return container.lifecycle.killGracePeriodSeconds if container.lifecycle else None


def _to_policy(seconds: float | None) -> KillPolicy | None:
    return None if seconds is None else KillPolicy(DurationInfo(round(seconds * 10**9)))
