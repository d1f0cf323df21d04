"""Runs the proxy test for `mesosctl verify`.

The hosts cannot test the proxy independently of each other, as they run the other checks: a wrong password from all of
them would lock the account. So the test runs once for all hosts, and each host's check only reports its own result.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.engine.limit import Limit
from mesosctl.engine.run import Options
from mesosctl.facts.proxy import ProxyTrial
from mesosctl.inspection.proxy import proxy_trial
from mesosctl.inspection.proxy.installed_password import borrow_password, describe_missing_password
from mesosctl.model import Cluster, Host
from mesosctl.operations.context import ClusterReader


@dataclass(frozen=True, slots=True, kw_only=True)
class ProxyResult:
    """What the proxy test has found on one host."""

    trials: Sequence[ProxyTrial] = ()
    """The result for each of the proxy's addresses."""
    error: str = ""
    """Why the test could not run to its end on this host."""
    omission: str = ""
    """Why this host was left out on purpose."""


def run_proxy_test(cluster: Cluster, hosts: Sequence[Host], *, parallel: int) -> dict[str, ProxyResult]:
    """Test the inventory's proxy from these hosts, and return the results by host name."""
    limit = Limit(hosts=tuple(hosts), stages=None)
    context = ClusterReader(cluster=cluster, limit=limit, action="verify", options=Options(parallel=parallel))
    with context.open_run() as run:
        borrow_password(run)
        if omission := describe_missing_password(run.cluster.proxy):
            return {host.name: ProxyResult(omission=omission) for host in hosts}
        trials = proxy_trial.gather(run)

    results = {}
    for host in hosts:
        if host.name in trials:
            results[host.name] = ProxyResult(trials=trials[host.name])
        elif failure := run.report.failures.get(host.name):
            results[host.name] = ProxyResult(error=failure.message)
        else:
            results[host.name] = ProxyResult(omission="the proxy has refused the login from another host")
    return results
