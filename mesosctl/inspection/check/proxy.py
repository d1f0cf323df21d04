"""Checks of the declared proxy: whether it takes the login, and whether the tools will use it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from mesosctl.engine.run import Run
from mesosctl.facts.proxy import ProxyFacts, TrialResult
from mesosctl.inspection.check import HostView
from mesosctl.inspection.proxy import proxy_overrides, proxy_trial
from mesosctl.model import Cluster
from mesosctl.problems import Problem, Severity
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy import advice as proxy_advice


def gather(run: Run) -> None:
    """Add `Facts.proxy` to the facts of the run's hosts."""
    trials, overrides = proxy_trial.gather(run), proxy_overrides.gather(run)
    for name in overrides:
        proxy = ProxyFacts(trials=tuple(trials.get(name, ())), overrides=tuple(overrides[name]))
        run.facts[name] = replace(run.facts[name], proxy=proxy)


def findings(view: HostView) -> Iterator[Problem]:
    """The results for one host; none if no proxy is declared."""
    facts = view.facts.proxy
    for trial in facts.trials:
        if trial.result is TrialResult.REFUSED:
            yield view.error("proxy", trial.message, trial.fix)
        elif trial.result in (TrialResult.ACCEPTED, TrialResult.FORBIDDEN):
            yield view.ok("proxy", trial.message)
        else:
            yield view.warning("proxy", trial.message, trial.fix)
    for override in facts.overrides:
        yield view.warning("proxy-override", override.message, override.fix)
    if view.cluster.proxy.configured and not facts.overrides:
        yield view.ok("proxy-override", "no other file sets another proxy")


def notes(cluster: Cluster) -> Iterator[Problem]:
    """What stays true of correct settings, and is therefore no warning."""
    if cluster.proxy.configured:
        for note in (
            *no_proxy.limitations(cluster),
            *proxy_advice.mirror_notes(cluster).values(),
            *proxy_advice.login_notes(cluster),
        ):
            yield Problem("proxy-notes", (), note, severity=Severity.OK)
