"""The checks of `mesosctl check` for the outbound HTTP proxy that the inventory declares.

The first check reports the result of the proxy test, which `proxy_trial.py` describes. The second check reports
*overrides*: files on the host that give a tool other proxy settings than mesosctl's.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.engine.run import Run
from mesosctl.facts.proxy import ProxyFacts, ProxyTrial, TrialResult
from mesosctl.inspection.check import HostView
from mesosctl.inspection.proxy import proxy_overrides, proxy_trial
from mesosctl.model import Cluster
from mesosctl.problems import Problem, Severity
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy import advice as proxy_advice

ERROR_TITLES = {
    TrialResult.REFUSED: "the proxy refuses the login",
    TrialResult.UNSUPPORTED: "the tools cannot log in to the proxy",
    TrialResult.WRONG_SCHEME: "the proxy does not speak TLS",
    TrialResult.BLOCKED: "the proxy sends a block page",
    TrialResult.UNDELIVERED: "the proxy delivers no packages",
}
"""The results of the proxy test that are errors, each with the title under which `doctor` reports it.

An unreachable proxy is only a warning here, because it may start later. `doctor` has a cause of its own for it.
"""


def gather_proxy_facts(run: Run, trials: Mapping[str, Sequence[ProxyTrial]] | None = None) -> None:
    """Make each host send its test requests and look for overrides, and store the results in its `Facts.proxy`.

    `run` holds the connections to the hosts, and their facts by host name. A caller that has already run the proxy test
    passes its results as `trials`, so that the test is not repeated.
    """
    if trials is None:
        trials = proxy_trial.gather(run)
    overrides = proxy_overrides.gather(run)
    for name in overrides:
        proxy = ProxyFacts(trials=tuple(trials.get(name, ())), overrides=tuple(overrides[name]))
        run.facts[name] = replace(run.facts[name], proxy=proxy)


def check_proxy(view: HostView) -> Iterator[Problem]:
    """Yield the results for one host. There are none if the inventory declares no proxy."""
    facts = view.facts.proxy
    for trial in facts.trials:
        if trial.result in ERROR_TITLES:
            yield replace(view.error("proxy", trial.message, trial.fix), title=ERROR_TITLES[trial.result])
        elif trial.fix or trial.result is TrialResult.UNTRIED or trial.result.is_failure:
            yield view.warning("proxy", trial.message, trial.fix)
        else:
            yield view.ok("proxy", trial.message)

    for override in facts.overrides:
        yield view.warning("proxy-override", override.message, override.fix)
    if view.cluster.proxy.configured and not facts.overrides:
        yield view.ok("proxy-override", "no other file sets another proxy")


def list_notes(cluster: Cluster) -> Iterator[Problem]:
    """Yield notes on limitations that remain even with correct proxy settings. The notes have the severity OK.

    For example, wget does not understand a network such as 10.0.0.0/8 in `no_proxy`.
    """
    if cluster.proxy.configured:
        for note in (
            *no_proxy.list_limitations(cluster),
            *proxy_advice.mirror_notes(cluster).values(),
        ):
            yield Problem("proxy-notes", (), note, severity=Severity.OK)
