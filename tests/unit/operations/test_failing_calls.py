"""Lets each remote call of a command fail in turn. `make fuzz` tries all cases, and other runs a seeded sample."""

import os
from collections import Counter
from itertools import product
from random import Random
from unittest.mock import Mock

import pytest

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent
from mesosctl.operations.apps.drain import Drain
from mesosctl.operations.apps.drain_plan import Moves
from tests.helpers.toolkit.fake_services import MISTAKES
from tests.unit.operations.failing_calls import CAUSES, FailingCalls, Failure

GOOD_EDITS = [("mesos.agent.flags.gc_delay", "3days"), ("mesos.master.flags.offer_timeout", "5mins")]
SCENARIOS = {
    "good-edit": ("bootstrap -y", GOOD_EDITS, 0),
    "no-task-starts": ("bootstrap -y", [MISTAKES["no task starts"]], 1),
    "tasks-are-killed": ("bootstrap -y", [MISTAKES["tasks are killed"]], 1),
    "no-offers": ("bootstrap -y", [MISTAKES["a2 is not offered"]], 1),
    "proxy": ("proxy set -y", [("proxy.http", "http://192.0.2.9:3128")], 0),
    "good-upgrade": ("upgrade -y", GOOD_EDITS, 0),
    "bad-upgrade": ("upgrade -y", [MISTAKES["no task starts"], *GOOD_EDITS], 1),
    "remove": ("remove a2 -y", [], 0),
    "reset": ("reset --yes-really demo", [], 0),
}
"""The command line, the edits of the inventory, and the exit code of the run without a failure."""


@pytest.fixture
def cluster(cli, monkeypatch):
    cluster = FailingCalls(monkeypatch)
    agent = Agent("S1", "a2", "", True, "DRAINED")
    master = Mock()
    for name, answer in {"agent": agent, "find": agent, "strangers": []}.items():
        setattr(master, name, cluster.intercept("master", Mock(return_value=answer), lambda *_: "m1"))
    monkeypatch.setattr(ClusterApis, "master", lambda _: master)
    monkeypatch.setattr(Drain, "_fetch_workloads", cluster.intercept("workloads", lambda _: {}, lambda _: "m1"))
    monkeypatch.setattr(Drain, "_make_plan", lambda *_: Moves(agent, (), ()))
    monkeypatch.setattr("mesosctl.operations.apps.drain.runs_by_host", lambda *_: {})
    monkeypatch.setattr("mesosctl.operations.upgrade.steps.refuse_upgrade", Mock())
    return cluster


def find_violation(clean, outcome):
    """Return what is wrong with the outcome of a run in which a call has failed, or ""."""
    if "Traceback" in outcome.output:
        return "it has crashed"
    extra = outcome.effects - clean.effects
    if clean.code:  # the run stops at its canary, whose place another host may take
        extra = Counter(id for _, id in outcome.effects) - Counter(id for _, id in clean.effects)
    if extra:
        return f"it has also changed {sorted(extra)}"
    has_recovered = (outcome.code, outcome.effects) == (clean.code, clean.effects)
    if not (has_recovered or outcome.code or outcome.warnings - clean.warnings):
        return "it has neither recovered, warned nor failed"
    return ""


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_a_failed_call_is_noticed_and_does_no_further_harm(cluster, scenario, tmp_path_factory):
    line, edits, code = SCENARIOS[scenario]
    for edit in edits:
        cluster.set(*edit)
    restore = cluster.save(tmp_path_factory.mktemp("saved"))
    clean = cluster.run(line)
    assert clean.code == code, clean.output
    assert clean.effects

    failures = [Failure(*case) for case in product(clean.calls, CAUSES, (False, True))]
    print(f"{scenario} has {len(failures)} cases")
    if not os.environ.get("MESOSCTL_TESTS_BY_CHANCE"):
        failures = Random(scenario).sample(failures, 3)

    violations = []
    for failure in failures:
        restore()
        outcome = cluster.run(line, failure)
        if clean.code and not outcome.code and not cluster.run("bootstrap -y").code:
            violations.append(f"{failure}: the next run does not notice the mistake either")
        if violation := find_violation(clean, outcome):
            violations.append(f"{failure}: {violation}")
    assert not violations, "\n".join(violations)
