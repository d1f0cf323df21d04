"""The order of `patch` and `reboot`, and what they refuse."""

from types import SimpleNamespace

import pytest

from mesosctl.apps.operations import drain_plan
from mesosctl.apps.operations.drain_plan import Moves
from mesosctl.clients.master import Agent
from mesosctl.model import Role
from mesosctl.operations.patch.needs import Needs
from mesosctl.operations.patch.planning import Turn, order_turns
from mesosctl.tasks.mesos.master import MasterState
from mesosctl.tasks.status import HostStatus
from tests.unit.operations.agents import app as running_app

SERVER = frozenset({Role.ZOOKEEPER, Role.MASTER})


def turn(name, moves=None, **needs):
    host = SimpleNamespace(name=name, roles=SERVER if name.startswith("m") else frozenset({Role.AGENT}))
    return Turn(host=host, needs=Needs(**{"updates": ("libc6",), **needs}), moves=moves)


def order(*turns, leads="m1"):
    statuses = {leads: HostStatus(host=leads, standings={Role.MASTER: MasterState(standing="leader")})}
    return [each.host.name for each in order_turns(turns, statuses)]


def draining(*, volume_sizes=(), free=1.0):
    here, other = Agent("S1", "a1", "", False, ""), Agent("S2", "a2", "", False, "", free={"cpus": free})
    app = running_app("/app", ["S1"], volume_sizes=volume_sizes)
    return Moves(here, drain_plan.plan_moves(here, [here, other], {"/app": app}, {}, waits_for_room=False), ())


def test_an_agent_is_the_canary_and_the_leader_is_the_last_server():
    assert order(*map(turn, ("m1", "m2", "m3", "a1", "a2"))) == ["a1", "m2", "m3", "m1", "a2"]


def test_without_agents_a_follower_is_the_canary():
    assert order(*map(turn, ("m1", "m2", "m3"))) == ["m2", "m3", "m1"]


def test_the_canary_gets_updates_and_holds_no_volume():
    with_volume = turn("a2", draining(volume_sizes=[16]))
    assert order(turn("a1", updates=(), reboot="requested"), with_volume, turn("a3"))[0] == "a3"


def test_an_interrupted_turn_is_finished_first():
    assert order(turn("a1"), turn("m1", updates=(), drained_by="patch")) == ["m1", "a1"]


def test_an_app_with_a_volume_is_announced_but_not_refused():
    planned = turn("a1", draining(volume_sizes=[16]))
    assert (planned.apps_losing_pinned_instances, list(planned.find_refusals())) == (["/app"], [])


@pytest.mark.parametrize(("free", "refused"), [(1.0, []), (0.5, ["no-room"])])
def test_a_task_that_fits_nowhere_is_refused(free, refused):
    assert [refusal.id for refusal in turn("a1", draining(free=free)).find_refusals()] == refused


@pytest.mark.parametrize(
    ("package", "restarts"),
    [("docker.io", True), ("docker-ce", True), ("containerd.io", True), ("runc", True), ("dockerfile-mode", False)],
)
def test_an_update_of_the_container_engine_waits_for_the_drain(package, restarts):
    assert Needs(updates=("tzdata", package)).restarts_containers is restarts
