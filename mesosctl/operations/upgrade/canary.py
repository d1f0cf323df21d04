"""Installs a new version on the canaries first, and rolls them back if their services do not return to work."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from mesosctl.engine.step import Step
from mesosctl.inspection import status
from mesosctl.model import Host
from mesosctl.model.report import HostFailure, Report, Status
from mesosctl.operations.base import Outcome
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.support.polling import wait_until
from mesosctl.support.text import host_list
from mesosctl.tasks.status import HostStatus

SETTLE = 180
"""Seconds until the services of an upgraded host do the same work as before. Leaders may change meanwhile."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CanaryFailure:
    canaries: Sequence[str]
    not_restored: Sequence[str]
    """Those of them whose rollback failed."""
    ahead: Sequence[str]
    """Other hosts on which an earlier run began to upgrade."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Upgraded(Outcome):
    report: Report
    canary_failure: CanaryFailure | None = None


def statuses(context: ClusterReader) -> tuple[dict[str, HostStatus], Report]:
    """The status of the selected hosts that answer, and the run that asked them."""
    with context.open_run() as run:
        cluster = status.gather(run)
    return {host.host: host for host in cluster.hosts if run.is_alive(host.host)}, run.report


def roll_out(
    context: ClusterWriter,
    before: Mapping[str, HostStatus],
    canaries: Sequence[Host],
    steps: Sequence[Step],
    *,
    implicit: bool = False,
) -> Upgraded:
    """Take the canaries through the steps, and if they work afterwards, all selected hosts."""
    report = None
    if canaries:
        report = context.on(*canaries).apply_steps(steps, diff=context.diff)
        _judge(context, report, before, canaries)
        if report.interrupted:
            return Upgraded(report=report)
        if report.failed:
            return Upgraded(report=report, canary_failure=_roll_back(context, before, canaries))
    if not report or len(canaries) < len(context.limit.hosts):
        rest = context.apply_steps(steps, diff=context.diff)
        report = with_canaries(rest, report) if report else rest
    if not report.failed:
        with context.open_writing_run(release_locks=True) as run:
            upgrade.mark_complete(run, implicit=implicit)
    return Upgraded(report=report)


def finalize_earlier(context: ClusterWriter) -> None:
    """Delete what the rollback of an earlier upgrade needs. The next run reports the hosts that fail."""
    if context.apply_steps(upgrade.finalize_steps()).interrupted:
        raise KeyboardInterrupt


def with_canaries(report: Report, trial: Report) -> Report:
    """The report of all hosts, with the changes of the canaries: by now they had nothing left to change."""
    idle = {name for name, host in report.hosts.items() if not host.failure and not host.count(Status.CHANGED)}
    hosts = report.hosts | {name: host for name, host in trial.hosts.items() if name in idle}
    return replace(report, hosts=hosts, seconds=trial.seconds + report.seconds)


def _judge(context: ClusterReader, report: Report, before: Mapping[str, HostStatus], canaries: Sequence[Host]) -> None:
    """Add to the report which hosts have services that did their work before the upgrade, and no longer do."""
    idle: dict[str, Sequence[str]] = {}

    def have_recovered() -> bool:
        after, _ = statuses(context)
        for host in canaries:
            current = after.get(host.name) or HostStatus(host=host.name)
            idle[host.name] = upgrade.not_working(before[host.name], current)
        return not any(idle.values())

    if report.failed or wait_until(have_recovered, timeout=SETTLE, interval=1):
        return
    for name, services in idle.items():
        if services:
            message = f"{', '.join(services)} did not recover after the upgrade"
            report.hosts[name].failure = HostFailure(cause="upgrade", message=message)


def _roll_back(context: ClusterWriter, before: Mapping[str, HostStatus], canaries: Sequence[Host]) -> CanaryFailure:
    names = [host.name for host in canaries]
    context.events.say(f"\nThe upgrade of {host_list(names, 60)} failed; rolling back to the previous version")
    with context.open_run() as run:
        former = upgrade.former(run)
    steps = upgrade.rollback_steps(upgrade.meant_to_run(list(before.values())), former.packages)
    restored = replace(context, action="rollback").on(*canaries).apply_steps(steps)
    return CanaryFailure(
        canaries=names,
        not_restored=names if restored.interrupted else list(restored.failures),
        ahead=sorted(former.releases.keys() - set(names)),
    )
