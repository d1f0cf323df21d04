"""Tells the operator about the overriding proxy settings that `proxy set` or `bootstrap` leaves in effect."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from mesosctl.inspection.proxy import proxy_overrides
from mesosctl.inspection.proxy.proxy_overrides import Finding, Fixer
from mesosctl.model.report import HostFailure, Report
from mesosctl.operations import proxy_gate
from mesosctl.operations.context import ClusterReader

FindingsByHost = Mapping[str, Sequence[Finding]]


def warn_before_run(context: ClusterReader, *, ask_hosts: bool) -> FindingsByHost:
    """Print and return the overrides that the run will not remove. Call this after the proxy test.

    Without `ask_hosts`, only the files in the facts are searched, which saves a round trip.
    """
    if not context.cluster.proxy.configured:
        return {}

    hosts = proxy_gate.list_reached_hosts(context)
    found: dict[str, list[Finding]] = {}
    if ask_hosts:
        with context.on(*hosts).open_run() as run:
            found = proxy_overrides.gather_findings(run)
    else:
        for host in hosts:
            files = context.facts[host.name].proxy_overrides.files
            found[host.name] = list(proxy_overrides.find_in_files(context.cluster, host, files))

    remaining = {}
    for name, findings in found.items():
        acting = {Fixer.ANY_RUN, Fixer.PROXY_SET} if name in context.survey.may_disable_overrides else {Fixer.ANY_RUN}
        remaining[name] = [finding for finding in findings if finding.fixer not in acting]

    overrides = {name: [finding.override for finding in findings] for name, findings in remaining.items()}
    for names, override in proxy_gate.group_by_finding(overrides):
        proxy_gate.warn_of_finding(context, names, override)
    return remaining


def check_after_run(context: ClusterReader, report: Report, foreseen: FindingsByHost) -> None:
    """Search the hosts again, and fail those that still have an override. `foreseen` is from `warn_before_run`.

    What a login shell gets can be seen only now that mesosctl's files are in place.
    """
    hosts = [host for host in proxy_gate.list_reached_hosts(context) if host.name not in report.failures]
    if report.interrupted or not hosts or not context.cluster.proxy.configured:
        return

    with context.on(*hosts).open_run() as run:
        found = proxy_overrides.gather_findings(run)
    for name, failure in run.report.failures.items():
        report.hosts[name].failure = failure

    remaining = {}
    for name, findings in found.items():
        # Our SSH session began before the edits, so it still has the variables that they have replaced.
        remaining[name] = [finding for finding in findings if not finding.is_of_session]
        remaining[name] += [finding for finding in foreseen.get(name, ()) if finding.is_of_session]
    fail_overridden_hosts(report, remaining)


def fail_overridden_hosts(report: Report, remaining: FindingsByHost) -> None:
    """Mark the hosts as failed on which the system or root keeps another proxy."""
    for name, findings in remaining.items():
        overrides = [finding.override for finding in findings if finding.fixer is not Fixer.USER]
        if overrides and name not in report.failures:
            report.hosts[name].failure = HostFailure(
                cause="proxy-overridden",
                message="\n".join(override.message for override in overrides),
                fix="; ".join(override.fix for override in overrides),
            )
