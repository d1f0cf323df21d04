"""The check of `mesosctl verify` that the hosts can use the proxy. `test_proxy.py` checks the settings of each tool.

`verify/proxy_results.py` runs the same test as `mesosctl proxy test`. The test here reports the result for one host.
Its docstring is its title in the report.
"""

import pytest

from mesosctl.facts.proxy import TrialResult
from mesosctl.inspection.proxy.proxy_trial import find_failure
from mesosctl.verify.checks import check
from mesosctl.verify.proxy_results import ProxyResult

TITLE = "Proxy"


@check(when=lambda cluster: cluster.proxy.configured)
@pytest.mark.usefixtures("host")  # so that an unreachable host is reported as such, and not as a failed check
def test_proxy_is_usable(proxy_result: ProxyResult) -> None:
    """The proxy passes the proxy test"""
    if proxy_result.omission:
        pytest.skip(proxy_result.omission)
    if proxy_result.error:
        raise AssertionError(f"the proxy test could not run: {proxy_result.error}")
    if failure := find_failure(proxy_result.trials):
        raise AssertionError(f"{failure.message}; {failure.fix}")

    for trial in proxy_result.trials:
        if trial.result is TrialResult.UNTRIED:
            pytest.skip(trial.message)
