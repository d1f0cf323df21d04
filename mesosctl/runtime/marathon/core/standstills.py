"""Finds the apps and jobs that will stay stuck until an operator acts.

Marathon's API reports them to the commands `status` and `doctor`. An app is stuck if it has a *hold* that never
expires, which keeps its instances stopped while their volumes are filled. A job is stuck if it must wait for a run
whose agent is unreachable.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from mesosctl.runtime.marathon.core.job_runner import JobRunner
from mesosctl.runtime.marathon.core.job_runs import is_unreachable
from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.shared.lost_data import advise_on_lost_volume
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD
from mesosctl.shared.marathon_model.answers.troubles import BlockedJob, HeldApp


def find_held_apps(diagnoses: Iterable[Diagnosis], instances_of: Callable[[str], list[Instance]]) -> Iterator[HeldApp]:
    """Yield the apps that are held stopped, except those whose holds will all expire.

    A backup or a move keeps renewing a short hold, so the instance starts again by itself if that command dies.
    """
    for diagnosis in diagnoses:
        if diagnosis.awaiting_restore:
            yield from describe_lost_volumes(instances_of(diagnosis.id))
        if diagnosis.cause != "held":
            continue
        holds = [instance.hold for instance in instances_of(diagnosis.id) if instance.hold]
        # An app that a restore has created, but not yet scaled up, is held by a label instead.
        if not holds or any(hold.seconds is None and hold.reason != LOST_VOLUME_HOLD for hold in holds):
            yield HeldApp(diagnosis.id, diagnosis.message)


def describe_lost_volumes(instances: Iterable[Instance]) -> Iterator[HeldApp]:
    """Yield a report for each of an app's instances that awaits a restore."""
    held = [instance for instance in instances if instance.awaits_restore]
    for instance in held:
        on_host = f" on {instance.hold.host}" if instance.hold and instance.hold.host else ""
        message = f"the instance {instance.id} has lost its volume{on_host}, and stays stopped"
        fix = advise_on_lost_volume(instance.app_id, instance.id if len(held) > 1 else "")
        yield HeldApp(instance.app_id, message, fix)


def find_blocked_jobs(runner: JobRunner) -> Iterator[BlockedJob]:
    """Yield the jobs whose schedule starts no new run, because the previous run is on an unreachable agent."""
    for id, job in sorted(runner.jobs.items()):
        if not job.forbids_overlap:
            continue
        for run in runner.state(id).active:
            if run.task and is_unreachable(run.task):
                yield BlockedJob(id, run.id, run.task.host)
