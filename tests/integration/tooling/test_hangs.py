"""A run of tests ends although a cleanup hangs, and names a failure before its end."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow
ROOT = Path(__file__).parents[3]
CONFTEST = """
from tests.helpers.tiers.hangs import HangGuard

def pytest_configure(config):
    config.pluginmanager.register(HangGuard(config))
"""
TESTS = """
import time
import pytest

@pytest.fixture
def stuck():
    yield
    time.sleep(1000)

@pytest.mark.timeout(3)
def test_fails(stuck):
    raise ValueError("the reason")

@pytest.mark.timeout(3)
def test_hangs_twice():
    try:
        time.sleep(1000)
    finally:
        time.sleep(1000)

def test_good():
    pass
"""


def test_a_cleanup_that_hangs_after_a_failure_or_a_timeout_is_interrupted(tmp_path):
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_stuck.py").write_text(TESTS)
    # Reports without source lines are ready long before the next alarm, also on a busy machine.
    command = [sys.executable, "-m", "pytest", "--tb=native", "--rootdir", tmp_path, tmp_path]
    said = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120).stdout

    assert "2 failed, 1 passed, 1 error" in said
    assert "ValueError: the reason" in said.partition("= ERRORS =")[0]
