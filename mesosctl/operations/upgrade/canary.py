"""Rolls out an upgrade: first to a few hosts, the *canaries*, and to all others only if the canaries still work.

The canaries are rolled back automatically if the upgrade fails on one of them, or if the cluster can no longer do
what it could before (see `operations/regressions`). If a host stops answering, the upgrade only stops.

`mesosctl upgrade` uses this module, and so does a `mesosctl bootstrap` that changes the version.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from mesosctl.engine.failure_causes import raise_refused_login
from mesosctl.engine.step import Step
from mesosctl.inspection.status import status
from mesosctl.model import Host
from mesosctl.model.report import Report, Status
from mesosctl.operations.base import Outcome
from mesosctl.operations.context import ClusterReader, ClusterWriter, raise_if_failed
from mesosctl.operations.stage_guard import NOT_CHECKED
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list
from mesosctl.tasks.status import HostStatus


@frozen(kw_only=True)
class CanaryFailure:
    """The state of the cluster after a failed upgrade of the canaries and the attempt to roll them back."""

    canaries: Sequence[str]
    not_restored: Sequence[str]
    """The canaries whose rollback failed."""
    possibly_upgraded: Sequence[str]
    """Other hosts that may have the new version, from an earlier attempt. They were not rolled back."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Upgraded(Outcome):
    report: Report
    canary_failure: CanaryFailure | None = None


def gather_statuses(context: ClusterReader) -> tuple[dict[str, HostStatus], Report]:
    """Return the status of each selected host that answers, by name. Also return the report, which lists failures."""
    with context.open_run() as run:
        cluster = status.gather_status(run)
    return {host.host: host for host in cluster.hosts if run.is_alive(host.host)}, run.report


def require_answers(context: ClusterReader, report: Report) -> None:
    """Raise MesosctlError if a host has reported its facts, but has failed in this later query of the plan.

    The host would otherwise be changed, or left out, as if it had no services and no previous version.
    """
    reached = {name: host for name, host in report.hosts.items() if name in context.facts}
    raise_if_failed(replace(report, hosts=reached), "nothing was changed; run this again")


def roll_out(
    context: ClusterWriter,
    before: Mapping[str, HostStatus],
    canaries: Sequence[Host],
    steps: Sequence[Step],
    *,
    implicit: bool = False,
) -> Upgraded:
    """Apply the upgrade's steps to the canaries. If the canaries work afterwards, apply the steps to all selected
    hosts.

    `before` is each host's status before the upgrade. The canaries are rolled back after a failure, but not after
    Ctrl-C. If all hosts succeed, each host records that the upgrade is complete. With `implicit`, the hosts also record
    that the upgrade was made by `bootstrap`, and not by `upgrade`.
    """
    report = None
    if canaries:
        report = context.on(*canaries).apply_steps(steps, diff=context.diff, guarded=True)
        guard = context.lazy_guard.guard if context.lazy_guard else None
        # A rollback would restart services too, and nothing is known against the new version.
        causes = {failure.cause for failure in report.failures.values()}
        is_merely_stopped = bool(causes) and causes <= {"connection-lost", "held-back", "quorum"}
        if report.interrupted or NOT_CHECKED in causes or is_merely_stopped:
            return Upgraded(report=report)

        if report.failed:
            _blame_upgrade(report)
            failure = _roll_back(context, before, canaries)
            if guard and not failure.not_restored:
                guard.discard()
            return Upgraded(report=report, canary_failure=failure)
        if guard:
            # If a canary refuses the SSH login, its state is unknown. Stop the upgrade without a rollback.
            raise_refused_login({host.name: guard.disconnected.get(host.name) for host in canaries})

    if not report or len(canaries) < len(context.limit.hosts):
        all_hosts_report = context.apply_steps(steps, diff=context.diff, guarded=True)
        report = merge_canary_report(all_hosts_report, report) if report else all_hosts_report

    if not report.failed:
        with context.open_writing_run(release_locks=True) as run:
            upgrade.mark_complete(run, implicit=implicit)
    return Upgraded(report=report)


def finalize_earlier(context: ClusterWriter) -> None:
    """Finalize an earlier upgrade, by deleting the files that its rollback would need.

    A host that fails here is not reported. The new upgrade follows immediately, and will report the failure.
    """
    if context.apply_steps(upgrade.finalize_steps()).interrupted:
        raise KeyboardInterrupt


def merge_canary_report(report: Report, canary_report: Report) -> Report:
    """Combine the report of the run on all hosts with `canary_report`, from the earlier run on the canaries.

    A canary has little left to change in the second run, so only its stages with a change or a failure are added.
    """
    hosts = dict(report.hosts)
    for name, first in canary_report.hosts.items():
        second = hosts[name]
        if second.failure or second.count(Status.CHANGED):
            eventful = [stage for stage in second.stages if {result.status for result in stage.results} - {Status.OK}]
            hosts[name] = replace(second, stages=[*first.stages, *eventful])
        else:
            hosts[name] = first
    return replace(report, hosts=hosts, seconds=canary_report.seconds + report.seconds)


def _blame_upgrade(report: Report) -> None:
    """Give the canaries whose services did not recover the failure `upgrade`. No canary will keep its changes."""
    for host in report.hosts.values():
        host.has_finished = False
        if host.failure and host.failure.cause == "lost-service":
            host.failure = replace(host.failure, cause="upgrade")


def _roll_back(context: ClusterWriter, before: Mapping[str, HostStatus], canaries: Sequence[Host]) -> CanaryFailure:
    """Roll the canaries back to the previous version, and return how that went."""
    names = [host.name for host in canaries]
    context.events.say(f"\nThe upgrade of {host_list(names, 60)} failed; rolling back to the previous version")

    with context.open_run() as run:
        former = upgrade.gather_former_version(run)
    steps = upgrade.rollback_steps(upgrade.find_services_meant_to_run(list(before.values())), former.packages)
    # A canary whose previous packages are unknown must keep its record of them for `mesosctl rollback`.
    answered = [host for host in canaries if run.is_alive(host.name)]
    report = replace(context, action="rollback").on(*answered).apply_steps(steps) if answered else run.report
    failed = {*run.report.failures, *report.failures}

    return CanaryFailure(
        canaries=names,
        not_restored=[name for name in names if report.interrupted or name in failed],
        possibly_upgraded=sorted(former.releases.keys() - set(names)),
    )
