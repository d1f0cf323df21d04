"""Lets each remote call of a command fail in turn. `make fuzz` tries all cases, and other runs a seeded sample."""

import os
from collections import Counter
from itertools import product
from random import Random
from unittest.mock import Mock

import pytest

from mesosctl.apps.operations.drain import Drain
from mesosctl.apps.operations.drain_plan import Moves
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent
from mesosctl.errors import ExitCode
from tests.helpers.toolkit.fake_services import MISTAKES
from tests.unit.operations.failing_calls import CAUSES, Call, FailingCalls, Failure

GOOD_EDITS = [("mesos.agent.flags.gc_delay", "3weeks"), ("mesos.master.flags.offer_timeout", "5mins")]
SCENARIOS = {
    "good-edit": ("bootstrap -y", GOOD_EDITS, 0),
    "no-task-starts": ("bootstrap -y", [MISTAKES["no task starts"]], 1),
    "tasks-are-killed": ("bootstrap -y", [MISTAKES["tasks are killed"]], 1),
    "no-offers": ("bootstrap -y", [MISTAKES["a2 is not offered"]], 1),
    "user-checks": ("bootstrap -y", [("ingress.timeout", 45), ("marathon.limits.instances", 500)], 0),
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
    monkeypatch.setattr("mesosctl.apps.operations.drain.runs_by_host", lambda *_: {})
    monkeypatch.setattr("mesosctl.operations.upgrade.steps.refuse_upgrade", Mock())
    return cluster


def find_violation(cluster, line, clean, failure):
    """Run the command with the failure, and return what is wrong with the outcome, or ""."""
    outcome, call = cluster.run(line, failure), failure.call
    has_told = outcome.code or outcome.warnings - clean.warnings
    if outcome.code == ExitCode.INTERNAL:
        return f"it has crashed: {outcome.output[-300:]}"

    # A leader that cannot be asked even before the change gives no baseline, so only a warning can be expected.
    if clean.code and (call == ("m1", "facts", 0) or (call == ("m1", "launch", 0) and failure.lasts)):
        return "" if has_told else "it has not warned"
    # The new version may be why a step fails or hangs on a canary.
    is_failed_step = call.kind in ("facts", "dry run", "write") and failure.cause != "connection-lost"
    if is_failed_step and "rolling back" in outcome.output:
        return "" if len({host for host, _ in outcome.effects}) <= 2 else "it has changed more than the two canaries"

    extra = outcome.effects - clean.effects
    if clean.code:  # the run stops at its canary, whose place another host may take
        extra = Counter(id for _, id in outcome.effects) - Counter(id for _, id in clean.effects)
    if extra:
        return f"it has also changed {sorted(extra)}"
    has_recovered = (outcome.code, outcome.effects) == (clean.code, clean.effects)
    if not (has_recovered or has_told):
        return "it has neither recovered, warned nor failed"
    if clean.code and not outcome.code and not cluster.run("bootstrap -y").code:
        return "the next run does not notice the mistake either"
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
        if violation := find_violation(cluster, line, clean, failure):
            violations.append(f"{failure}: {violation}")
    assert not violations, "\n".join(violations)


@pytest.mark.parametrize("kind", ["query", "packages", "occupants"])
def test_an_upgrade_changes_nothing_if_a_host_misses_a_query_of_the_plan(cluster, kind):
    cluster.set(*GOOD_EDITS[0])
    outcome = cluster.run("upgrade -y", Failure(Call("a1", kind, 0), "timeout", lasts=False))
    assert (outcome.code, outcome.effects) == (ExitCode.FAILED, set())


def test_an_unchecked_canary_is_neither_followed_nor_rolled_back(cluster):
    cluster.set(*GOOD_EDITS[0])
    cluster.on_restart = lambda *_: cluster.cut_off.add("a1")
    outcome = cluster.run("upgrade -y")
    assert (outcome.code, "not-checked" in outcome.output) == (ExitCode.FAILED, True)
    assert "rolling back" not in outcome.output
    assert "a2" not in dict(outcome.effects)


def test_a_check_logs_in_again_after_one_lost_connection(cluster):
    cluster.set(*GOOD_EDITS[0])
    outcome = cluster.run("bootstrap -y", Failure(Call("m1", "query", 0), "connection-lost", lasts=False))
    assert (outcome.code, "checked" in outcome.output, cluster.baselines) == (ExitCode.OK, False, {})
