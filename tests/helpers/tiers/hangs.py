"""A pytest plugin that makes a hanging test end, and names each failure at once, in case the run is cut off.

pytest-timeout interrupts a test only once, and stops its timer at the first failure. So nothing would limit a cleanup
that hangs for the same reason as its test.
"""

from __future__ import annotations

import signal
from collections.abc import Generator
from dataclasses import dataclass

import pytest
from pytest_timeout import Settings

CLEANUP_SECONDS = 300.0
"""The limit for each cleanup after a timeout, unless the test's own limit is lower."""

_SETTINGS = pytest.StashKey[Settings]()


@dataclass(eq=False)
class HangGuard:
    config: pytest.Config

    @pytest.hookimpl(wrapper=True)
    def pytest_timeout_set_timer(self, item: pytest.Item, settings: Settings) -> Generator[None, bool, bool]:
        """Repeat the alarm."""
        item.stash[_SETTINGS] = settings
        is_set = yield
        if signal.getitimer(signal.ITIMER_REAL)[0]:
            signal.setitimer(signal.ITIMER_REAL, settings.timeout, min(settings.timeout, CLEANUP_SECONDS))
        return is_set

    @pytest.hookimpl(trylast=True)
    def pytest_exception_interact(self, node: pytest.Item | pytest.Collector) -> None:
        """Start the timer again, for the teardown."""
        if _SETTINGS in node.stash:
            self.config.hook.pytest_timeout_set_timer(item=node, settings=node.stash[_SETTINGS])

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Print the end of a failure's report, which pytest keeps for the end of the run."""
        if report.failed and (terminal := self.config.pluginmanager.get_plugin("terminalreporter")):
            terminal.write_line(f"\n{report.nodeid} has failed in its {report.when}:\n{report.longreprtext[-1500:]}")
