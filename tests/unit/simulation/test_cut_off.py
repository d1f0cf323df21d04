"""While an app's tasks are alive and clients can reach them, no fault between the servers and the agents makes a
request fail or leaves the app without a ready task. This holds for apps with the default `unreachableStrategy`."""

from __future__ import annotations

from typing import Any

import pytest

from mesosctl.runtime.balancing.backends import select_upstreams
from mesosctl.runtime.marathon.core import unreachable_timers
from mesosctl.runtime.marathon.core.effects import Probe, ProbeResult, Purpose
from mesosctl.runtime.marathon.core.host_sight import HostReachability
from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.shared.marathon_model.ingress import Upstream
from tests.unit.simulation.lost_site import MakeSite, Site, make_site
from tests.unit.simulation.world import ViolationError

__all__ = ["make_site"]  # a fixture

START_SECONDS = 8
"""For so long a new task answers with 503."""
CHECK = {"protocol": "HTTP", "port": 80, "intervalSeconds": 5, "timeoutSeconds": 5, "maxConsecutiveFailures": 3}
CONSTRAINTS = {"free": [], "unique": [["hostname", "UNIQUE"]]}


class Clients:
    """An ingress that follows Marathon and reaches all hosts, and the tasks' answers to it and to Marathon's probes."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._ready_at = dict.fromkeys(site.books.running, 0.0)
        self._in_use: set[str] = set()
        self.hidden: set[str] = set()
        """The hosts that Marathon cannot reach."""
        site.framework.answer_probe = self._answer_probe

    def send_requests(self, seconds: float) -> None:
        """Let time pass. Raises ViolationError as soon as a request could fail."""
        for _ in range(round(seconds)):
            self._follow_marathon()
            failing = [task for task in self._in_use if not self._is_serving(task)]
            if failing or not self._in_use:
                raise ViolationError(f"at {self._site.world.seconds:.0f} s, requests go to {failing or 'no task'}")
            self._site.wait(1)

    def _follow_marathon(self) -> None:
        if self._site.framework.scheduler is None:
            return
        marathon = self._site.marathon
        marathon.note_ingress()
        states = {instance.task_id: marathon.upstream_state(instance) for instance in marathon.instances("/app")}
        upstreams = tuple(Upstream(task, "host", 80, state) for task, state in states.items() if state)
        self._in_use = {upstream.task for upstream in select_upstreams(upstreams, self._in_use)}

        if not any(self._is_serving(instance.task_id) for instance in marathon.instances_in_dns("/app")):
            raise ViolationError("the app's DNS name leads to no task that serves")

    def _is_serving(self, task_id: str) -> bool:
        if task_id not in self._site.books.running:
            return False
        now = self._site.world.seconds
        return now >= self._ready_at.setdefault(task_id, now + START_SECONDS)

    def _answer_probe(self, probe: Probe) -> tuple[float, ProbeResult]:
        if probe.host in self.hidden:
            return probe.timeout, ProbeResult(connected=False, cause="No answer")
        is_good = probe.purpose is Purpose.HOST or self._is_serving(probe.task_id)
        return 0.1, ProbeResult(connected=True, status=200 if is_good else 503)


def cut(
    site: Site, clients: Clients, names: list[str], *, from_master: bool = True, from_marathon: bool = True
) -> None:
    if from_master:
        site.cut(*names)
    if from_marathon:
        clients.hidden.update(names)


def heal(site: Site, clients: Clients) -> None:
    for host in site.hosts:
        site.heal(host.name)
    clients.hidden.clear()


def start(make_site: MakeSite, **app: Any) -> tuple[Site, Clients]:
    site = make_site(3, healthChecks=[CHECK], **app)
    return site, Clients(site)


@pytest.mark.parametrize(("from_master", "from_marathon"), [(True, False), (True, True), (False, True)])
def test_all_tasks_serve_through_a_cut_from_all_agents(
    make_site: MakeSite, from_master: bool, from_marathon: bool
) -> None:
    site, clients = start(make_site)
    cut(site, clients, ["h0", "h1", "h2"], from_master=from_master, from_marathon=from_marathon)
    clients.send_requests(120)
    assert len(site.leader.master.state.unreachable) == 3 * from_master

    heal(site, clients)
    clients.send_requests(90)
    assert site.is_untouched()
    assert site.books.running == site.first_tasks


def test_a_task_without_room_for_a_replacement_outlasts_a_flapping_link(make_site: MakeSite) -> None:
    site, clients = start(make_site, constraints=CONSTRAINTS["unique"])
    for _ in range(3):
        cut(site, clients, ["h0"])
        clients.send_requests(18)
        assert len(site.running()) == 2
        heal(site, clients)
        clients.send_requests(25)
    assert site.is_untouched()
    assert site.books.running == site.first_tasks


@pytest.mark.parametrize("constraints", CONSTRAINTS)
def test_no_series_of_cuts_and_failovers_makes_a_request_fail(make_site: MakeSite, constraints: str) -> None:
    site, clients = start(make_site, constraints=CONSTRAINTS[constraints])
    world = site.world
    for _ in range(8):
        names = world.random.sample(["h0", "h1", "h2"], world.random.randint(1, 3))
        cut(site, clients, names, from_master=world.chance(0.85), from_marathon=world.chance(0.6))
        clients.send_requests(world.random.choice((5, 14, 20, 100)))
        if world.chance(0.25):
            site.framework.scheduler.kill()
            world.clock.after(3, site.framework.start_scheduler)
        if world.chance(0.25):
            site.fail_over_master()
        clients.send_requests(world.random.choice((1, 15)))
        if world.chance(0.7):
            heal(site, clients)
            clients.send_requests(world.random.choice((3, 40)))

    heal(site, clients)
    clients.send_requests(150)
    assert [instance.condition for instance in site.marathon.instances("/app")] == [Condition.RUNNING] * 3
    assert site.running() == site.books.running
    assert site.marathon.diagnose(site.marathon.specs["/app"]).replaced == ()


@pytest.mark.parametrize("mistake", ["forgetting", "blaming the task"])
def test_the_clients_notice_a_broken_rule(make_site: MakeSite, monkeypatch: pytest.MonkeyPatch, mistake: str) -> None:
    if mistake == "forgetting":
        monkeypatch.setattr(unreachable_timers, "REMEMBER_SECONDS", 0.0)
    else:
        monkeypatch.setattr(HostReachability, "check", lambda self, instance, then: then(True))
    site, clients = start(make_site)
    cut(site, clients, ["h0", "h1", "h2"])
    with pytest.raises(ViolationError):
        clients.send_requests(120)


def test_the_replacement_is_queued_in_the_instant_of_the_loss(make_site: MakeSite) -> None:
    site = make_site()
    site.power_off(site.hosts[0])
    while len(site.running()) == 3:
        site.wait(0.001 if site.leader.master.state.unreachable else 0.01)
    site.wait(0)

    lost, replacement = (
        instance for instance in site.marathon.instances("/app") if instance.task_id not in site.running()
    )
    assert lost.condition is Condition.UNREACHABLE_INACTIVE
    assert replacement.created == lost.since


def test_a_task_is_forgotten_if_its_host_returns_without_it_under_a_new_master(make_site: MakeSite) -> None:
    site = make_site(constraints=CONSTRAINTS["unique"])
    site.power_off(site.hosts[0])
    site.wait(20)
    site.fail_over_master()
    site.wait(30)
    site.power_on(site.hosts[0])
    site.wait(30)
    assert [instance.condition for instance in site.marathon.instances("/app")] == [Condition.RUNNING] * 3
    assert site.marathon.diagnose(site.marathon.specs["/app"]).replaced == ()
