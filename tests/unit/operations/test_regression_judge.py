"""How patient the check after an edit is with elections, restarts, offers and test tasks."""

from unittest.mock import Mock

import pytest

from mesosctl.clients.master import LastStatus
from mesosctl.facts import make_typical_facts
from mesosctl.model import Role
from mesosctl.model.distribution import MesosKind
from mesosctl.operations.dependents.after import SETTLE_SECONDS
from mesosctl.operations.regressions import judge
from mesosctl.operations.regressions.agents import AgentRestarts
from mesosctl.operations.regressions.baseline import LAUNCHING, Ability, Baseline, Kind
from mesosctl.operations.regressions.launches import LaunchResult
from mesosctl.operations.regressions.services import LEADERSHIP, STEADY_SECONDS, Observation
from mesosctl.problems.accepted import Accepted

RUNS, OFFERS = Ability(Role.MARATHON, Kind.RUNS, "m1"), Ability(Role.AGENT, Kind.OFFERS, "a1")
SILENT = LaunchResult(failure="no answer", has_answer=False)
NEVER = 10_000


class Scene:
    """A judge on a fake clock. A test scripts the answers of `observer`."""

    def __init__(self):
        self.now = 0.0
        self.observer = Mock(unanswered=[], statuses={}, context=Mock(accepted=Accepted()))
        self.observer.observe = lambda *_, **__: {LEADERSHIP: Observation()}
        self.baseline = Baseline(id="run", abilities={LAUNCHING, LEADERSHIP})
        self.judge = judge.Judge(self.observer, self.baseline, Mock(select_due=set, awaits_restart=lambda *_: False))

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


@pytest.fixture
def scene(monkeypatch):
    scene = Scene()
    monkeypatch.setattr(judge, "time", scene)
    return scene


@pytest.mark.parametrize(("elected_at", "has_launched"), [(20, True), (NEVER, False)])
def test_an_election_delays_the_test_task_and_a_lost_leader_stops_the_restarts(scene, elected_at, has_launched):
    scene.observer.observe = lambda *_, **__: {LEADERSHIP: Observation("has no leader" * (scene.now < elected_at))}
    scene.observer.try_launch = lambda *_: SILENT if scene.now < elected_at else LaunchResult(host="a1")
    assert scene.judge.await_launch(["a1"]) == {}
    assert (scene.judge.has_launched, scene.observer.note_unanswered.called) == (has_launched, not has_launched)


def test_a_leader_that_was_missing_before_is_not_awaited(scene):
    scene.observer.observe = lambda *_, **__: {LEADERSHIP: Observation("has no leader")}
    scene.judge.inherited_faults = {LEADERSHIP: "has no leader"}
    scene.judge.find_leader_again()
    assert (scene.now, scene.observer.note_unanswered.called) == (0, False)


@pytest.mark.parametrize(
    ("failing", "tried", "blamed"),
    [((), ["a1"], []), (("a1",), ["a1", "a2"], []), (("a1", "a2"), ["a1", "a2", "a1"], ["a1", "a2"])],
)
def test_a_failed_test_task_is_repeated_on_another_agent_before_it_counts(scene, failing, tried, blamed):
    hosts = []

    def launch(candidates, awaited):
        hosts.append(candidates[0])
        return LaunchResult(host=hosts[-1], failure="no" * (hosts[-1] in failing), offered=frozenset(candidates))

    scene.observer.try_launch = launch
    faults = scene.judge.await_launch(["a1", "a2"])
    assert (hosts, sorted(ability.host for ability in faults), scene.judge.has_launched) == (tried, blamed, not blamed)


def test_one_failure_among_attempts_without_room_leaves_the_question_open(scene):
    full = LaunchResult(failure="no room")
    scene.observer.try_launch.side_effect = [LaunchResult(host="a1", failure="no"), full, full]
    assert (scene.judge.await_launch(["a1"]), scene.judge.why_untested) == ({}, "no room")


def test_the_test_task_prefers_a_proven_agent_and_avoids_one_that_failed_before_the_change(scene):
    scene.baseline.launches = {"a1": False, "a4": True}
    scene.baseline.abilities.add(OFFERS._replace(host="a3"))
    tried = []
    scene.observer.try_launch = lambda candidates, _: tried.extend(candidates) or LaunchResult(host="a4")
    scene.judge.await_launch(["a1", "a2", "a3", "a4"])
    assert tried == ["a4", "a3", "a2"]


@pytest.mark.parametrize(("offered_at", "faults"), [(30, {}), (NEVER, {OFFERS: "withheld"})])
def test_offers_may_take_a_while_to_return(scene, offered_at, faults):
    scene.baseline.abilities = {OFFERS}
    scene.observer.try_launch = lambda *_: LaunchResult(offer_faults={OFFERS: "withheld" * (scene.now < offered_at)})
    assert scene.judge.await_launch(["a1"]) == faults


@pytest.mark.parametrize(("seconds_per_exit", "is_awaited"), [(1, False), (NEVER, True)])
def test_the_wait_ends_early_only_for_a_service_that_exits_again_and_again(scene, seconds_per_exit, is_awaited):
    scene.observer.observe = lambda *_, **__: {RUNS: Observation("down", exits=100 + scene.now // seconds_per_exit)}
    assert scene.judge.await_services([RUNS]) == {RUNS: "down"}
    assert (scene.now >= SETTLE_SECONDS) == is_awaited


@pytest.mark.parametrize("is_our_restart", [False, True])
def test_a_service_that_has_restarted_by_itself_must_stay_up_for_a_while(scene, is_our_restart):
    scene.observer.observe = lambda *_, **__: {RUNS: Observation(incarnation=1)}
    scene.judge.await_services([RUNS])
    if is_our_restart:
        scene.judge.expect_restarts()
    scene.observer.observe = lambda *_, **__: {RUNS: Observation(incarnation=2)}
    assert scene.judge.await_services([RUNS]) == {}
    assert scene.now // STEADY_SECONDS == (0 if is_our_restart else 1)


@pytest.mark.parametrize(
    ("kind", "executor", "is_blamed"),
    [(MesosKind.BUNDLED, "web.1", True), (MesosKind.BUNDLED, "pod", False), (MesosKind.APACHE, "web.1", False)],
)
def test_an_executors_exit_is_blamed_on_the_restart_only_if_it_would_have_waited(scene, kind, executor, is_blamed):
    status = LastStatus(state="TASK_FAILED", reason="REASON_EXECUTOR_TERMINATED", executor_id=executor)
    scene.observer.cluster.mesos_kind, scene.observer.fetch_task_statuses = kind, lambda: {"web.1": status}
    scene.baseline.unchecked_agents, scene.judge.has_launched = {"a1": ["web.1"]}, True
    scene.observer.run.facts = {"a2": make_typical_facts("debian")}
    restarts = AgentRestarts(scene.judge, store_baseline=Mock(), lacks_answers=lambda: False)
    restarts.confirm(["a1"])
    assert (restarts.admit(["a2"]), "a1" in scene.baseline.unchecked_agents) == ([] if is_blamed else ["a2"], is_blamed)


def test_agents_after_the_first_one_that_has_started_a_task_are_not_waited_for(scene):
    scene.observer.observe, scene.observer.try_launch.return_value = Mock(return_value={}), LaunchResult(host="a1")
    scene.baseline.unchecked_agents = {"a1": [], "a2": []}
    restarts = AgentRestarts(scene.judge, store_baseline=Mock(), lacks_answers=lambda: False)
    restarts.confirm(["a1"])
    restarts.confirm(["a2"])
    assert len(scene.observer.observe.call_args_list) == len(scene.observer.try_launch.call_args_list) == 1
    assert scene.baseline.unchecked_agents == {}
