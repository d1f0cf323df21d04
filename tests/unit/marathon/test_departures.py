"""Marathon stops an old task when the balancers have confirmed, and names the live hosts that have not."""

from __future__ import annotations

import pytest

from mesosctl.runtime.marathon.api.balancers import warn_of_stale_balancers
from mesosctl.runtime.marathon.core.structs import Snapshot
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model.answers.balancers import BalancerKind, Confirmation
from tests.helpers.runtime.marathon_core import World
from tests.unit.marathon.served_apps import SHOP, web

VIP = [{"port": 10001, "labels": {"VIP_0": "/web:80"}}]
ONE_BY_ONE = {"instances": 4, "upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 0}}
STEP = 0.25


class Balanced(World):
    """With a balancer on h1 and h2. Those in `following` confirm, and those in `polling` only ask for routes."""

    def __init__(self, kind=BalancerKind.INGRESS, **arguments):
        super().__init__(**arguments)
        self.kind, self.peers = kind, ("h1", "h2")
        self.following, self.polling = ["h1", "h2"], []
        self.is_busy, self.are_hosts_live = False, True

    def deploy(self, labels=SHOP, **fields):
        self.put(web(labels, **{"portDefinitions": VIP, **fields}))
        self.settle()
        self.run(1)
        return self

    def run(self, seconds):
        departures = self.marathon.departures
        for _ in range(int(seconds / STEP)):
            for host in self.following + self.polling:
                departures.note_poll(self.kind, host)
            for host in self.following:
                self.confirm(host, departures.notice)
            self.answer(connected=self.are_hosts_live)
            self.clock.advance(STEP)

    def confirm(self, host, notice):
        busy = frozenset(task.serial for task in notice.tasks if self.is_busy and host == "h2")
        confirmation = Confirmation(
            host=host, address=host, port=80, epoch=notice.epoch, serial=notice.serial, busy=busy, peers=self.peers
        )
        self.marathon.departures.receive(self.kind, confirmation)

    def restart(self):
        """Replace all tasks, and return the simulated seconds that this takes."""
        began = self.clock.monotonic()
        self.marathon.update_root(lambda root: root, restart=["/web"])
        while self.marathon.deployments and self.clock.monotonic() < began + 200:
            for task in self.offer():
                self.status(task.task_id.value)
            self.run(STEP)
            while self.effects.kills:
                self.status(self.effects.kills.pop()[0], TaskState.TASK_KILLED)
        return self.clock.monotonic() - began

    def fail_over(self):
        snapshot = Snapshot(self.marathon.root, tuple(self.marathon.instances()))
        return Balanced(self.kind, snapshot=snapshot, start=self.clock.now() + 1, seed=2)

    @property
    def stale_hosts(self):
        return [host for _, host in self.marathon.find_stale_balancers(self.marathon.apps["/web"])]


def test_a_confirmed_task_stops_at_once():
    assert Balanced().deploy().restart() == STEP


def test_clients_of_a_dns_name_get_time_to_forget_the_address():
    assert 1 < Balanced(BalancerKind.NAMES).deploy({}, portDefinitions=[{"port": 0}]).restart() < 2


def test_a_task_stops_when_its_requests_have_ended():
    world = Balanced().deploy()
    world.is_busy = True
    world.delete("/web")
    world.run(20)
    assert not world.effects.kills
    world.is_busy = False
    world.run(STEP)
    assert len(world.effects.kills) == 1


@pytest.mark.parametrize(("fields", "seconds"), [({}, 30), ({"taskKillGracePeriodSeconds": 60}, 2)])
def test_an_endless_request_is_not_the_fault_of_its_host(fields, seconds):
    world = Balanced().deploy(**fields)
    world.is_busy = True
    assert [world.restart(), world.restart()] == [seconds, seconds]
    assert world.stale_hosts == []


def test_a_balancer_that_cannot_confirm_gets_the_timer():
    world = Balanced().deploy()
    world.following, world.polling = ["h1"], [None]
    world.run(10)
    assert (world.restart(), world.stale_hosts) == (2, [])


def test_an_app_behind_another_load_balancer_gets_the_timer():
    assert Balanced(BalancerKind.NAMES).deploy({"HAPROXY_GROUP": "marathon-lb"}).restart() == 2


def test_a_lost_host_delays_once_and_is_not_blamed():
    world = Balanced().deploy(**ONE_BY_ONE)
    world.following, world.are_hosts_live = ["h1"], False
    assert 10 <= world.restart() < 15
    assert (world.restart(), world.stale_hosts) == (4 * STEP, [])


@pytest.mark.parametrize("kind", BalancerKind)
@pytest.mark.parametrize("polling", [[], ["h2"]], ids=["cut off", "cannot apply"])
def test_a_live_host_delays_once_and_is_named_until_it_catches_up(kind, polling):
    world = Balanced(kind).deploy(**ONE_BY_ONE)
    world.following, world.polling = ["h1"], polling
    assert 30 <= world.restart() < 40
    (warning,) = warn_of_stale_balancers(world.marathon, world.marathon.apps["/web"])
    assert "on h2 still routes only to the old tasks" in warning.message

    world.following, world.is_busy = ["h1", "h2"], True
    world.run(1)
    assert world.stale_hosts == []
    world.delete("/web")
    world.run(5)
    assert not world.effects.kills, "it is awaited again"


def test_a_host_that_knows_a_remaining_task_is_not_named():
    world = Balanced().deploy(instances=2)
    world.following = ["h1"]
    world.put({"id": "/web", "instances": 1})
    world.run(31)
    assert (len(world.effects.kills), world.stale_hosts) == (1, [])


def test_a_host_that_has_left_the_cluster_is_forgotten():
    world = Balanced().deploy()
    world.following, world.peers = ["h1"], ("h1",)
    world.run(10)
    assert (world.restart(), world.stale_hosts) == (STEP, [])


def test_a_new_leader_waits_for_the_balancers_and_ignores_old_confirmations():
    old = Balanced().deploy()
    old.delete("/web")
    new = old.fail_over()
    new.clock.advance(5)
    new.following = ["h1"]
    new.confirm("h2", old.marathon.departures.notice)
    new.run(5)
    assert not new.effects.kills
    new.following = ["h1", "h2"]
    new.run(STEP)
    assert len(new.effects.kills) == 1


def test_a_new_leader_names_a_host_that_it_has_never_heard_from():
    new = Balanced().deploy().fail_over()
    new.following = ["h1"]
    new.run(3)
    assert (new.restart(), new.stale_hosts) == (30, ["h2"])
