"""Tells the operator about the overriding proxy settings that `proxy set` or `bootstrap` leaves in effect."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from mesosctl.errors import RefusedError
from mesosctl.facts import Facts
from mesosctl.facts import proxy_overrides as override_facts
from mesosctl.inspection.proxy import proxy_detours, proxy_exceptions, proxy_overrides
from mesosctl.inspection.proxy.proxy_overrides import Finding, Fixer
from mesosctl.inventory import exported, proxy_edit
from mesosctl.model import Host
from mesosctl.model.report import HostFailure, Report
from mesosctl.operations import proxy_gate
from mesosctl.operations.context import ClusterReader
from mesosctl.support.text import host_list
from mesosctl.tasks.proxy.overrides import edits, former_files

FindingsByHost = Mapping[str, Sequence[Finding]]


class Search(NamedTuple):
    """The overrides on the hosts, and the facts with the files that were searched for them."""

    findings: FindingsByHost
    facts: Mapping[str, Facts]


def search_hosts(context: ClusterReader, *, ask_hosts: bool) -> Search:
    """Find the overrides. Without `ask_hosts`, only the files in the facts are searched, which saves a round trip."""
    if not context.cluster.proxy.configured:
        return Search({}, context.facts)

    hosts = context.reached_hosts
    found: dict[str, list[Finding]] = {}
    facts = dict(context.facts)
    if ask_hosts:
        with context.on(*hosts).open_run() as run:
            # The operator will try the new proxy in their own account, whose files mesosctl leaves alone.
            for host, answer in proxy_overrides.gather_answers(run, with_ssh_user=True):
                found[host.name] = proxy_overrides.parse_findings(context.cluster, host, answer)
                # The facts lack these files if they were gathered before the inventory got its first proxy.
                facts[host.name] = replace(facts[host.name], proxy_overrides=override_facts.read(answer))
    else:
        for host in hosts:
            files = context.facts[host.name].proxy_overrides.files
            found[host.name] = list(proxy_overrides.find_in_files(context.cluster, host, files))
    return Search(found, facts)


def warn_before_run(context: ClusterReader, search: Search) -> FindingsByHost:
    """Print and return the overrides that the run will not remove. Call this after the proxy test."""
    if not context.cluster.proxy.configured:
        return {}

    remaining = {}
    for name, findings in search.findings.items():
        acting = {Fixer.ANY_RUN, Fixer.PROXY_SET} if name in context.survey.may_disable_overrides else {Fixer.ANY_RUN}
        remaining[name] = [finding for finding in findings if finding.fixer not in acting]

    overrides = {name: [finding.override for finding in findings] for name, findings in remaining.items()}
    for names, override in proxy_gate.group_by_finding(overrides):
        proxy_gate.warn_of_finding(context, names, override)

    # A routine `bootstrap` does not repeat these warnings.
    switching = {host.name for group in proxy_gate.find_previous_proxies(context).values() for host in group}
    switching |= context.survey.may_disable_overrides
    hosts = context.reached_hosts
    affected = [host for host in hosts if host.name in switching or context.facts[host.name].is_new_host]
    _warn_of_kept_exceptions(context, affected, search.facts)
    _warn_of_lost_exceptions(context, affected, search.facts)
    return remaining


def _warn_of_kept_exceptions(context: ClusterReader, hosts: Sequence[Host], facts: Mapping[str, Facts]) -> None:
    """Print the warnings about the hosts' own exceptions that will still apply after the run's edits."""
    warnings = {}
    for host in hosts:
        may_disable = host.name in context.survey.may_disable_overrides
        edited_files = [
            replace(file, text=edits.plan_edit(context.cluster, host, file, may_disable=may_disable).text)
            for file in facts[host.name].proxy_overrides.files
        ]
        edited_files += former_files.list_new_profiles(facts[host.name])
        warnings[host.name] = list(proxy_exceptions.find_warnings(context.cluster, host, edited_files))
    for names, warning in proxy_gate.group_by_finding(warnings):
        proxy_gate.warn_of_finding(context, names, warning)


def _warn_of_lost_exceptions(context: ClusterReader, hosts: Sequence[Host], facts: Mapping[str, Facts]) -> None:
    """Print one warning for all hosts, so that a single line in the inventory keeps all their entries."""
    names: list[str] = []
    paths: set[str] = set()
    entries: set[str] = set()
    for host in hosts:
        if lost := proxy_exceptions.find_lost_entries(context.cluster, host, facts[host.name]):
            names.append(host.name)
            paths.update(lost)
            entries.update(*lost.values())

    if names:
        context.events.warn(
            f"warning: {host_list(names, 60)}: {', '.join(sorted(entries))} will go through the proxy, because the "
            f"inventory's no_proxy overrides the one in {', '.join(sorted(paths))}\n"
            "  → to keep the direct route, set this in the inventory: "
            + proxy_exceptions.format_inventory_line(context.cluster, sorted(entries))
        )
        _offer_to_adopt(context, sorted(entries))


def _offer_to_adopt(context: ClusterReader, entries: Sequence[str]) -> None:
    path = context.cluster.path
    try:
        text = proxy_edit.with_exceptions(path, entries)
    except RefusedError:
        return  # the warning has the line to add by hand

    # The next export would undo the edit.
    if not exported.is_exported(text):
        context.events.offer_inventory(f"Add these entries to no_proxy in {path.name} now?", text)


def check_after_run(context: ClusterReader, report: Report, foreseen: FindingsByHost) -> None:
    """Search the hosts again, and fail those that still have an override. `foreseen` is from `warn_before_run`."""
    fail_overridden_hosts(report, _search_after_run(context, report, foreseen))


def _search_after_run(context: ClusterReader, report: Report, foreseen: FindingsByHost) -> FindingsByHost:
    """Return the overrides that are in effect. What the shells and tools do shows only once our files are in place."""
    hosts = [host for host in context.reached_hosts if host.name not in report.failures]
    if report.interrupted or not hosts or not context.cluster.proxy.configured:
        return {}

    with context.on(*hosts).open_run() as run:
        found = proxy_overrides.gather_findings(run)
        routes = proxy_detours.gather(run)
    for name, failure in run.report.failures.items():
        report.hosts[name].failure = failure

    remaining = {}
    for name, findings in found.items():
        # Our SSH session began before the edits, so it still has the variables that they have replaced.
        remaining[name] = [finding for finding in findings if not finding.is_of_session]
        explained = {finding.override.tool for finding in remaining[name] if finding.fixer is not Fixer.USER}
        detours = proxy_detours.find_detours(run.cluster, run.cluster.host(name), routes.get(name, ()), explained)
        remaining[name] += [Finding(detour, Fixer.ADMINISTRATOR) for detour in detours]
        remaining[name] += [finding for finding in foreseen.get(name, ()) if finding.is_of_session]
    return remaining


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
