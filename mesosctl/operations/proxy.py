"""`proxy set` and `proxy unset`, and what `bootstrap` says about the proxy."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TypeVar

from mesosctl.engine.step import Step
from mesosctl.errors import UsageError
from mesosctl.facts.proxy import ProxyOverride, ProxyTrial, TrialResult
from mesosctl.inspection import proxy_overrides, proxy_trial
from mesosctl.inventory import edit
from mesosctl.model import ProxyUrl
from mesosctl.operations.base import Outcome, Plan, StepsOperation
from mesosctl.operations.context import Context
from mesosctl.operations.refusals import refuse
from mesosctl.problems import Problem
from mesosctl.report import Report
from mesosctl.settings.formats import PROXY_ADDRESS
from mesosctl.settings.kinds import Wrong
from mesosctl.tasks import Stage
from mesosctl.tasks.proxy import tools
from mesosctl.text import host_list

STEP = Step(Stage("proxy", "Proxy settings", ("proxy",)), tools.resources)
"""The settings of every tool, and the restart of a running Docker engine that has not read its own."""

Finding = TypeVar("Finding", ProxyTrial, ProxyOverride)


class SetProxy(StepsOperation):
    """Tries the new settings before it writes them: a wrong password would cut every tool off."""

    def __init__(self, url: str | None = None) -> None:
        """A `url` takes the place of the inventory's. Raises UsageError."""
        super().__init__(action="proxy set", steps=[STEP], question="Write these proxy settings?")
        self._url = _address(url) if url else None

    def plan(self, context: Context) -> Plan:
        text = self._inventory(context)
        if text is None:
            return self._tried(context)
        context.events.say(f"{context.cluster.path.name} will get the proxy {self._url}")
        plan = self._tried(_selected(context, context.with_inventory(text)))
        return replace(plan, changes_this_machine=True)

    def apply(self, plan: Plan, context: Context) -> Outcome:
        text = self._inventory(context)
        return super().apply(plan, context if text is None else _selected(context, context.write_inventory(text)))

    def _inventory(self, context: Context) -> bytes | None:
        """Its new text; None if it stays as it is."""
        path = context.cluster.path
        text = edit.with_proxy(path, self._url) if self._url else None
        return text if text and text != edit.read(path) else None

    def _tried(self, context: Context) -> Plan:
        with context.run() as run:
            run.gather()
            trials = list(grouped(proxy_trial.gather(run)))
        refusals = [
            Problem("proxy-login", hosts, trial.message, trial.fix, may_be_accepted=True)
            for hosts, trial in trials
            if trial.result is TrialResult.REFUSED
        ]
        refuse(refusals, context.accepted, command=self.action)
        for hosts, trial in trials:
            if trial.result is not TrialResult.ACCEPTED:
                _warn(context, hosts, trial)
        warn(context, overrides=True)
        return super().plan(context)


def _address(url: str) -> ProxyUrl:
    try:
        address = PROXY_ADDRESS.parse(url)
    except Wrong as wrong:
        raise UsageError(wrong.message or "this is not a proxy's URL", fix=f"give {PROXY_ADDRESS.expected}") from None
    if address.username:
        fix = "set proxy.username and proxy.password (env:NAME or file:PATH) in the inventory"
        raise UsageError("other users of this machine could read a login on the command line", fix=fix)
    return address.url


def _selected(context: Context, edited: Context) -> Context:
    """The edited cluster with the hosts that --limit has selected."""
    return edited.on(*(edited.cluster.host(host.name) for host in context.limit.hosts))


class UnsetProxy(StepsOperation):
    def __init__(self) -> None:
        question = "Restore the previous proxy settings?"
        super().__init__(action="proxy unset", steps=[STEP], question=question, revert=True)


def warn(context: Context, *, overrides: bool) -> None:
    """Warn about the inventory's settings, and with `overrides` about files on the hosts that take precedence."""
    for warning in tools.warnings(context.cluster):
        context.events.warn(f"warning: {warning}")
    if not (overrides and context.cluster.proxy.configured):
        return
    with context.run() as run:
        run.gather()
        by_host = proxy_overrides.gather(run)
    for hosts, override in grouped(by_host):
        if override.tool != "maven":  # the run itself repairs that
            _warn(context, hosts, override)


def explain_failures(context: Context, report: Report) -> None:
    """If downloads failed because the proxy refuses the login, say so in the report. Package managers only print a
    status, which could be the mirror's as well."""
    proxy = context.cluster.proxy
    failures = {
        name: failure for name, failure in report.failures.items() if failure.cause in proxy_trial.DOWNLOAD_FAILURES
    }
    if not (failures and proxy.configured and proxy.tools.packages) or report.interrupted:
        return
    with context.on(context.cluster.host(next(iter(failures)))).run() as run:
        trials = [trial for of_host in proxy_trial.gather(run).values() for trial in of_host]
    if trial := proxy_trial.refused(trials):
        for name, failure in failures.items():
            report.hosts[name].failure = replace(failure, message=f"{trial.message}\n{failure.message}", fix=trial.fix)


def grouped(by_host: Mapping[str, Sequence[Finding]]) -> Iterator[tuple[tuple[str, ...], Finding]]:
    """Each distinct finding after the list of its hosts."""
    hosts: dict[Finding, list[str]] = {}
    for name, findings in by_host.items():
        for finding in findings:
            hosts.setdefault(finding, []).append(name)
    return ((tuple(names), finding) for finding, names in hosts.items())


def _warn(context: Context, hosts: Sequence[str], finding: ProxyTrial | ProxyOverride) -> None:
    context.events.warn(
        f"warning: {host_list(hosts, 60)}: {finding.message}" + (f"\n  → {finding.fix}" if finding.fix else "")
    )
