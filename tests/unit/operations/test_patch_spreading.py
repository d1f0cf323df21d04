"""`patch` and `reboot` spread the apps again that their drains have left on one host."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import Mock

import pytest

from mesosctl.errors import MesosctlError
from mesosctl.operations.patch import operation, spreading
from mesosctl.operations.patch.batches import Occupancy
from mesosctl.operations.patch.operation import Patch, PatchPlan
from mesosctl.operations.patch.planning import Turn
from tests.unit.operations.agents import agent, app, host

ROOMY = {"cpus": 100}
H1, H2, H3 = (agent(name, free=ROOMY) for name in ("h1", "h2", "h3"))


def occupy(*apps, agents=(H1, H2)):
    return Occupancy(agents, {state.id: state for state in apps})


def count_moves(*apps, agents=(H1, H2)):
    plans = spreading.plan_spreading(occupy(*apps, agents=agents), [state.id for state in apps])
    return {move.app: len(move.replaced) for plan in plans for move in plan.moves}


@pytest.mark.parametrize(
    ("instances", "agents", "moved"), [(2, 2, 1), (3, 2, 1), (4, 2, 2), (2, 3, 1), (3, 3, 2), (7, 3, 4)]
)
def test_as_few_instances_move_as_an_even_spread_needs(instances, agents, moved):
    assert count_moves(app("/web", ["h1"] * instances), agents=(H1, H2, H3)[:agents]) == {"/web": moved}


def test_the_apps_share_the_room_of_the_other_agent():
    small = replace(H2, free={"cpus": 3})
    apps = [app(id, ["h1"] * 4) for id in ("/a", "/b", "/c")]
    assert count_moves(*apps, agents=(H1, small)) == {"/a": 2, "/b": 1}


@pytest.mark.parametrize(
    "state",
    [
        app("/web", ["h1"]),
        app("/web", ["h1", "h1", "h1", "h2"]),
        app("/web", ["h1", "h1"], volume_sizes=[0]),
        app("/web", ["h1", "h1"], constraints=[["hostname", "CLUSTER"]]),
        app("/web", ["h1", "h1"], actions=("RestartApplication",)),
        app("/web", ["h1", "h1"], instances=3),
    ],
    ids=["one instance", "on two hosts", "volumes", "constraint", "deploying", "incomplete"],
)
def test_other_apps_stay_where_they_are(state):
    assert count_moves(state) == {}


@pytest.mark.parametrize("agents", [(H1, replace(H2, deactivated=True)), (replace(H1, deactivated=True), H2)])
def test_an_agent_that_the_operator_has_taken_out_of_service_is_left_alone(agents):
    assert count_moves(app("/web", ["h1", "h1"]), agents=agents) == {}


@pytest.mark.parametrize(
    ("spreads", "answer", "is_spread"),
    [(None, True, True), (None, False, False), (True, None, True), (False, None, False)],
)
def test_only_apps_that_the_run_has_moved_are_offered(monkeypatch, spreads, answer, is_spread):
    before = occupy(app("/web", ["h1", "h2"]), app("/untouched", ["h1", "h1"]))
    crowded = occupy(app("/web", ["h1", "h1"]), app("/untouched", ["h1", "h1"]))
    turns = [Turn(host=host("h2"), needs=Mock(), moves=before.plan_drain(host("h2")))]
    monkeypatch.setattr(Patch, "_choose_batches", lambda *_: [])
    monkeypatch.setattr(operation, "_read_occupancy", Mock(side_effect=[crowded, before]))
    monkeypatch.setattr(spreading, "spread_apps", spread_apps := Mock())
    context = Mock()
    context.events.offer.return_value = answer

    plan = PatchPlan(turns=turns, is_resumed=False, batch_size=1)
    outcome = Patch(with_updates=True, spreads=spreads).apply(plan, context)

    assert context.events.offer.called == (spreads is None)
    assert spread_apps.called == is_spread
    assert (outcome.spread, outcome.on_one_host) == ((["/web"], []) if is_spread else ([], ["/web"]))


@pytest.mark.parametrize("error", [MesosctlError("/web has no replacement"), KeyboardInterrupt()])
def test_the_agent_returns_to_service_after_a_failure(monkeypatch, error):
    drain = Mock()
    drain.move_instances.side_effect = error
    monkeypatch.setattr(spreading, "_PartialDrain", lambda *_: drain)
    context = Mock(apis=lambda: nullcontext(Mock()))
    context.cluster.hosts, context.limit.hosts = [host("h1"), host("h2")], [host("h2")]
    [plan] = spreading.plan_spreading(occupy(app("/web", ["h1", "h1"])), ["/web"])

    with pytest.raises(type(error)):
        spreading.spread_apps(context, plan, timeout=1)
    drain.undo.assert_called_once()
