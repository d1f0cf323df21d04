"""Which agents `patch` and `reboot` take together, and what their plan says."""

from dataclasses import replace
from types import SimpleNamespace

import click
import pytest

from mesosctl.cli.maintain.patch import _describe_plan
from mesosctl.clients.jobs import ActiveRun
from mesosctl.model import Role
from mesosctl.operations.patch.batches import choose_next_batch, compute_batch_size
from mesosctl.operations.patch.needs import Needs
from mesosctl.operations.patch.operation import PatchPlan
from mesosctl.operations.patch.planning import Turn
from mesosctl.shared.marathon_model import Constraint
from tests.unit.operations.agents import NAMES, app, host, occupancy


def turn(name, *roles, **needs):
    return Turn(host=host(name, *roles), needs=Needs(**{"reboot": "requested", **needs}))


def batch(placed, turns=None, size=4):
    return [each.host.name for each in choose_next_batch(turns or list(map(turn, NAMES)), size, placed)]


@pytest.mark.parametrize(
    ("agents", "parallel", "size"), [(0, 32, 1), (10, 32, 1), (11, 32, 2), (200, 32, 20), (500, 32, 32), (500, 1, 1)]
)
def test_a_batch_has_a_tenth_of_the_agents_and_at_most_parallel(agents, parallel, size):
    hosts = [host("m1", Role.MASTER), *(host(f"a{number}") for number in range(agents))]
    assert compute_batch_size(hosts, parallel) == size


def test_agents_whose_tasks_fit_elsewhere_fill_a_batch():
    assert batch(occupancy(app("/web", NAMES))) == ["a1", "a2", "a3", "a4"]


@pytest.mark.parametrize(("free", "size"), [({"a20": 4}, 4), ({"a20": 2}, 2), ({"a20": 1}, 1), ({"a2": 9, "a1": 9}, 1)])
def test_the_agents_outside_a_batch_have_room_for_all_its_tasks(free, size):
    assert batch(occupancy(app("/web", NAMES), free=free)) == NAMES[:size]


def test_ingress_hosts_go_alone():
    ingress = [turn("a1", Role.INGRESS), turn("a2", Role.INGRESS)]
    assert batch(occupancy(), [*ingress, turn("a3")]) == ["a1"]
    assert batch(occupancy(), [turn("a3"), *ingress, turn("a4")]) == ["a3", "a4"]


def test_a_batch_has_one_host_that_may_hold_data():
    replicas = [app(f"/db-{name}", [name], volume_sizes=[16]) for name in ("a1", "a2")]
    assert batch(occupancy(*replicas, others={"a3": ("cassandra",)})) == ["a1", "a4", "a5", "a6"]


def test_an_app_that_fits_nowhere_loses_a_tenth_of_its_instances_at_a_time():
    everywhere = app("/logger", NAMES, constraints=(Constraint("hostname", "UNIQUE"),))
    assert batch(occupancy(everywhere)) == ["a1", "a2"]


def test_an_agent_whose_app_is_being_deployed_goes_alone():
    deploying = occupancy(app("/web", ["a1", "a3"], actions=("RestartApplication",)))
    assert batch(deploying) == ["a1"]
    assert batch(deploying, list(map(turn, NAMES[1:5]))) == ["a2", "a4", "a5"]


def test_an_interrupted_batch_is_finished_without_new_hosts():
    turns = [turn("a1", drained_by="patch"), turn("a2", drained_by="patch"), turn("a3")]
    assert batch(occupancy(), turns) == ["a1", "a2"]


def test_an_update_of_docker_drains_no_host_that_lacks_it():
    assert batch(occupancy(), [turn("a1", updates=("docker.io",)), turn("a2", updates=("tzdata",))]) == ["a1"]


def test_the_plan_names_volumes_runs_of_jobs_the_only_ingress_and_the_size_of_batches():
    placed = occupancy(app("/db", ["a3"], volume_sizes=[16]), runs={"a3": (ActiveRun("dump", "7"),)})
    turns = [turn("a1"), turn("a2", Role.INGRESS), turn("a3"), turn("a4")]
    turns = [replace(each, moves=placed.plan_drain(each.host)) for each in turns]
    cluster = SimpleNamespace(with_role=lambda role: [each.host for each in turns if each.host.has(role)])
    lines = _describe_plan(PatchPlan(pending=True, turns=turns, is_resumed=False, batch_size=5), cluster)
    assert list(map(click.unstyle, lines))[1:] == [
        "  a1 (canary): reboot",
        "  a2: reboot",
        "    the ingress will be down during the reboot, because its ports will close and no other host has that role",
        "  a3: reboot",
        "    /db will be down during the reboot, because it has local volumes",
        "    dump: the drain will wait for run 7, which will be killed if it outlasts --timeout",
        "  a4: reboot",
        "Up to 2 agents will be handled at a time, if the others have room for their tasks.",
    ]


def test_the_plan_says_that_the_ports_of_each_ingress_host_will_close():
    turns = [turn("a1", Role.INGRESS), turn("a2", Role.INGRESS), turn("a3")]
    cluster = SimpleNamespace(with_role=lambda role: [each.host for each in turns if each.host.has(role)])
    lines = _describe_plan(PatchPlan(pending=True, turns=turns, is_resumed=False, batch_size=1), cluster)
    assert sum("its ingress ports will close" in line for line in lines) == 2
