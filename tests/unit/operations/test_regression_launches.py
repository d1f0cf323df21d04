"""What the test task of an edit concludes from the master's offers and status updates."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.clients.master import Agent
from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.regressions import launches
from mesosctl.operations.regressions.baseline import Ability, Kind

LEADER = Host(name="m1", address="192.0.2.1", roles=frozenset({Role.MASTER, Role.ZOOKEEPER}), zookeeper_id=1)
A1 = Host(name="a1", address="192.0.2.4", roles=frozenset({Role.AGENT}))
A2 = Host(name="a2", address="192.0.2.5", roles=frozenset({Role.AGENT}))
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(LEADER, A1, A2))
ROOM = {"cpus": 1, "mem": 1024}


class FakeMaster:
    """Offers the agents in `offered` once, and answers a launch with the updates in `statuses`."""

    def __init__(self):
        idle = Agent(id="", hostname="", endpoint="", deactivated=False, state="", free=ROOM, unclaimed=ROOM)
        self.registered = {name: replace(idle, id=name, hostname=name) for name in ("a1", "a2")}
        self.offered = {"a1": [], "a2": []}
        """The names of the attributes in each agent's offer."""
        self.statuses = [{"state": "TASK_RUNNING"}]
        self.on_subscription = lambda: None
        self._offers_sent = False

    def change_agent(self, name, **changes):
        self.registered[name] = replace(self.registered[name], **changes)

    def agents(self):
        return list(self.registered.values())

    def call(self, kind, **fields):
        pass

    def next_event(self, seconds):
        if not self._offers_sent:
            self._offers_sent = True
            self.on_subscription()
            return {"offers": {"offers": [make_offer(name, attributes) for name, attributes in self.offered.items()]}}
        if not self.statuses:
            return None
        return {"update": {"status": {"agent_id": {"value": "a1"}, **self.statuses.pop(0)}}}


def make_offer(name, attributes):
    resources = [{"name": key, "scalar": {"value": value}} for key, value in ROOM.items()]
    resources.append({"name": "ports", "ranges": {"range": [{"begin": 31000, "end": 31999}]}})
    named = [{"name": attribute} for attribute in attributes]
    return {"id": {"value": name}, "agent_id": {"value": name}, "resources": resources, "attributes": named}


@pytest.fixture
def master(monkeypatch):
    master = FakeMaster()
    monkeypatch.setattr(launches, "SshRoute", Mock())
    monkeypatch.setattr(launches, "Master", lambda *_: master)
    monkeypatch.setattr(launches, "TransientFramework", lambda *_: nullcontext(master))
    return master


def launch(candidates=(A1, A2), **marathon_flags):
    return launches.try_launch(CLUSTER, LEADER, marathon_flags, candidates, awaited=(A1, A2))


def list_faults(result):
    return {(ability.host, ability.kind) for ability, fault in result.offer_faults.items() if fault}


def test_a_healthy_cluster_starts_the_task_and_confirms_all_offers(master):
    result = launch()
    assert (result.host, result.failure, result.has_answer, result.offered) == ("a1", "", True, {"a1", "a2"})
    confirmed = {Ability(Role.AGENT, kind, name) for kind in (Kind.OFFERS, Kind.OFFERS_DOCKER) for name in ("a1", "a2")}
    assert result.offer_faults == dict.fromkeys({*confirmed, Ability(Role.MARATHON, Kind.OFFERS)}, "")


def test_an_agent_with_room_that_is_not_offered_is_a_fault(master):
    del master.offered["a2"]
    result = launch()
    assert (list_faults(result), result.offered) == ({("a2", Kind.OFFERS)}, {"a1"})


@pytest.mark.parametrize("changes", [{"unclaimed": {}}, {"deactivated": True}, {"connected": False}])
@pytest.mark.parametrize("is_meanwhile", [False, True])
def test_no_offer_is_expected_of_an_agent_that_is_busy_drained_or_away(master, changes, is_meanwhile):
    del master.offered["a2"]
    master.on_subscription = lambda: master.change_agent("a2", **changes)
    if not is_meanwhile:
        master.on_subscription()
    assert "a2" not in {ability.host for ability in launch().offer_faults}


def test_an_agent_that_cannot_reach_docker_is_a_fault(master):
    master.offered = {"a1": ["rack"], "a2": ["rack", "mesosctl.docker"]}
    assert list_faults(launch()) == {("a2", Kind.OFFERS_DOCKER)}


@pytest.mark.parametrize("changes", [{"free": {}}, {"unclaimed": {}}])
def test_the_task_goes_to_an_agent_whose_resources_nobody_holds(master, changes):
    master.change_agent("a2", **changes)
    assert launch(candidates=(A2, A1)).host == "a1"


@pytest.mark.parametrize(
    ("statuses", "blamed"),
    [
        ([{"state": "TASK_FAILED", "message": "no"}], "a1"),
        ([{"state": "TASK_RUNNING"}, {"state": "TASK_FAILED", "message": "no"}], "a1"),
        ([{"state": "TASK_ERROR", "message": "no", "reason": "REASON_TASK_UNAUTHORIZED"}], ""),
    ],
)
def test_a_failed_task_is_blamed_on_its_agent_unless_the_operator_may_not_start_it(master, statuses, blamed):
    master.statuses = statuses
    result = launch()
    assert (result.host, result.failure) == (blamed, "no")


def test_no_agent_is_blamed_for_a_task_that_none_has_got(master):
    master.offered, master.statuses = {}, []
    unoffered = launch()
    assert (unoffered.host, "offers none" in unoffered.failure) == ("", True)

    master.change_agent("a1", free={})
    full = launch(candidates=(A1,))
    assert (full.host, "are full" in full.failure) == ("", True)


def test_a_silent_master_gives_no_answer_rather_than_a_fault(master):
    master.agents = Mock(side_effect=MesosctlError("no tunnel"))
    result = launch()
    assert (result.has_answer, result.failure, result.offer_faults) == (False, "no tunnel", {})


@pytest.mark.parametrize(("accepted", "is_fault"), [("", False), ("prod", False), ("dev, *", False), ("dev", True)])
def test_marathon_must_accept_the_resources_of_some_agent(master, accepted, is_fault):
    master.change_agent("a2", reserved={"prod": {"cpus": 1}})
    assert list_faults(launch(default_accepted_resource_roles=accepted)) == ({("", Kind.OFFERS)} if is_fault else set())


def test_agents_count_as_dead_only_if_the_leaders_host_could_try_them(master):
    try_connections = launches.SshRoute.return_value.try_connections
    try_connections.side_effect = [{(A2.address, 5051): "refused"}, MesosctlError("the login has failed")]
    assert launches.find_dead_agents(CLUSTER, LEADER, [A1, A2]) == {"a2"}
    assert launches.find_dead_agents(CLUSTER, LEADER, [A1, A2]) == set()


def test_only_the_awaited_agents_are_blamed_for_missing_offers(master):
    del master.offered["a2"]
    assert list_faults(launches.try_launch(CLUSTER, LEADER, {}, candidates=(A1, A2), awaited=(A1,))) == set()
