"""The table of Prometheus alerts about Marathon's apps, pods and jobs.

mesosctl's own Marathon evaluates each condition itself, and exports the result as a metric. The template of rules.yml
turns each entry of `WORKLOAD_ALERTS` into an alerting rule on that metric.
"""

from typing import NamedTuple


class WorkloadAlert(NamedTuple):
    """An alert that fires while Marathon exports a certain metric for an app, pod or job."""

    name: str
    metric: str
    """The name of Marathon's metric, without its prefix."""
    severity: str
    minutes: int
    """How long the condition must last before the alert fires.

    The value must not exceed 3. After a restart, Prometheus waits this long again before it repeats an alert.
    Alertmanager resolves an alert that has not been repeated for 4 minutes, so a longer wait would send a false
    "resolved" notification.
    """
    summary: str
    """The alert's text, in Prometheus' template syntax."""
    held_by: tuple[str, ...] = ()
    """Other metrics of the same app that keep a firing alert from being resolved, as long as any of them is present.

    Marathon exports these metrics while the alert's condition cannot be judged, or while it comes and goes. For
    example, an app that keeps crashing has all its instances now and then. Its alert about missing instances should not
    be resolved each time.
    """


def _format_summary(what: str, command: str) -> str:
    """Return an alert's text: what is wrong, the reason that Marathon gives, and the mesosctl command to run next."""
    return f"{what}: {{{{ $labels.reason }}}}. Next: mesosctl {command} {{{{ $labels.id }}}}"


_APP, _JOB = "{{ $labels.kind }} {{ $labels.id }}", "job {{ $labels.id }}"

WORKLOAD_ALERTS = (
    WorkloadAlert(
        name="AppBelowInstanceCount",
        metric="instances_missing",
        severity="warning",
        minutes=3,
        summary=_format_summary(f"The {_APP} lacks instances", "app show"),
        held_by=("deploying", "crash_looping"),
    ),
    WorkloadAlert(
        name="AppCrashLooping",
        metric="crash_looping",
        severity="critical",
        minutes=1,
        summary=_format_summary(f"The {_APP} keeps crashing", "app logs"),
        held_by=("deploying",),
    ),
    WorkloadAlert(
        name="DeploymentStuck",
        metric="deploying_stuck",
        severity="warning",
        minutes=2,
        summary=_format_summary(f"The deployment of the {_APP} is stuck", "app show"),
        held_by=("deploying",),
    ),
    WorkloadAlert(
        name="AppNotServed",
        metric="not_served",
        severity="critical",
        minutes=2,
        summary=_format_summary(f"The {_APP} is not served", "app show"),
        held_by=("serving_unconfirmed",),
    ),
    WorkloadAlert(
        name="CertificateOrderFailed",
        metric="order_failing",
        severity="warning",
        minutes=3,  # by then the second attempt has failed too
        summary=_format_summary(f"The {_APP} gets no new certificate", "app show"),
    ),
    WorkloadAlert(
        name="JobFailed",
        metric="job_failing",
        severity="critical",
        minutes=0,
        summary=_format_summary(f"The {_JOB} has failed", "job logs"),
    ),
    WorkloadAlert(
        name="JobMissed",
        metric="job_missing",
        severity="warning",
        minutes=0,
        summary=_format_summary(f"The {_JOB} has missed a run", "job history"),
    ),
)
