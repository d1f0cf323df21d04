"""Invariants of the hold on an instance whose volume is lost, on generated sequences.

- No task starts on an empty volume, except one for each instance that a client has started empty.
- Losing, restoring or starting an instance kills no task of another.
- Every deployment and release ends, and all instances that have data run.
- The alert and `status` report the app for exactly as long as an instance is held.
"""

from __future__ import annotations

import os
from random import Random

import pytest

from mesosctl.runtime.marathon.api.alert_metrics import find_app_conditions
from mesosctl.runtime.marathon.core.standstills import find_held_apps
from mesosctl.runtime.marathon.core.structs import Hold, Instance
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import put, update_app
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD
from tests.helpers.cases import limit_cases
from tests.unit.marathon.residents import Site, database, next_leader, volume_of

SEEDS = range(1500 if os.environ.get("MESOSCTL_TESTS_BY_CHANCE") else limit_cases(40))
REPLICAS = 3


class Replicas:
    """A database, and what really happens to its volumes and tasks."""

    def __init__(self, seed: int = 0, count: int = REPLICAS) -> None:
        self.random = Random(seed)
        self.site = Site()
        self.hosts = [f"a{number}" for number in range(count)]
        self.with_data: set[str] = set()
        self.held: set[str] = set()
        self.allowed_empty_starts = count
        self.site.put(database(instances=count, portDefinitions=[], constraints=[["hostname", "UNIQUE"]]))
        self.calm_down()

    def act(self) -> None:
        faults = (self.lose_host, self.lose_host, self.elect, self.pause, self.kill)
        changes = (self.scale, self.release, self.roll_back, self.begin_restore, self.finish_restore, self.start_empty)
        self.random.choice((*faults, *changes, self.run, self.run, self.run))()
        self.site.marathon.reconcile_soon()
        self.site.clock.advance(0)

    def run(self) -> None:
        kills, self.site.effects.kills = self.site.effects.kills, []
        for task_id, _, _ in kills:
            self.site.status(task_id, TaskState.TASK_KILLED)
        for task in [task for host in self.hosts for task in self.site.offer(host)]:
            assert self.site.marathon.find_instance(task.task_id.value).id not in self.held
            self.allowed_empty_starts -= volume_of(task) not in self.with_data
            assert self.allowed_empty_starts >= 0
            self.with_data.add(volume_of(task))
            self.site.status(task.task_id.value)
        self.site.clock.advance(6)

    def calm_down(self) -> None:
        for _ in range(14):
            self.run()

    def lose_host(self) -> None:
        """Do what `remove --force` does. A leader may die after any write, and the request is then repeated."""
        host = self.hosts.pop(self.random.randrange(len(self.hosts)))
        self.hosts.append(f"{host}x")
        for lost in [one for one in self.site.marathon.instances() if one.site and one.agent.host == host]:
            if lost.task and self.random.random() < 0.5:
                self.site.status(lost.task_id, TaskState.TASK_UNREACHABLE)
            changes, stored_count = self.site.effects.changes, len(self.site.effects.changes)
            self._give_up(lost.id, host)
            if self.random.random() < 0.5:
                del changes[self.random.randint(stored_count, len(changes)) :]
                self.elect()
            self._give_up(lost.id, host)
            self.held.add(lost.id)
            self.site.status(lost.task_id, TaskState.TASK_GONE_BY_OPERATOR)

    def _give_up(self, instance_id: str, host: str) -> None:
        # An instance that is held already must stay so, even if a script removes the host of its new volume.
        residents = self.site.marathon.residents
        residents.give_up(residents.get(instance_id), host, holds=instance_id not in self.held)

    def elect(self) -> None:
        self.site = next_leader(self.site)

    def pause(self) -> None:
        for instance in self.site.running("/db")[:1]:
            self.site.marathon.residents.hold(instance, Hold("backup", 10))

    def kill(self) -> None:
        ids = [instance.id for instance in self.site.marathon.instances() if self.random.random() < 0.4]
        self.site.marathon.kill(ids, scale=self.random.random() < 0.3, force=True)

    def scale(self) -> None:
        self.site.put({"id": "/db", "instances": self.random.choice((0, 1, 2, REPLICAS, REPLICAS))}, force=True)

    def release(self) -> None:
        marathon = self.site.marathon
        app = update_app(marathon.apps["/db"], {"cmd": f"run {self.random.random()}"}, partial=True)
        planned = marathon.plan_update(marathon.root, put(marathon.root, app), startup_check=StartupCheck(2))
        marathon.commit_update(planned, force=True)

    def roll_back(self) -> None:
        for id in self.site.marathon.list_deployment_ids("/db"):
            self.site.marathon.cancel(id)

    def _choose_held(self) -> Instance | None:
        return self.site.marathon.residents.get(self.random.choice(sorted(self.held))) if self.held else None

    def begin_restore(self) -> None:
        if instance := self._choose_held():
            self.site.marathon.residents.hold(instance, Hold(LOST_VOLUME_HOLD))
            self.run()

    def finish_restore(self) -> None:
        if (instance := self._choose_held()) and instance.site:
            self.with_data.add(instance.reservation.volumes[0].id)
            self._end_hold(instance)

    def start_empty(self) -> None:
        if instance := self._choose_held():
            self.allowed_empty_starts += 1
            self._end_hold(instance)

    def _end_hold(self, instance: Instance) -> None:
        self.held.remove(instance.id)
        self.site.marathon.residents.release(instance, LOST_VOLUME_HOLD)

    def diagnose(self):
        return self.site.marathon.diagnose(self.site.marathon.apps["/db"])

    def check_reports(self) -> None:
        diagnosis = self.diagnose()
        assert {instance.id for instance in diagnosis.awaiting_restore} == self.held
        assert len(list(find_held_apps([diagnosis], self.site.marathon.instances))) == len(self.held)
        if self.held:
            assert "instances.missing" in [condition.metric for condition in find_app_conditions(diagnosis)]


@pytest.mark.parametrize("seed", SEEDS)
def test_nothing_starts_empty_unasked_and_nothing_waits_for_a_held_instance(seed: int) -> None:
    replicas = Replicas(seed)
    for _ in range(30):
        replicas.act()
        replicas.check_reports()

    replicas.site.put({"id": "/db", "instances": REPLICAS}, force=True)
    replicas.release()
    replicas.calm_down()
    replicas.check_reports()
    diagnosis = replicas.diagnose()
    assert (diagnosis.deploying, diagnosis.release.state) == (None, "succeeded")
    assert (diagnosis.instances.running, diagnosis.instances.old) == (REPLICAS - len(replicas.held), 0)


@pytest.mark.parametrize("way_out", [Replicas.finish_restore, Replicas.start_empty])
def test_the_other_replicas_keep_their_tasks(way_out) -> None:
    replicas = Replicas()
    before = {instance.task_id for instance in replicas.site.running("/db")}
    for step in (Replicas.lose_host, Replicas.begin_restore, way_out):
        step(replicas)
        replicas.calm_down()
    after = {instance.task_id for instance in replicas.site.running("/db")}
    assert (len(after), len(after & before)) == (3, 2)


def test_scaling_down_suspends_the_held_instance_first_and_scaling_up_resumes_it_last() -> None:
    replicas = Replicas()
    replicas.lose_host()
    for count in (2, 0, 2):
        replicas.site.put({"id": "/db", "instances": count})
        replicas.calm_down()
        assert len(replicas.site.running("/db")) == count


def test_a_release_keeps_the_minimum_of_the_whole_app() -> None:
    replicas = Replicas(count=5)
    replicas.lose_host()
    replicas.release()
    replicas.site.clock.advance(10)
    assert sum(instance.is_running for instance in replicas.site.marathon.instances()) == 3
