"""The part of `mesosctl doctor` that finds problems with the HTTP proxy.

It reports hosts that cannot reach the proxy, and Mesos agents that still run with other proxy settings than the
inventory declares.
"""

from collections.abc import Iterator, Mapping

from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.facts.proxy import TrialResult
from mesosctl.inspection.proxy import proxy_processes
from mesosctl.inspection.proxy.proxy_answers import EXCEPTION_ADVICE
from mesosctl.inspection.proxy.proxy_processes import AgentProxy
from mesosctl.problems import Problem, Severity, merge_problems


def find(run: Run, agents: Mapping[str, AgentProxy]) -> list[Problem]:
    """Return the hosts' proxy problems. Equal problems of several hosts are merged.

    `run` holds the cluster, the hosts that `doctor` examines, and their facts. The facts must include the results of
    the proxy test (`trials`). `agents` has the settings of the running agents, by host name.
    """
    if not run.cluster.proxy.configured:
        return []
    return merge_problems([*_find_unreachable_proxies(run), *_find_outdated_agents(run, agents)])


def find_warnings(facts_by_host: Mapping[str, Facts]) -> list[Problem]:
    """Return a warning for the hosts that send a package source to another proxy than the inventory's."""
    title = "packages use another proxy"
    return merge_problems(
        Problem("proxy", (name,), trial.message, trial.fix, title=title, severity=Severity.WARNING)
        for name, facts in facts_by_host.items()
        for trial in facts.proxy.trials
        if EXCEPTION_ADVICE in trial.fix and not trial.result.is_failure
    )


def _find_unreachable_proxies(run: Run) -> Iterator[Problem]:
    """Yield a problem for each host and proxy if the proxy does not answer that host.

    Other failures of the proxy test, such as a wrong password, are reported by `mesosctl.inspection.check.proxy`.
    """
    for host in run.alive:
        for trial in run.facts[host.name].proxy.trials:
            if trial.result is TrialResult.UNREACHABLE:
                fix = f"start the proxy, or {trial.fix}; `mesosctl proxy set URL` changes to another"
                yield Problem("proxy-unreachable", (host.name,), trial.message, fix, title="the proxy does not answer")


def _find_outdated_agents(run: Run, agents: Mapping[str, AgentProxy]) -> Iterator[Problem]:
    fix = "run `mesosctl bootstrap`, or `mesosctl restart mesos-agent` if that changes nothing; tasks keep running"
    for name, running in agents.items():
        if evidence := "\n".join(proxy_processes.describe_deviations(run.cluster, running)):
            yield Problem("proxy-outdated", (name,), evidence, fix, title="agents have outdated proxy settings")
