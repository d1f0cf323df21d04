"""The checks of `verify` on a Prometheus that has only just started, and has not discovered anything yet."""

import importlib.util
from itertools import chain, repeat
from types import SimpleNamespace

import pytest

from mesosctl.model import Cluster, Host, Role
from mesosctl.support import polling
from tests.helpers.clock import SimulatedClock

NODE = Host(name="h1", address="192.0.2.1", roles=frozenset({Role.MONITORING}))
TARGET = {"labels": {"host": "h1", "job": "node"}, "health": "up"}
NOTHING = {"activeTargets": [], "activeAlertmanagers": [], "result": []}
EVERYTHING = {"activeTargets": [TARGET], "activeAlertmanagers": [{"url": "https://h1:9093"}], "result": []}
DOWN = {"activeTargets": [TARGET | {"health": "down"}]}


@pytest.fixture(scope="module")
def suite(pytestconfig):
    """A private copy of the checks' module, so that `verify` in other tests still imports it in its own way."""
    pytestconfig.addinivalue_line("markers", "check")
    spec = importlib.util.find_spec("mesosctl.verify.suite.test_monitoring")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.fixture
def run_check(suite, monkeypatch, tmp_path):
    """Runs a check while Prometheus gives these answers in turn. Returns how many seconds the check has waited."""
    cluster = Cluster(name="c", hosts=(NODE,), path=tmp_path / "inventory.yaml", state_dir=tmp_path)
    clock = SimulatedClock(start=0)
    monkeypatch.setattr(polling, "time", SimpleNamespace(monotonic=clock.monotonic, sleep=clock.advance))
    monkeypatch.setattr(suite, "assert_running", lambda host, service: None)

    def run(subject, answers):
        monkeypatch.setattr(suite, "query_prometheus", lambda host, cluster, path: next(answers))
        if subject == "targets":
            suite.test_prometheus_reads_every_target(None, NODE, cluster)
        else:
            suite.test_alerts_reach_their_receivers(None, cluster)
        return clock.now()

    return run


@pytest.mark.parametrize("subject", ["targets", "alertmanagers"])
@pytest.mark.parametrize("empty_answers", [0, 5])
def test_a_check_waits_only_until_the_discovery(run_check, subject, empty_answers):
    assert run_check(subject, chain(repeat(NOTHING, empty_answers), repeat(EVERYTHING))) == empty_answers


@pytest.mark.parametrize(("subject", "message"), [("targets", "not know h1"), ("alertmanagers", "no Alertmanager")])
def test_a_check_fails_if_nothing_is_ever_discovered(run_check, subject, message):
    with pytest.raises(AssertionError, match=message):
        run_check(subject, repeat(NOTHING))


def test_a_target_that_is_down_gets_one_more_scrape(run_check):
    assert run_check("targets", chain(repeat(DOWN, 15), repeat(EVERYTHING))) == 15
    with pytest.raises(AssertionError, match="cannot read node on h1"):
        run_check("targets", repeat(DOWN))
