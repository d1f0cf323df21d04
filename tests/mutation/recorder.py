"""A pytest plugin that records which lines each test reaches, and how much processor time it takes."""

import json
import os
import time
from pathlib import Path

import coverage
import pytest

from tests.mutation.targets import PATTERNS

LINES = Path("reached-lines.sqlite")
SECONDS = Path("test-seconds.json")
"""The processor time of each test. A test that fails without a mutant is left out, because it would catch them all."""

_tracer = coverage.Coverage(data_file=LINES, include=PATTERNS, config_file=False)
_seconds: dict[str, float] = {}
_failed: set[str] = set()


def _read_processor_time() -> float:
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def pytest_sessionstart() -> None:
    _tracer.start()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item):
    _tracer.switch_context(item.nodeid)
    start = _read_processor_time()
    result = yield
    _seconds[item.nodeid] = _read_processor_time() - start
    return result


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.failed:
        _failed.add(report.nodeid)


def pytest_sessionfinish() -> None:
    _tracer.stop()
    _tracer.save()
    SECONDS.write_text(json.dumps({test: seconds for test, seconds in _seconds.items() if test not in _failed}))
