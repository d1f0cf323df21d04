"""Computes the Prometheus metrics that the alerts about apps, pods and jobs use (docs/monitoring.md).

Each `find_…` function yields the alert conditions that are true right now, and `add_conditions` turns them into
samples. A metric has a sample only while its condition is true. So an alerting rule just tests whether the sample
exists.

The label `reason` must not contain counts or times that change with every scrape, because each new value of a label
creates a new series.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from mesosctl.runtime.marathon.core.job_structs import JobState, Run
from mesosctl.runtime.marathon.core.symptoms import describe_unserved, find_unserved_url
from mesosctl.runtime.prometheus import Exposition
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus, Diagnosis, WaitsFor
from mesosctl.shared.marathon_model.answers.release import CRASHES_UNTIL_FAILURE
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlReason, UrlState
from mesosctl.shared.marathon_model.job import JobSpec

MIN_REPORTED_SECONDS = 60
"""A job's failed or missed run is reported at least this long.

Otherwise a successful run could clear the condition before Prometheus has scraped it.
"""
STALLED_SECONDS = 900
"""A deployment that has no ready instance after this long is reported as stuck."""
_MAX_REASON_CHARACTERS = 200

_HELP_TEXTS = {
    "instances.missing": "Instances that an app or a pod lacks outside a deployment",
    "crash.looping": "An app or a pod with an instance that keeps crashing",
    "deploying": "An app or a pod that is being deployed",
    "deploying.stuck": "An app or a pod whose deployment is unlikely to finish",
    "not.served": "An app with a URL that its labels ask for, and that the ingress does not serve",
    "serving.unconfirmed": "An app with such a URL, for which it cannot be told at the moment",
    "order.failing": "Host names of an app whose last order from the ACME server has failed",
    "job.failing": "A job whose last run has failed, or whose active run keeps failing",
    "job.missing": "A job that has not run since a planned time was missed",
}


class AlertCondition(NamedTuple):
    """A condition that holds now: the metric (a key of `_HELP_TEXTS`), its label `reason`, and its value."""

    metric: str
    reason: str = ""
    value: int = 1


def find_app_conditions(diagnosis: Diagnosis) -> Iterator[AlertCondition]:
    """Yield the alert conditions of an app or a pod: a crash loop, a running or stuck deployment, missing instances.

    `diagnosis` is Marathon's summary of the state of that app or pod. Missing instances are not reported during a
    deployment, unless they await a restore.
    """
    failing = diagnosis.failing  # how the app's tasks fail, if they do
    progress = diagnosis.deploying  # the progress of its deployment, if there is one
    counts = diagnosis.instances

    cause = diagnosis.message
    if failing and diagnosis.status == AppStatus.FAILING:
        cause = f"tasks fail: {failing.ending}"

    if failing and failing.in_a_row >= CRASHES_UNTIL_FAILURE:
        yield AlertCondition("crash.looping", failing.ending)

    if progress:
        yield AlertCondition("deploying")
        # Waiting for the apps that this app depends on does not count as stalling.
        dependencies_done = progress.waits_for != WaitsFor.OTHER_APPS
        is_stalled = dependencies_done and progress.seconds >= STALLED_SECONDS and not progress.ready
        if progress.stuck or is_stalled:
            is_crashing = progress.waits_for == WaitsFor.CRASHES
            yield AlertCondition("deploying.stuck", cause if is_crashing and cause else progress.reason)

    available = (counts.running if counts.healthy is None else counts.healthy) + counts.old
    if held := diagnosis.awaiting_restore:
        reason = "an instance has lost its volume, and stays stopped until it is restored"
        yield AlertCondition("instances.missing", reason, max(len(held), counts.desired - available))
    elif available < counts.desired and not progress:
        reason = f"{available} of {counts.desired} are available; {cause or 'the others are still starting'}"
        yield AlertCondition("instances.missing", reason, counts.desired - available)


def find_url_conditions(urls: Sequence[AppUrl]) -> Iterator[AlertCondition]:
    """Yield a condition if a required URL of an app is not served, or if nobody can tell whether the URL is served.

    An app's labels ask for these URLs, and the ingress (the cluster's load balancer) serves them. `find_unserved_url`
    ignores an app without ready instances, because other alerts cover that case.
    """
    if url := find_unserved_url(urls):
        yield AlertCondition("not.served", describe_unserved(url))
    elif any(url.required and url.state != UrlState.SERVED and url.reason != UrlReason.NO_INGRESS for url in urls):
        yield AlertCondition("serving.unconfirmed")


def find_certificate_order_conditions(failures: Iterable[str]) -> Iterator[AlertCondition]:
    """Yield one condition if any ACME certificate order has failed, with the first message and the count."""
    if messages := list(failures):
        yield AlertCondition("order.failing", messages[0], len(messages))


def find_job_conditions(job: JobSpec, state: JobState, now: float) -> Iterator[AlertCondition]:
    """Yield the alert conditions of a job: a failing run, or a scheduled run that was missed."""
    if job.is_one_off:
        return  # The user who started a one-off job is watching it, and needs no alert.

    if run := _find_failing_run(state, now):
        yield AlertCondition("job.failing", run.message if run.exit_code is None else f"exit status {run.exit_code}")

    if job.schedule and state.missed:
        last_missed = state.missed[0]  # The newest comes first.
        launch_times = (run.tasks[0].staged_at for run in (*state.active, *state.finished) if run.tasks)
        # A later run clears the alert. It does so only once it is `MIN_REPORTED_SECONDS` old, so that Prometheus has
        # time to see the alert.
        if not any(last_missed.planned_at < launched_at <= now - MIN_REPORTED_SECONDS for launched_at in launch_times):
            yield AlertCondition("job.missing", last_missed.reason)


def _find_failing_run(state: JobState, now: float) -> Run | None:
    """Return the run that makes a job count as failing, or None.

    Three kinds of runs count:

    - An active run whose tasks keep failing. With the restart policy ON_FAILURE, such a run may never finish.
    - The latest finished run, if it has failed.
    - Any run that has failed within the last `MIN_REPORTED_SECONDS`.
    """
    for run in state.active:
        if sum(task.ended for task in run.tasks) >= CRASHES_UNTIL_FAILURE:
            return run

    for index, run in enumerate(state.finished):
        is_latest = index == 0
        is_recent = 0 <= now - (run.finished_at or 0) < MIN_REPORTED_SECONDS
        if not run.succeeded and (is_latest or is_recent):
            return run
    return None


def add_conditions(exposition: Exposition, conditions: Iterator[AlertCondition], **labels: str) -> None:
    """Add a gauge sample with these labels for each condition. A reason is shortened and put on one line.

    `exposition` collects the samples of one scrape.
    """
    for metric, reason, value in conditions:
        reason_label = {"reason": " ".join(reason[:_MAX_REASON_CHARACTERS].split())} if reason else {}
        exposition.add(
            f"service.mesosphere.marathon.{metric}", value, "gauge", _HELP_TEXTS[metric], labels | reason_label
        )
