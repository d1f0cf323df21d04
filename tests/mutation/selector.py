"""A pytest plugin that runs the tests that `SELECTION` lists, in that order, and stops one that loops for ever."""

import json
import signal
from pathlib import Path

import pytest

SELECTION = Path("selected-tests.json")
"""The tests to run, each with the processor time that it took without a mutant."""
LAST_TEST = Path("last-test.txt")

_seconds: dict[str, float] = {}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    _seconds.update(json.loads(SELECTION.read_text()))
    collected = {item.nodeid: item for item in items}
    items[:] = [collected[test] for test in _seconds if test in collected]


def pytest_runtest_logstart(nodeid: str) -> None:
    LAST_TEST.write_text(nodeid)
    # The signal kills the process. Its timer counts processor time, so that a busy machine catches no mutant.
    signal.setitimer(signal.ITIMER_PROF, 15 + 3 * _seconds[nodeid])
